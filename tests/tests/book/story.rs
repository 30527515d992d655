//! Parses `.story` files, which list commands and the hosts that run them. guides.story explains the format.

use anyhow::{Context, Result, bail};
use xenon_tests::manual::example::Example;
use xenon_tests::manual::markdown::Document;

pub(crate) const GUIDES: &str = include_str!("guides.story");
pub(crate) const HOSTS: &str = include_str!("hosts.story");

/// One shell command on one host.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    /// The line in the story, counted from 1.
    pub(crate) line: usize,
    /// The host, counted from 1.
    pub(crate) host: usize,
    pub(crate) needs_healthy_cluster: bool,
    pub(crate) command: String,
    /// The answers to the command's prompts.
    pub(crate) answers: Vec<String>,
    /// The documented output that the command must print.
    pub(crate) example: Option<Example>,
}

pub(crate) fn parse(text: &str) -> Result<Vec<Step>> {
    let mut steps: Vec<Step> = Vec::new();
    for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| !text.is_empty() && !text.starts_with('#'))
    {
        match (text.trim_start().split_once(' '), steps.split_last_mut()) {
            (Some((">", answer)), Some((step, _))) => step.answers.push(answer.to_owned()),
            (Some(("=", page)), Some((step, earlier))) => {
                step.example = Some(next_example(page, step, earlier)?)
            }
            (Some((prompt, command)), _) if prompt.ends_with(['$', '!']) => {
                for host in prompt.trim_end_matches(['$', '!']).chars() {
                    steps.push(Step {
                        line,
                        host: host.to_digit(10).with_context(|| format!("line {line}: no host {host}"))?
                            as usize,
                        needs_healthy_cluster: prompt.ends_with('$'),
                        command: command.to_owned(),
                        answers: Vec::new(),
                        example: None,
                    });
                }
            }
            _ => bail!("cannot parse line {line}: {text}"),
        }
    }
    Ok(steps)
}

/// Returns the page's first example of the step's command that no earlier step checks.
fn next_example(page: &str, step: &Step, earlier: &[Step]) -> Result<Example> {
    let page = format!("docs/{page}");
    let text =
        std::fs::read_to_string(xenon_tests::manual::root().join(&page)).with_context(|| page.clone())?;
    Document::parse(&text)
        .command_lines()
        .into_iter()
        .filter(|it| it.text == step.command.trim_end_matches(" || true") && !it.output.trim().is_empty())
        .map(|it| Example { page: page.clone(), line: it.line, output: it.output })
        .find(|example| earlier.iter().all(|step| step.example.as_ref() != Some(example)))
        .with_context(|| format!("line {}: {page} shows no output of `{}`", step.line, step.command))
}
