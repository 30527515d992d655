//! Checks that the programs accept each documented command line, and that each make target exists.

use anyhow::Result;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use xenon_testkit::Executables;
use xenon_tests::manual::markdown::{Document, Invocation, documents};
use xenon_tests::manual::root;

/// Returns the program's usage error, if any. A final `--help` stops the program after it has parsed the arguments.
fn usage_error(program: &Path, command: &Invocation) -> Result<Option<String>> {
    let output = Command::new(program).args(command.words.iter().skip(1)).arg("--help").output()?;
    let error = String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or_default().to_owned();
    // An incomplete command may omit a value or have a placeholder for it.
    let has_variable = error.contains("invalid value '$");
    let is_excused = has_variable
        || command.is_partial
            && ["invalid value", "value is required"].iter().any(|text| error.contains(text));
    Ok((!output.status.success() && !is_excused).then_some(error))
}

fn wrong_target(shown: &Invocation, makefile: &str) -> Option<String> {
    shown.words.iter().skip(1).find_map(|word| match word.split_once('=') {
        Some((variable, _)) => (!makefile.contains(&format!("$({variable})"))
            && !makefile.lines().any(|line| line.starts_with(&format!("{variable} "))))
        .then(|| format!("the Makefile has no variable {variable}")),
        None => (!makefile.lines().any(|line| line.starts_with(&format!("{word}:"))))
            .then(|| format!("the Makefile has no target {word}")),
    })
}

fn mistakes(text: &str, makefile: &str, checked: &mut BTreeSet<(Vec<String>, bool)>) -> Result<Vec<String>> {
    let bins = Executables::find()?;
    let document = Document::parse(text);
    let mut found = Vec::new();
    for command in document.commands().into_iter().chain(document.inline_commands(&["xenoncli"])) {
        if !checked.insert((command.words.clone(), command.is_partial)) {
            continue;
        }
        let error = match command.words.first().map(String::as_str) {
            Some("xenoncli") => usage_error(&bins.xenoncli, &command)?,
            Some("xenon") => usage_error(&bins.xenon, &command)?,
            Some("make") => wrong_target(&command, makefile),
            _ => None,
        };
        found.extend(error.map(|error| format!("{}: {}: {error}", command.line, command.words.join(" "))));
    }
    Ok(found)
}

#[test]
fn documented_commands_parse() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).unwrap();
    let (mut errors, mut checked) = (Vec::new(), BTreeSet::new());
    for (path, text) in documents(root()).unwrap() {
        let found = mistakes(&text, &makefile, &mut checked).unwrap();
        errors.extend(found.iter().map(|mistake| format!("{}:{mistake}", path.display())));
    }
    assert!(errors.is_empty(), "invalid commands:\n{}", errors.join("\n"));
    assert!(checked.len() > 60, "only {} commands were found", checked.len());
}

#[test]
fn a_planted_mistake_is_found() {
    let makefile = "ARGS ?=\nplay: setup ## Start\n\t@run $(ARGS)\n";
    let text = "\
# xenoncli nonsense in a heading is no command

```sh
xenoncli cluster status | jq .   # and a comment
xenoncli cluster statsu
sudo xenoncli -c 'a b' raft trytoleader --now > file 2>&1 && make plya
make play ARGS=\"--nodes 5\" SPEED=9
xenon -c xenon.json --nonsense
```

   ```console
   $ xenoncli cluster pause \\
         --untill 15:00
   xenoncli what it prints is no command
   # xenoncli cluster set 10.0.0.1:8801 --priority 0
   ```

Use `xenoncli cluster add`, `xenoncli cluster set NODE --priority N`, or
`xenoncli cluster
subtract`; a row `cat xenoncli` is none.

```json
{\"xenoncli\": \"nonsense\"}
```
";
    let found = mistakes(text, makefile, &mut BTreeSet::new()).unwrap();
    let lines: Vec<&str> = found.iter().filter_map(|mistake| mistake.split(": ").next()).collect();
    assert_eq!(lines, ["5", "6", "6", "7", "8", "12", "19"], "{found:#?}");
}
