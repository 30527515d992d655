//! Shell completion of node and context names. Extends clap's static scripts with a call to `xenoncli __complete`.

use crate::access::Access;
use clap::{Arg, Command};

/// The incomplete name at the end of a command line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Wanted<'a> {
    pub(crate) kind: Kind,
    /// The text before the name in the same word: `--node=`, or earlier list items.
    pub(crate) before: &'a str,
    /// The beginning of the name.
    pub(crate) typed: &'a str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Node,
    Context,
}

/// Returns the name to complete in the last word, and the cluster that the other words select.
pub(crate) fn wanted<'a>(root: &Command, words: &'a [String]) -> Option<(Wanted<'a>, Access)> {
    let (last, words) = words.split_last()?;
    let (mut command, mut access) = (root, Access::default());
    // The option whose value comes next, and how many other values there were.
    let (mut option, mut place): (Option<&Arg>, usize) = (None, 0);
    for word in words {
        if let Some(option) = option.take() {
            note(&mut access, option, word);
        } else if word.starts_with('-') {
            let (name, value) =
                word.split_once('=').map_or((word.as_str(), None), |(name, value)| (name, Some(value)));
            match (named(command, name), value) {
                (Some(found), Some(value)) => note(&mut access, found, value),
                (found, _) => option = found,
            }
        } else if let Some(found) = command.find_subcommand(word) {
            (command, place) = (found, 0);
        } else {
            place += 1;
        }
    }
    let attached = last.split_once('=').and_then(|(name, _)| Some((named(command, name)?, name.len() + 1)));
    let (argument, begins) = match (option, attached) {
        (Some(option), _) => (option, 0),
        (None, Some(attached)) => attached,
        (None, None) if last.starts_with('-') => return None,
        (None, None) => {
            let places: Vec<&Arg> = command.get_positionals().collect();
            let is_repeated = |last: &&Arg| last.get_num_args().is_some_and(|it| it.max_values() > 1);
            (places.get(place).copied().or(places.last().copied().filter(is_repeated))?, 0)
        }
    };
    let (kind, is_list) = match argument.get_value_names()?.first()?.as_str() {
        "NODE" => (Kind::Node, false),
        "NODE,…" => (Kind::Node, true),
        "CONTEXT" => (Kind::Context, false),
        _ => return None,
    };
    let comma = last.rfind(',').filter(|_| is_list).map_or(0, |at| at + 1);
    let (before, typed) = last.split_at_checked(begins.max(comma))?;
    Some((Wanted { kind, before, typed }, access))
}

/// Finds an option that takes a value, by its name.
fn named<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let is_it = |argument: &&Arg| match name.strip_prefix("--") {
        Some(long) => argument.get_long() == Some(long),
        None => argument
            .get_short()
            .is_some_and(|short| name.strip_prefix('-') == Some(short.encode_utf8(&mut [0; 4]))),
    };
    let takes_value = |argument: &&Arg| argument.get_num_args().is_some_and(|it| it.takes_values());
    command.get_arguments().filter(takes_value).find(is_it)
}

fn note(access: &mut Access, option: &Arg, value: &str) {
    match option.get_id().as_str() {
        "config" => access.config = Some(value.into()),
        "context" => access.context = value.parse().ok(),
        _ => {}
    }
}

/// The hidden command that the completion scripts call.
pub(crate) const COMMAND: &str = "__complete";

/// The Bash function that queries names. It must work in Bash 3.2, which macOS ships.
const BASH: &str = r#"
# Names of nodes and contexts, which the agents and the program know.
_xenoncli_names() {
    local line=${COMP_LINE:0:COMP_POINT} word cut='' breaks=${COMP_WORDBREAKS//[^:=]/}
    local -a words
    read -ra words <<<"$line"
    [[ $line != *[[:space:]] ]] || words+=('')
    word=${words[${#words[@]} - 1]}
    # Bash replaces what stands behind the last of these.
    [[ -z $breaks ]] || cut=${word%"${word##*["$breaks"]}"}
    local IFS=$'\n'
    COMPREPLY=($("${1/#\~/$HOME}" __complete -- "${words[@]:1}" 2>/dev/null))
    ((${#COMPREPLY[@]})) || return 1
    COMPREPLY=("${COMPREPLY[@]#"$cut"}")
}
"#;

const ZSH: &str = r#"
    # Names of nodes and contexts, which the agents and the program know.
    local -a names
    names=(${(f)"$("${(Q)words[1]/#\~/$HOME}" __complete -- "${(@Q)words[2,CURRENT-1]}" "${(Q)PREFIX}" 2>/dev/null)"})
    if (( $#names )); then
        compadd -Q -a names
        return
    fi
"#;

const FISH: &str = r"
# Names of nodes and contexts, which the agents and the program know.
function __fish_xenoncli_names
    set -l words (commandline -opc) (commandline -ct)
    $words[1] __complete -- $words[2..-1] 2>/dev/null
end
complete -c xenoncli -n 'set -g __fish_xenoncli_found (__fish_xenoncli_names); set -q __fish_xenoncli_found[1]' -f -a '$__fish_xenoncli_found'
";

/// Adds name completion to a generated script, and hides `__complete` from its suggestions.
pub(crate) fn with_names(script: &str, shell: clap_complete::Shell) -> String {
    const START: &str = "_xenoncli() {\n";
    match shell {
        clap_complete::Shell::Bash => {
            let script = script.replace(&format!(" {COMMAND} "), " ");
            let asks = format!("{START}    ! _xenoncli_names \"$1\" || return 0\n");
            format!("{}{}", BASH.trim_start(), script.replacen(START, &asks, 1))
        }
        clap_complete::Shell::Zsh => {
            let script = without(script, &format!("'{COMMAND}:"));
            script.replacen(START, &format!("{START}{}", ZSH.trim_start_matches('\n')), 1)
        }
        _ => {
            let script = without(script, &format!("-a \"{COMMAND}\""));
            // For an option's value, fish consults only that option's completion rule.
            script.replace(" -r -f\n", " -r -f -a '(__fish_xenoncli_names)'\n") + FISH
        }
    }
}

/// Removes the lines that contain `part`.
fn without(script: &str, part: &str) -> String {
    script.lines().filter(|line| !line.contains(part)).flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use clap::CommandFactory;

    #[test]
    fn identifies_the_name_to_complete() {
        let mut root = Arguments::command();
        root.build();
        let node = |before, typed| Some((Kind::Node, before, typed));
        for (line, found) in [
            ("switchover ", node("", "")),
            ("switchover d", node("", "d")),
            ("switchover --dry-run 10.0", node("", "10.0")),
            ("switchover --wait 5 ", node("", "")),
            ("switchover --wait ", None),
            ("switchover db1 ", None),
            ("switchover --", None),
            ("cluster remove db1,d", node("db1,", "d")),
            ("cluster remove db1 d", node("", "d")),
            ("cluster set ", node("", "")),
            ("cluster set db1 --priority ", None),
            ("events --node ", node("", "")),
            ("events --node=d", node("--node=", "d")),
            ("events --kind ", None),
            ("doctor --nodes=db1,d", node("--nodes=db1,", "d")),
            ("rebuild --from ", node("", "")),
            ("restore --from ", None),
            ("--on ", node("", "")),
            ("mysql --on d", node("", "d")),
            ("explain ", node("", "")),
            ("--context ", Some((Kind::Context, "", ""))),
            ("context use s", Some((Kind::Context, "", "s"))),
            ("context add ", None),
            ("sw", None),
            ("", None),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let wanted = wanted(&root, &words).map(|(wanted, _)| (wanted.kind, wanted.before, wanted.typed));
            assert_eq!(wanted, found, "{line}");
        }
    }

    #[test]
    fn uses_the_cluster_from_the_command_line() {
        let mut root = Arguments::command();
        root.build();
        for line in ["--context=shop -c x.json switchover ", "switchover --context shop -c x.json "] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let (_, access) = wanted(&root, &words).unwrap();
            assert_eq!(access.context.unwrap().as_str(), "shop");
            assert_eq!(access.config.unwrap().to_str(), Some("x.json"));
        }
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_lines_never_panic(words in proptest::collection::vec("[-a-z=,é]{0,12}", 0..6)) {
            let mut root = Arguments::command();
            root.build();
            let _ = wanted(&root, &words);
        }
    }
}
