//! The parts of a definition in comparable form, and the wording of their differences.

use std::collections::BTreeMap;

/// Further differences of one object are only counted.
const PARTS_NAMED_MAX: usize = 3;
const SHOWN_CHARACTERS_MAX: usize = 160;

/// A column, an index, a privilege or another part of a definition.
#[derive(Debug)]
pub(super) struct Part {
    label: String,
    /// The words of the part, without the spellings that differ between equal definitions.
    canonical: Vec<String>,
    /// The server's own text, unless it is long or secret.
    shown: Option<String>,
    /// Each series prints this part in its own way, as it does an expression.
    is_series_specific: bool,
}

impl Part {
    pub(super) fn new(label: impl Into<String>, canonical: Vec<String>) -> Self {
        Self { label: label.into(), canonical, shown: None, is_series_specific: false }
    }

    pub(super) fn shown_as(self, text: &str) -> Self {
        Self { shown: Some(text.trim().chars().take(SHOWN_CHARACTERS_MAX).collect()), ..self }
    }

    pub(super) fn series_specific_if(self, is_series_specific: bool) -> Self {
        Self { is_series_specific, ..self }
    }
}

/// The definition of a database, table, view, stored program or account.
#[derive(Debug)]
pub(super) struct Outline {
    /// The object in messages.
    pub(super) label: String,
    /// The object in `--accept`.
    pub(super) name: String,
    /// `None` if the object only has to exist.
    pub(super) parts: Option<Vec<Part>>,
}

/// Compares the source's outlines with a node's.
pub(super) struct Judge<'a> {
    pub(super) is_same_series: bool,
    pub(super) accepted: &'a [String],
}

impl Judge<'_> {
    /// Describes each object that differs, or that only one side has.
    pub(super) fn all(&self, source: Vec<Outline>, node: Vec<Outline>) -> Vec<String> {
        let mut node: BTreeMap<_, _> = node.into_iter().map(|it| (it.label.clone(), it)).collect();
        let mut differences = Vec::new();
        for wanted in source {
            differences.extend(match node.remove(&wanted.label) {
                Some(found) => self.one(&wanted, &found),
                None => self.unless_accepted(&wanted, " is missing"),
            });
        }
        differences.extend(node.values().filter_map(|it| self.unless_accepted(it, " is not on the source")));
        differences
    }

    /// Describes how one object differs.
    pub(super) fn one(&self, source: &Outline, node: &Outline) -> Option<String> {
        let (wanted, found) = source.parts.as_ref().zip(node.parts.as_ref())?;
        let mut found: BTreeMap<_, _> = found.iter().map(|part| (&part.label, part)).collect();
        let mut texts = Vec::new();
        for part in wanted {
            match found.remove(&part.label) {
                Some(other) => texts.extend(self.part(part, other)),
                None => texts.push(format!("the node lacks {}", part.label)),
            }
        }
        texts.extend(found.keys().map(|label| format!("only the node has {label}")));
        if texts.is_empty() {
            return None;
        }
        let more = texts.len().saturating_sub(PARTS_NAMED_MAX);
        texts.truncate(PARTS_NAMED_MAX);
        if more > 0 {
            texts.push(format!("{more} more difference(s)"));
        }
        self.unless_accepted(source, &format!(": {}", texts.join("; ")))
    }

    fn part(&self, source: &Part, node: &Part) -> Option<String> {
        let is_comparable = self.is_same_series || !(source.is_series_specific || node.is_series_specific);
        if !is_comparable || source.canonical == node.canonical {
            return None;
        }
        Some(match (&source.shown, &node.shown) {
            (Some(old), Some(new)) => {
                format!("{} is \"{old}\" on the source, and \"{new}\" on the node", source.label)
            }
            _ => format!("{} differs", source.label),
        })
    }

    pub(super) fn unless_accepted(&self, object: &Outline, what: &str) -> Option<String> {
        let Outline { label, name, .. } = object;
        if self.accepted.contains(name) {
            return None;
        }
        Some(format!("{label}{what} (to allow that: --accept {name})"))
    }
}
