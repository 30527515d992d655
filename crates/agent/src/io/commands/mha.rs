//! The calling conventions of MHA's scripts.

use super::host_of;
use super::shell::ShellCommand;
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use xenon_api::Report;
use xenon_config::{Config, Mha};
use xenon_election::NodeId;
use xenon_node::MemberServer;

/// The configuration key of the script that moves the address.
pub(super) const ADDRESS_SCRIPT: &str = "mha.master-ip-failover-script";
/// The time allowed for a name lookup, and for the greeting of an SSH server.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(2);
/// The exit code with which a script lets the failover proceed although it has not done everything.
const EXIT_PROCEED: i32 = 10;
/// MHA passes the password as an argument, which every local user can read. With this `PERL5OPT`, Perl reads it from
/// standard input and appends it to `@ARGV` in its own memory. The condition spares other Perl programs that the script
/// runs. The value must not contain spaces.
const APPEND_PASSWORD: &str = r#"-Mvars;BEGIN{push(@ARGV,"--new_master_password=".join("",<STDIN>))if(grep(/^--new_master_user=/,@ARGV))}"#;

struct Host {
    name: String,
    ip: String,
    mysql_port: u16,
}

impl Host {
    /// Uses the name in place of the address if the lookup fails.
    async fn resolve(server: &MemberServer) -> Self {
        let name = host_of(&server.node);
        let found = timeout(NETWORK_TIMEOUT, lookup_host((name.clone(), 0))).await;
        let ip = found
            .ok()
            .and_then(|found| found.ok()?.next())
            .map_or_else(|| name.clone(), |it| it.ip().to_string());
        Self { name, ip, mysql_port: server.mysql_port }
    }

    fn arguments(&self, mha: &Mha, prefix: &str) -> Vec<String> {
        let mut arguments = vec![
            format!("--{prefix}host={}", self.name),
            format!("--{prefix}ip={}", self.ip),
            format!("--{prefix}port={}", self.mysql_port),
        ];
        arguments.extend((mha.ssh_port != 22).then(|| format!("--{prefix}ssh_port={}", mha.ssh_port)));
        arguments
    }

    async fn answers_ssh(&self, mha: &Mha) -> bool {
        let greeting =
            async { TcpStream::connect((self.ip.as_str(), mha.ssh_port)).await?.peek(&mut [0]).await };
        matches!(timeout(NETWORK_TIMEOUT, greeting).await, Ok(Ok(1..)))
    }
}

fn call(mha: &Mha, script: &str, command: &str, mut arguments: Vec<String>) -> ShellCommand {
    arguments.insert(0, format!("--command={command}"));
    arguments.extend(mha.ssh_options.iter().map(|options| format!("--ssh_options={options}")));
    ShellCommand { arguments, ..ShellCommand::new(script) }
}

fn stop(mha: &Mha, script: &str, has_ssh: bool, mut arguments: Vec<String>) -> ShellCommand {
    arguments.extend(has_ssh.then(|| format!("--ssh_user={}", mha.ssh_user)));
    let command = if has_ssh { "stopssh" } else { "stop" };
    ShellCommand { also_success: Some(EXIT_PROCEED), ..call(mha, script, command, arguments) }
}

/// Returns the calls that fence `target`, in MHA's order, each with its configuration key.
pub(super) async fn fence_commands(mha: &Mha, target: &MemberServer) -> Vec<(&'static str, ShellCommand)> {
    let (address, shutdown) = (mha.master_ip_failover_script.command(), mha.shutdown_script.command());
    let mut commands = Vec::new();
    if address.or(shutdown).is_none() {
        return commands;
    }
    let host = Host::resolve(target).await;
    let has_ssh = host.answers_ssh(mha).await;
    if let Some(script) = address {
        commands.push((ADDRESS_SCRIPT, stop(mha, script, has_ssh, host.arguments(mha, "orig_master_"))));
    }
    if let Some(script) = shutdown {
        let mut arguments = host.arguments(mha, "");
        arguments.extend(mha.master_pid_file.iter().map(|file| format!("--pid_file={file}")));
        commands.push(("mha.shutdown-script", stop(mha, script, has_ssh, arguments)));
    }
    commands
}

/// Returns the call that adds the address to this host (`up`) or removes it from this host.
pub(super) async fn address_hook(
    config: &Config,
    script: &str,
    up: bool,
    previous: Option<MemberServer>,
) -> ShellCommand {
    let mha = &config.mha;
    let own =
        MemberServer { node: NodeId::new(config.server.endpoint.to_string()), mysql_port: config.mysql.port };
    let host = Host::resolve(&own).await;
    if !up {
        return stop(mha, script, true, host.arguments(mha, "orig_master_"));
    }
    let mut arguments = Host::resolve(&previous.unwrap_or(own)).await.arguments(mha, "orig_master_");
    arguments.extend(host.arguments(mha, "new_master_"));
    arguments.extend([
        format!("--ssh_user={}", mha.ssh_user),
        format!("--new_master_user={}", config.mysql.admin),
    ]);
    let perl_options = format!("{} {APPEND_PASSWORD}", std::env::var("PERL5OPT").unwrap_or_default());
    ShellCommand {
        environment: vec![("PERL5OPT", perl_options)],
        stdin: config.mysql.passwd.expose().into(),
        secret: Some(config.mysql.passwd.clone()),
        ..call(mha, script, "start", arguments)
    }
}

/// Returns the call of the report script for a completed failover.
pub(super) fn report_command(
    config: &Config,
    script: &str,
    report: &Report,
    replicas: &[String],
) -> ShellCommand {
    let head = &report.head;
    let (old, new) = (head.old_primary.as_ref().map(host_of).unwrap_or_default(), host_of(&head.node));
    let cluster = config.server.cluster_name.as_deref().unwrap_or("xenon");
    let mut body = vec![format!("{} is the new primary.", head.node), format!("Cause: {}", head.cause)];
    body.extend(report.phases.iter().map(|phase| format!("Phase {}: {:.0} ms", phase.name, phase.took_ms)));
    body.extend(report.todo.iter().map(|todo| format!("To do: {todo}")));
    body.push(format!("Full report: xenoncli failover show {}", head.id));
    let mut arguments = vec![
        format!("--orig_master_host={old}"),
        format!("--new_master_host={new}"),
        format!("--new_slave_hosts={}", replicas.join(",")),
        format!("--subject={cluster}: MySQL failover from {old} to {new} succeeded"),
        format!("--body={}", body.join("\n")),
    ];
    arguments.extend(config.mha.conf.iter().map(|file| format!("--conf={file}")));
    ShellCommand { arguments, ..ShellCommand::new(script) }
}
