//! Schedules as text: one entry a line, so that a failure can be kept, read and shortened by hand.
//!
//! ```text
//! # a sentence
//! seed 17 nodes 3 spares 1 length 20000
//! 4000 server-kill n1
//! 5000 cut n2 n3 all 3000
//! ```

use super::{Entry, Fault, Schedule, Traffic};
use std::fmt;

pub(super) fn write(schedule: &Schedule, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let Schedule {
        seed,
        nodes,
        spares,
        standby,
        witness,
        idle,
        mariadb,
        containers,
        myisam,
        listed,
        disaster,
        length_ms,
        entries,
    } = schedule;
    let standby = if *standby > 0 { format!(" standby {standby}") } else { String::new() };
    let witness = if *witness { " witness 1" } else { "" };
    let idle = if *idle { " idle 1" } else { "" };
    let listed = if *listed { " listed 1" } else { "" };
    let disaster = if *disaster { " disaster 1" } else { "" };
    let containers = if *containers { " containers 1" } else { "" };
    let myisam = if *myisam { " myisam 1" } else { "" };
    let mariadb = if *mariadb { " mariadb 1" } else { "" };
    writeln!(
        f,
        "seed {seed} nodes {nodes} spares {spares}{standby}{witness}{idle}{mariadb}{containers}{myisam}{listed}{disaster} length {length_ms}"
    )?;
    entries.iter().try_for_each(|Entry { at_ms, fault }| writeln!(f, "{at_ms} {fault}"))
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Traffic::Agents => "agents",
            Traffic::Servers => "servers",
            Traffic::All => "all",
        })
    }
}

/// Returns the name of the node with this index.
pub(crate) fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

fn target_name(target: Option<usize>) -> String {
    target.map_or_else(|| "best".to_owned(), name)
}

fn group(bits: u32) -> String {
    let names: Vec<_> = (0..32).filter(|node| bits & (1 << node) != 0).map(name).collect();
    names.join("+")
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use Fault as F;
        match *self {
            F::AgentKill { node, for_ms } => write!(f, "agent-kill {} {for_ms}", name(node)),
            F::AgentRestart { node, for_ms } => write!(f, "agent-restart {} {for_ms}", name(node)),
            F::AgentKillAtSave { node, landed, for_ms } => {
                let when = if landed { "after" } else { "before" };
                write!(f, "agent-kill-at-save {} {when} {for_ms}", name(node))
            }
            F::AgentHang { node, for_ms } => write!(f, "agent-hang {} {for_ms}", name(node)),
            F::ServerKill { node } => write!(f, "server-kill {}", name(node)),
            F::ServerHang { node, for_ms } => write!(f, "server-hang {} {for_ms}", name(node)),
            F::ServerStop { node } => write!(f, "server-stop {}", name(node)),
            F::Flush { node } => write!(f, "flush {}", name(node)),
            F::ServerSlow { node, for_ms } => write!(f, "server-slow {} {for_ms}", name(node)),
            F::ApplierBroken { node, for_ms } => write!(f, "applier-broken {} {for_ms}", name(node)),
            F::ApplierSlow { node, for_ms } => write!(f, "applier-slow {} {for_ms}", name(node)),
            F::VolumeLoss { node, for_ms } => write!(f, "volume-loss {} {for_ms}", name(node)),
            F::PowerLoss { node, for_ms } => write!(f, "power-loss {} {for_ms}", name(node)),
            F::Cut { from, to, traffic, for_ms } => {
                write!(f, "cut {} {} {traffic} {for_ms}", name(from), name(to))
            }
            F::Split { group: bits, traffic, for_ms } => {
                write!(f, "split {} {traffic} {for_ms}", group(bits))
            }
            F::Loss { percent, for_ms } => write!(f, "loss {percent} {for_ms}"),
            F::Delay { up_to_ms, for_ms } => write!(f, "delay {up_to_ms} {for_ms}"),
            F::Lag { up_to_ms, for_ms } => write!(f, "lag {up_to_ms} {for_ms}"),
            F::Repeat { percent, for_ms } => write!(f, "repeat {percent} {for_ms}"),
            F::LostAcks { percent, for_ms } => write!(f, "lost-acks {percent} {for_ms}"),
            F::SavesFail { node, for_ms } => write!(f, "saves-fail {} {for_ms}", name(node)),
            F::SavesStall { node, for_ms } => write!(f, "saves-stall {} {for_ms}", name(node)),
            F::DiskFull { node, for_ms } => write!(f, "disk-full {} {for_ms}", name(node)),
            F::AgentDenied { node, for_ms } => write!(f, "agent-denied {} {for_ms}", name(node)),
            F::PortClosed { node, for_ms } => write!(f, "port-closed {} {for_ms}", name(node)),
            F::ThreadsExhausted { node, for_ms } => write!(f, "threads-exhausted {} {for_ms}", name(node)),
            F::RenameHost { node, for_ms } => write!(f, "rename-host {} {for_ms}", name(node)),
            F::RollBack { node, for_ms } => write!(f, "roll-back {} {for_ms}", name(node)),
            F::ResetBinlog { node } => write!(f, "reset-binlog {}", name(node)),
            F::Overload { node, for_ms } => write!(f, "overload {} {for_ms}", name(node)),
            F::ConnectionsFull { node, for_ms } => write!(f, "connections-full {} {for_ms}", name(node)),
            F::LongStatement { node, for_ms } => write!(f, "long-statement {} {for_ms}", name(node)),
            F::HugeStatement { node, for_ms } => write!(f, "huge-statement {} {for_ms}", name(node)),
            F::DropRelayLogs { node } => write!(f, "drop-relay-logs {}", name(node)),
            F::DelayReplica { node } => write!(f, "delay-replica {}", name(node)),
            F::ChangeSecret => write!(f, "change-secret"),
            F::CutOver => write!(f, "cutover"),
            F::Revert => write!(f, "revert"),
            F::LeaderLost => write!(f, "leader-lost"),
            F::HostLost { node } => write!(f, "host-lost {}", name(node)),
            F::RelaxSync { node } => write!(f, "relax-sync {}", name(node)),
            F::ErrantWrite { node } => write!(f, "errant-write {}", name(node)),
            F::SkipErrors { node, for_ms } => write!(f, "skip-errors {} {for_ms}", name(node)),
            F::Pause { for_ms } => write!(f, "pause {for_ms}"),
            F::Maintenance { node, for_ms } => write!(f, "maintenance {} {for_ms}", name(node)),
            F::Prefer { node, priority } => write!(f, "prefer {} {priority}", name(node)),
            F::HandOver { target } => write!(f, "handover {}", target_name(target)),
            F::Switchover { target, in_ms } => write!(f, "switchover {} {in_ms}", target_name(target)),
            F::Rebuild { node } => write!(f, "rebuild {}", name(node)),
            F::Add { node } => write!(f, "add {}", name(node)),
            F::Remove { node } => write!(f, "remove {}", name(node)),
            F::SwitchSite { node } => write!(f, "switch-site {}", name(node)),
            F::Promote { node } => write!(f, "promote {}", name(node)),
            F::Disable { node, for_ms } => write!(f, "disable {} {for_ms}", name(node)),
        }
    }
}

/// A tokenizer for one line.
struct Tokens<'a> {
    line: &'a str,
    rest: std::str::SplitWhitespace<'a>,
}

impl<'a> Tokens<'a> {
    fn of(line: &'a str) -> Tokens<'a> {
        Tokens { line, rest: line.split_whitespace() }
    }

    fn word(&mut self) -> Result<&'a str, String> {
        self.rest.next().ok_or_else(|| format!("{:?} ends too early", self.line))
    }

    fn number(&mut self) -> Result<u64, String> {
        let word = self.word()?;
        word.parse().map_err(|_| format!("{word:?} in {:?} is no number", self.line))
    }

    fn node(&mut self) -> Result<usize, String> {
        let word = self.word()?;
        node_of(word).ok_or_else(|| format!("{word:?} in {:?} is no node", self.line))
    }

    fn traffic(&mut self) -> Result<Traffic, String> {
        match self.word()? {
            "agents" => Ok(Traffic::Agents),
            "servers" => Ok(Traffic::Servers),
            "all" => Ok(Traffic::All),
            word => Err(format!("{word:?} in {:?}: agents, servers or all", self.line)),
        }
    }
}

/// Parses a node's index from its name or endpoint.
pub(crate) fn node_of(name: &str) -> Option<usize> {
    name.split(':').next()?.strip_prefix('n')?.parse::<usize>().ok()?.checked_sub(1)
}

impl std::str::FromStr for Schedule {
    type Err = String;

    fn from_str(text: &str) -> Result<Schedule, String> {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let mut head = Tokens::of(lines.next().ok_or("the schedule is empty")?);
        let mut schedule = Schedule {
            seed: 0,
            nodes: 0,
            spares: 0,
            standby: 0,
            witness: false,
            idle: false,
            mariadb: false,
            containers: false,
            myisam: false,
            listed: false,
            disaster: false,
            length_ms: 0,
            entries: Vec::new(),
        };
        while let Ok(word) = head.word() {
            let value = head.number()?;
            let count = usize::try_from(value).map_err(|error| error.to_string());
            match word {
                "seed" => schedule.seed = value,
                "nodes" => schedule.nodes = count?,
                "spares" => schedule.spares = count?,
                "standby" => schedule.standby = count?,
                "witness" => schedule.witness = value > 0,
                "idle" => schedule.idle = value > 0,
                "mariadb" => schedule.mariadb = value > 0,
                "containers" => schedule.containers = value > 0,
                "myisam" => schedule.myisam = value > 0,
                "listed" => schedule.listed = value > 0,
                "disaster" => schedule.disaster = value > 0,
                "length" => schedule.length_ms = value,
                _ => return Err(format!("{word:?} in {:?} is not understood", head.line)),
            }
        }
        schedule.entries = lines.map(entry).collect::<Result<Vec<_>, _>>()?;
        Ok(schedule)
    }
}

fn entry(line: &str) -> Result<Entry, String> {
    let mut tokens = Tokens::of(line);
    let at_ms = tokens.number()?;
    Ok(Entry { at_ms, fault: fault_of(&mut tokens)? })
}

/// Parses a fault, which is a line of a schedule without its time.
pub(crate) fn fault(tokens: &str) -> Result<Fault, String> {
    fault_of(&mut Tokens::of(tokens))
}

fn fault_of(tokens: &mut Tokens<'_>) -> Result<Fault, String> {
    use Fault as F;
    let fault = match tokens.word()? {
        "agent-kill" => F::AgentKill { node: tokens.node()?, for_ms: tokens.number()? },
        "agent-restart" => F::AgentRestart { node: tokens.node()?, for_ms: tokens.number()? },
        "agent-kill-at-save" => F::AgentKillAtSave {
            node: tokens.node()?,
            landed: tokens.word()? == "after",
            for_ms: tokens.number()?,
        },
        "agent-hang" => F::AgentHang { node: tokens.node()?, for_ms: tokens.number()? },
        "server-kill" => F::ServerKill { node: tokens.node()? },
        "server-hang" => F::ServerHang { node: tokens.node()?, for_ms: tokens.number()? },
        "server-stop" => F::ServerStop { node: tokens.node()? },
        "flush" => F::Flush { node: tokens.node()? },
        "server-slow" => F::ServerSlow { node: tokens.node()?, for_ms: tokens.number()? },
        "applier-broken" => F::ApplierBroken { node: tokens.node()?, for_ms: tokens.number()? },
        "applier-slow" => F::ApplierSlow { node: tokens.node()?, for_ms: tokens.number()? },
        "volume-loss" => F::VolumeLoss { node: tokens.node()?, for_ms: tokens.number()? },
        "power-loss" => F::PowerLoss { node: tokens.node()?, for_ms: tokens.number()? },
        "cut" => F::Cut {
            from: tokens.node()?,
            to: tokens.node()?,
            traffic: tokens.traffic()?,
            for_ms: tokens.number()?,
        },
        "split" => {
            let names = tokens.word()?;
            let mut nodes = names.split('+').map(|name| node_of(name).filter(|node| *node < 32));
            let group = nodes
                .try_fold(0, |bits, node| Some(bits | 1 << node?))
                .ok_or_else(|| format!("{names:?} in {:?} is no group of nodes", tokens.line))?;
            F::Split { group, traffic: tokens.traffic()?, for_ms: tokens.number()? }
        }
        "loss" => F::Loss { percent: tokens.number()?, for_ms: tokens.number()? },
        "delay" => F::Delay { up_to_ms: tokens.number()?, for_ms: tokens.number()? },
        "lag" => F::Lag { up_to_ms: tokens.number()?, for_ms: tokens.number()? },
        "repeat" => F::Repeat { percent: tokens.number()?, for_ms: tokens.number()? },
        "lost-acks" => F::LostAcks { percent: tokens.number()?, for_ms: tokens.number()? },
        "saves-fail" => F::SavesFail { node: tokens.node()?, for_ms: tokens.number()? },
        "saves-stall" => F::SavesStall { node: tokens.node()?, for_ms: tokens.number()? },
        "disk-full" => F::DiskFull { node: tokens.node()?, for_ms: tokens.number()? },
        "agent-denied" => F::AgentDenied { node: tokens.node()?, for_ms: tokens.number()? },
        "port-closed" => F::PortClosed { node: tokens.node()?, for_ms: tokens.number()? },
        "threads-exhausted" => F::ThreadsExhausted { node: tokens.node()?, for_ms: tokens.number()? },
        "rename-host" => F::RenameHost { node: tokens.node()?, for_ms: tokens.number()? },
        "roll-back" => F::RollBack { node: tokens.node()?, for_ms: tokens.number()? },
        "reset-binlog" => F::ResetBinlog { node: tokens.node()? },
        "overload" => F::Overload { node: tokens.node()?, for_ms: tokens.number()? },
        "connections-full" => F::ConnectionsFull { node: tokens.node()?, for_ms: tokens.number()? },
        "long-statement" => F::LongStatement { node: tokens.node()?, for_ms: tokens.number()? },
        "huge-statement" => F::HugeStatement { node: tokens.node()?, for_ms: tokens.number()? },
        "drop-relay-logs" => F::DropRelayLogs { node: tokens.node()? },
        "delay-replica" => F::DelayReplica { node: tokens.node()? },
        "change-secret" => F::ChangeSecret,
        "cutover" => F::CutOver,
        "revert" => F::Revert,
        "leader-lost" => F::LeaderLost,
        "host-lost" => F::HostLost { node: tokens.node()? },
        "relax-sync" => F::RelaxSync { node: tokens.node()? },
        "errant-write" => F::ErrantWrite { node: tokens.node()? },
        "skip-errors" => F::SkipErrors { node: tokens.node()?, for_ms: tokens.number()? },
        "pause" => F::Pause { for_ms: tokens.number()? },
        "maintenance" => F::Maintenance { node: tokens.node()?, for_ms: tokens.number()? },
        "prefer" => F::Prefer {
            node: tokens.node()?,
            priority: u32::try_from(tokens.number()?).map_err(|error| error.to_string())?,
        },
        "handover" => F::HandOver { target: node_of(tokens.word()?) },
        "switchover" => F::Switchover { target: node_of(tokens.word()?), in_ms: tokens.number()? },
        "rebuild" => F::Rebuild { node: tokens.node()? },
        "add" => F::Add { node: tokens.node()? },
        "remove" => F::Remove { node: tokens.node()? },
        "switch-site" => F::SwitchSite { node: tokens.node()? },
        "promote" => F::Promote { node: tokens.node()? },
        "disable" => F::Disable { node: tokens.node()?, for_ms: tokens.number()? },
        word => return Err(format!("{word:?} in {:?} is no fault", tokens.line)),
    };
    Ok(fault)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::{Constraints, generate};

    #[test]
    fn text_round_trips() {
        for seed in 0..300 {
            let schedule = generate::schedule(
                seed,
                Constraints {
                    sites: seed % 4 == 0,
                    import: seed % 4 == 1,
                    disaster: seed % 3 == 0,
                    ..Constraints::default()
                },
            );
            assert_eq!(schedule.to_string().parse::<Schedule>(), Ok(schedule));
        }
    }

    #[test]
    fn reports_parse_errors() {
        let error = "seed 1 nodes 3 spares 0 length 9\n5 cut n1 n0 all 7".parse::<Schedule>().unwrap_err();
        assert_eq!(error, "\"n0\" in \"5 cut n1 n0 all 7\" is no node");
    }
}
