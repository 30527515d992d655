//! `xenoncli setup`: turns a host with a freshly installed server into a node of a cluster that forms itself.
//!
//! All checks precede the first change. xenon.json is written last, so an interrupted setup starts over, and a host
//! that has the file never has its data directory touched.

mod apparmor;
mod data_dir;
pub(super) mod files;
pub(super) mod local_login;
mod members;
mod package_hooks;
mod packages;
mod primary;
mod progress;
mod server;
mod source;
mod standalone;
mod system;
mod take_over;
pub(crate) mod uninstall;

use crate::access::{self, Access};
use crate::failure::{Failure, Outcome};
use crate::output::{Output, note};
use crate::session::Session;
use crate::{master_secret, session};
use files::Files;
use primary::Primary;
use server::Server;
use source::Source;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use system::{Owner, Unit};
use xenon_config::{DEFAULT_PATH, Endpoint, Name, Secret, Vip};

const STATE_DIR: &str = "/var/lib/xenon";
const MANUAL_INSTALLATION: &str =
    "to keep it, follow install/install.md in the manual, which uses xenoncli init";

/// Arguments of `xenoncli setup`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  \
        xenoncli setup --members db1,db2,db3 --secret-file cluster.secret\n  \
        xenoncli setup --members db1,db2,db4 --secret-file cluster.secret --replace db3\n\n\
        Run the same command as root on every host, in any order. It replaces the server's systemd unit with xenon.service, \
        and refuses a server that has databases. It is safe to repeat.\n\
        With --output json: {\"ok\":true,\"message\":\u{2026},\"login\":\u{2026},\"waiting_for\":[\u{2026}]}")]
pub(crate) struct SetupArguments {
    /// Names or addresses of all hosts, including this one, separated by commas. The default agent port is 8801.
    #[arg(long, value_name = "HOSTS", required = true, value_delimiter = ',', value_parser = members::parse)]
    members: Vec<Endpoint>,
    /// File with the cluster secret, the same on every host. The account passwords are derived from it.
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// The member whose place this host takes. It is removed as soon as this host has the cluster's data.
    #[arg(long, value_name = "HOST", value_parser = members::parse)]
    replace: Option<Endpoint>,
    /// This host's entry in --members. By default it is recognized by the host's name or addresses.
    #[arg(long, value_name = "HOST", value_parser = members::parse)]
    address: Option<Endpoint>,
    /// Short name of the cluster, such as shop.
    #[arg(long, value_name = "NAME")]
    cluster_name: Option<Name>,
    /// The data centre or region of this host, such as west. Hosts outside the active site join as standby members.
    #[arg(long, value_name = "NAME")]
    site: Option<Name>,
    /// Virtual address that follows the primary, such as 192.168.0.100/24.
    #[arg(long)]
    vip: Option<Vip>,
    /// The server's installation. The default is /usr or /usr/local/mysql.
    #[arg(long, value_name = "DIR")]
    basedir: Option<PathBuf>,
    /// The server's option file. The default is that of the distribution.
    #[arg(long, value_name = "FILE")]
    defaults_file: Option<PathBuf>,
    /// A client option file with the login of a running server. The members take its settings, and import it instead of starting empty.
    #[arg(long, value_name = "FILE", conflicts_with = "replace")]
    import_from: Option<PathBuf>,
    /// Allow the members to reach the ports of the agent and of mysqld through firewalld or ufw.
    #[arg(long)]
    open_firewall: bool,
    /// How long to wait for the server and, once all members run, for the cluster.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = crate::arguments::time::timeout)]
    wait: u32,
}

/// The steps that the package's units and hooks run as root.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum HostHook {
    /// Take mysqld over from its own unit.
    #[command(after_help = "Example:\n  xenoncli host-hook take-over")]
    TakeOver,
    /// Stop mysqld if its package is among the files on standard input.
    #[command(after_help = "Example:\n  xenoncli host-hook before-packages 4711")]
    BeforePackages {
        /// The process of apt or dpkg. The hook gives up if that ends.
        #[arg(value_name = "PID")]
        manager: i32,
        /// That process is dpkg, so take the files from its arguments instead.
        #[arg(long)]
        dpkg: bool,
    },
    /// Start mysqld again.
    #[command(after_help = "Example:\n  xenoncli host-hook after-packages")]
    AfterPackages,
}

pub(crate) async fn run_hook(hook: HostHook) -> Outcome {
    match hook {
        HostHook::TakeOver => Box::pin(take_over::run_for_agent()).await,
        HostHook::BeforePackages { manager, dpkg } => Box::pin(package_hooks::before(manager, dpkg)).await,
        HostHook::AfterPackages => Box::pin(package_hooks::after()).await,
    }
}

pub(crate) async fn run(arguments: SetupArguments, access: &Access, output: Output) -> Outcome {
    let path = Path::new(DEFAULT_PATH);
    require_this_host(access)?;
    let secret = master_secret::read(&arguments.secret_file)?;
    if let Some(old) = arguments.replace.as_ref().filter(|old| arguments.members.contains(old)) {
        return Err(Failure::new(format!("{old} is both replaced and listed in --members"))
            .hint("a host that keeps the old one's name needs no --replace")
            .usage());
    }
    require_root()?;
    system::require_agent_unit().await?;
    if path.symlink_metadata().is_ok() {
        require_same_cluster(&arguments, &secret).await?;
        note(&format!("{DEFAULT_PATH} exists and is not changed"));
    } else {
        install(&arguments, secret).await?;
    }
    let config = session::configuration(path)?;
    local_login::install(&config)?;
    if arguments.open_firewall {
        let ports = [config.server.endpoint.port(), config.mysql.port];
        system::open_firewall(&members::addresses(&arguments.members)?.concat(), ports).await?;
    }
    system::start_agent().await?;
    progress::wait_and_report(&config, &arguments, output).await
}

fn require_this_host(access: &Access) -> Outcome {
    if access.config.as_deref().is_some_and(|other| other != Path::new(DEFAULT_PATH))
        || access.on.is_some()
        || access.context.is_some()
    {
        return Err(Failure::new(format!(
            "this command is about this host's xenon.service, which reads {DEFAULT_PATH}"
        ))
        .hint("leave out -c, --context and --on; xenoncli init can write another file")
        .usage());
    }
    access::refuse_overrides("xenon.service would not see it")
}

fn require_root() -> Outcome {
    if rustix::process::geteuid().is_root() {
        return Ok(());
    }
    Err(Failure::new("this command changes system files and services").hint("run it as root"))
}

/// Returns whether the running cluster has exactly these members, as after the replacement of another host.
async fn has_members(members: &[Endpoint]) -> bool {
    let Ok(session) = Session::from_config(DEFAULT_PATH.into()) else { return false };
    let Ok(status) = session.status(session.local()).await else { return false };
    let actual: BTreeSet<String> = status.members.iter().map(|member| member.id.to_string()).collect();
    actual == members.iter().map(ToString::to_string).collect()
}

async fn require_same_cluster(arguments: &SetupArguments, secret: &Secret) -> Outcome {
    let config = session::configuration(Path::new(DEFAULT_PATH))?;
    let has_same_members = BTreeSet::from_iter(&config.raft.members)
        == BTreeSet::from_iter(&arguments.members)
        || has_members(&arguments.members).await;
    let name = arguments.cluster_name.as_ref().map(Name::as_str);
    let site = arguments.site.as_ref().map(Name::as_str);
    let differences = [
        ("raft.members", !has_same_members),
        (
            "server.secret",
            !config.cluster_secret().is_ok_and(|own| own.bytes.trim_ascii() == secret.expose().as_bytes()),
        ),
        ("bootstrap.import-from", arguments.import_from.is_some() && config.bootstrap.import_from.is_none()),
        ("server.cluster-name", name.is_some() && name != config.server.cluster_name.as_deref()),
        ("server.site", site.is_some() && site != config.server.site.as_deref()),
        (
            "address.service-address",
            arguments.vip.is_some_and(|vip| !config.address.service_address.contains(&vip)),
        ),
    ];
    match differences.into_iter().find(|(_, differs)| *differs) {
        None => Ok(()),
        Some((key, _)) => Err(Failure::new(format!(
            "{DEFAULT_PATH} exists with another value of {key}; nothing was changed"
        ))
        .hint("to change a setting, edit that file and restart xenon.service; to start over, run xenoncli uninstall")),
    }
}

async fn install(arguments: &SetupArguments, secret: Secret) -> Outcome {
    let own = members::local(&arguments.members, arguments.address.as_ref())?;
    require_finished_packages().await?;
    let server = Server::find(arguments.basedir.as_deref(), arguments.defaults_file.as_deref()).await?;
    let owner = Owner::of_server().await?;
    let units = Unit::of_server().await?;
    require_unused(&server, &units)?;
    standalone::require_no_read_only_options()?;
    system::require_writable_for_agent(&server.data_dir).await?;
    let primary = Box::pin(Primary::find(arguments, &own, &secret)).await?;
    if let Some(primary) = &primary {
        primary.check_site(arguments.site.as_ref())?;
    }
    let source = match (&arguments.import_from, primary) {
        (Some(login), _) => Some(Box::pin(Source::read(login, &server)).await?),
        (None, Some(primary)) => Box::pin(primary.as_source(&secret, &server)).await,
        (None, None) => None,
    };
    let files = Files::prepare(arguments, &own, &server, source, secret)?;
    note(&format!("setting up {own} with the server in {}", server.basedir.display()));

    for unit in &units {
        take_over::inherit_limits(&unit.name).await?;
        unit.retire().await?;
    }
    // A client may have created a database before the server stopped.
    require_unused(&server, &[])?;
    if let Some(kept) = data_dir::set_aside(&server.data_dir)? {
        note(&format!("moved the unused server's files to {}", kept.display()));
    }
    owner.take_dir(&server.data_dir, 0o750)?;
    owner.take_dir(Path::new(STATE_DIR), 0o700)?;
    apparmor::extend_profile(&server.data_dir, &server.defaults).await?;
    // An earlier setup may have derived its password from another secret.
    xenon_host::remove_if_exists(Path::new(local_login::LOCAL_LOGIN))?;
    files.write(owner)
}

async fn require_finished_packages() -> Outcome {
    // A host without dpkg has no such package.
    let unfinished = packages::unfinished().await.unwrap_or_default();
    let Some(package) = unfinished.first() else { return Ok(()) };
    Err(Failure::new(format!("{} is not completely installed; nothing was changed", package.name))
        .hint("run dpkg --configure -a, or install the package again"))
}

/// Fails unless the host has no data to lose, and stopping `units` stops exactly the server that was inspected.
fn require_unused(server: &Server, units: &[Unit]) -> Outcome {
    data_dir::require_unused(&server.data_dir)?;
    server.require_no_external_files()?;
    // An interrupted setup may have written the import's login.
    let is_state =
        |name: &std::ffi::OsString| Path::new(STATE_DIR).join(name) != Path::new(files::IMPORT_FILE);
    if data_dir::entries(Path::new(STATE_DIR))?.iter().any(is_state) {
        return Err(Failure::new(format!("{STATE_DIR} holds the state of an earlier node"))
            .hint(format!("restore {DEFAULT_PATH}, or move that directory away to start over")));
    }
    let data = server.data_dir.display();
    match (units.iter().find(|unit| unit.runs_server), xenon_mysqld::pid_in_data_dir(&server.data_dir)) {
        (Some(unit), None) => Err(Failure::new(format!("{} is running, but not on {data}", unit.name))
            .hint("name its option file with --defaults-file, or stop it")),
        (None, Some(pid)) => Err(Failure::new(format!("mysqld (process {pid}) is running on {data}"))
            .hint("stop it, and disable whatever starts it")),
        _ => Ok(()),
    }
}
