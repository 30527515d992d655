//! Outlines databases, views, routines, triggers and events.

use xenon_dialect::lexer::Syntax;
use xenon_mysql::literal::identifier;

use super::canonical::{ANY, ANY_STRING, canonical, lower_case, remove, replace};
use super::outline::{Outline, Part};
use crate::logical::definition::find;
use crate::logical::load::PLACEHOLDER_TABLE;
use crate::logical::objects::{Objects, Program, without_retired_modes};

pub(super) fn outlines(objects: &Objects) -> Vec<Outline> {
    let schemas = objects.schemas.iter().map(|[name, collation]| {
        let part = Part::new("the default collation", vec![lower_case(collation.as_bytes())]);
        Outline {
            label: format!("the database {}", identifier(name)),
            name: name.clone(),
            parts: Some(vec![part.shown_as(collation)]),
        }
    });
    schemas.chain(objects.programs.iter().map(outline)).collect()
}

pub(super) fn outline(program: &Program) -> Outline {
    let (schema, name) = &program.names;
    Outline {
        label: format!("the {} {}.{}", program.kind.to_lowercase(), identifier(schema), identifier(name)),
        name: format!("{schema}.{name}"),
        parts: parts(program),
    }
}

fn parts(program: &Program) -> Option<Vec<Part>> {
    let syntax = Syntax {
        ansi_quotes: program.sql_mode.contains("ANSI_QUOTES"),
        no_backslash_escapes: program.sql_mode.contains("NO_BACKSLASH_ESCAPES"),
        ..Syntax::default()
    };
    let mut words = canonical(&program.definition, &program.names.0, syntax);
    if program.kind == "VIEW" {
        return (!is_placeholder(program)).then(|| view_parts(words));
    }
    // The server itself garbles a comment under some modes and character sets, also when it replicates one.
    remove(&mut words, &["comment", ANY_STRING]);
    if program.kind == "EVENT" {
        // M3: no event is enabled on a node before the cutover.
        for state in
            [&["preserve", "disable", "on", ANY][..], &["preserve", "disable"], &["preserve", "enable"]]
        {
            replace(&mut words, state, &["preserve"]);
        }
    }
    let sql_mode = without_retired_modes(&program.sql_mode);
    Some(vec![
        Part::new("the definition", words),
        Part::new("sql_mode", vec![sql_mode.clone()]).shown_as(&sql_mode),
        Part::new("the place in the order of triggers", vec![program.order.clone()]).shown_as(&program.order),
    ])
}

/// Returns whether this view stands for one that was invalid on the source at the time of the copy.
pub(super) fn is_placeholder(program: &Program) -> bool {
    program.kind == "VIEW" && find(&program.definition, PLACEHOLDER_TABLE.as_bytes()).is_some()
}

fn view_parts(mut words: Vec<String>) -> Vec<Part> {
    let query = words.split_off(words.iter().position(|word| word == "view").unwrap_or(0));
    vec![
        Part::new("the definer, the security or the algorithm", words),
        Part::new("the query", query).series_specific_if(true),
    ]
}
