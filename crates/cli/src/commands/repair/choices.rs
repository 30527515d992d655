//! The ways to force a primary: `repair` lists each with what it loses, and takes the one that the operator names.

use super::{RepairArguments, describe, explain, json_fields, labelled};
use crate::commands::majority::{self, format_plan, refused};
use crate::commands::site::promote;
use crate::failure::{Failure, Outcome};
use crate::names::Names;
use crate::output::{self, Output};
use crate::prompt::Prompter;
use crate::session::Session;
use crate::views::Object;
use serde_json::{Value, json};
use xenon_api::Choice;
use xenon_diagnosis::{Cluster, Remedy, Repair};

/// The choices of one run, the cheapest first.
pub(super) struct Offer<'a> {
    pub(super) cluster: &'a Cluster<'a>,
    pub(super) repair: &'a Repair,
    pub(super) choices: &'a [Choice],
    pub(super) names: &'a Names,
}

impl Offer<'_> {
    pub(super) async fn run(&self, options: &RepairArguments, session: &Session, output: Output) -> Outcome {
        if options.dry_run {
            return match output {
                Output::Json => output::json(&Object::new(self.json_fields())),
                Output::Table => output::print(&format!("{}Nothing was changed.", self.text())),
            };
        }
        let choice = match &options.confirm {
            Some(name) => self.confirmed(name, options.without_replica)?,
            None => self.ask(options)?,
        };
        match &choice.site {
            Some(site) => promote::carry_out(session, site, &choice.plan, output).await,
            None => majority::carry_out(session, &choice.plan, output).await,
        }
    }

    fn confirmed(&self, name: &str, without_replica: bool) -> Outcome<Choice> {
        let choice =
            self.named(name).inspect_err(|_| output::note(&describe(self.repair, None, self.names)))?;
        output::note(&describe(self.repair, Some(&Remedy::of_choice(&choice)), self.names));
        if self.is_site(name) && choice.replicas.is_empty() && !without_replica {
            let command = format!("xenoncli repair --confirm {name}");
            return Err(promote::needs_replica(&choice.plan.keep, name, &command));
        }
        Ok(choice)
    }

    /// Shows all choices, and asks for a name. Typing it also accepts a single server, because the text says so.
    fn ask(&self, options: &RepairArguments) -> Outcome<Choice> {
        output::note(&self.text());
        let arguments: Vec<String> = self.choices.iter().map(arguments).collect();
        let arguments = arguments.join(", or ");
        if options.yes {
            return Err(Failure::new(
                "nothing was changed: --yes does not confirm a step that can lose commits",
            )
            .hint(format!("see what may be lost with --dry-run, and confirm with {arguments}")));
        }
        let offered: Vec<String> =
            self.choices.iter().map(|choice| self.names.full(name_of(choice))).collect();
        let question = format!("To go on, type the name of the node or site: {}", offered.join(" or "));
        let mut prompter = Prompter { from: &mut std::io::stdin().lock(), to: &mut std::io::stderr() };
        let answer = prompter.ask(&question, "", |answer| Ok(answer.to_owned())).unwrap_or_default();
        if !self.is_site(&answer) && (answer.is_empty() || self.names.find(&answer).is_err()) {
            return Err(Failure::new("nothing was changed: the answer is not the name of a node or site")
                .hint(format!("in scripts: {arguments}")));
        }
        self.named(&answer)
    }

    /// The name of a site never takes a last resort, of which one site can have several.
    fn named(&self, name: &str) -> Outcome<Choice> {
        let choice = match self.is_site(name) {
            true => self.cluster.choice_in_site(name),
            false => self.cluster.choice_of(&self.names.find(name)?),
        };
        choice.map_err(|obstacle| refused(&obstacle).reworded(|text| self.names.substitute(text)))
    }

    fn is_site(&self, name: &str) -> bool {
        self.cluster.sites().iter().any(|site| site.name == name)
    }

    fn text(&self) -> String {
        let mut text = describe(self.repair, None, self.names);
        for (at, choice) in self.choices.iter().enumerate() {
            if self.choices.len() > 1 {
                text += &format!("\nChoice {} of {}\n", at + 1, self.choices.len());
            }
            let (step, risk) = explain(&Remedy::of_choice(choice));
            let command = format!("xenoncli repair {}", arguments(choice));
            text += &labelled(
                vec![("Step:", step), ("Risk:", risk.to_owned()), ("Command:", command)],
                self.names,
            );
            let plan = match choice.site {
                Some(_) => promote::preview(&choice.plan, &choice.replicas, self.names),
                None => format_plan(&self.names.substitute_all(choice.plan.clone())),
            };
            text += &format!("\n{plan}\n");
        }
        text + &labelled(self.refused_sites().collect(), self.names)
    }

    /// Explains why a site that answers is not among the choices.
    fn refused_sites(&self) -> impl Iterator<Item = (&'static str, String)> {
        let is_offered = |site: &str| {
            let mut members = self.choices.iter().filter_map(|it| self.cluster.member(it.plan.keep.as_str()));
            members.any(|member| member.site.as_deref() == Some(site))
        };
        let others =
            self.cluster.sites().into_iter().filter(move |it| it.answering > 0 && !is_offered(&it.name));
        others.filter_map(|site| {
            let obstacle = self.cluster.choice_in_site(&site.name).err()?;
            Some(("Note:", format!("site {} is no choice: {obstacle}", site.name)))
        })
    }

    /// The top-level fields describe the first choice.
    fn json_fields(&self) -> Vec<(&'static str, Value)> {
        let first = self.choices.first();
        let mut fields = json_fields(Some(self.repair), first.map(Remedy::of_choice).as_ref());
        fields.retain(|(key, _)| *key != "confirm");
        let plan = first.into_iter().flat_map(|choice| majority::json_fields(&choice.plan));
        fields.extend(plan.filter(|(key, _)| *key != "ok"));
        fields.push(("confirm", json!(first.map(name_of))));
        fields.push(("choices", self.choices.iter().map(choice_json).collect()));
        fields
    }
}

/// Returns the site's name if that takes this choice, and else the node's.
fn name_of(choice: &Choice) -> &str {
    match &choice.site {
        Some(site) if !choice.is_last_resort => site,
        _ => choice.plan.keep.as_str(),
    }
}

fn needs_flag(choice: &Choice) -> bool {
    choice.site.is_some() && !choice.is_last_resort && choice.replicas.is_empty()
}

fn arguments(choice: &Choice) -> String {
    let flag = if needs_flag(choice) { " --without-replica" } else { "" };
    format!("--confirm {}{flag}", name_of(choice))
}

fn choice_json(choice: &Choice) -> Value {
    let step = Remedy::of_choice(choice);
    json!({
        "risk": explain(&step).1,
        "step": step,
        "confirm": name_of(choice),
        "without_replica": needs_flag(choice),
        "site": choice.site,
        "keep": choice.plan.keep,
        "replicas": choice.replicas,
        "lost": choice.plan.lost(),
        "nodes": choice.plan.nodes,
        "losses": choice.plan.losses,
    })
}
