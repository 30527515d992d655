//! The renewal of silent replication connections (F1).

use xenon_plan::observation::{ReceiverState, Replication, ServerState};
use xenon_plan::{Contact, Plan, SilenceWatch};

/// Changes the receiver of an idle MariaDB replica that hears nothing, given the second.
type Receiver = fn(&mut Replication, u64);
type Network = fn(u64) -> Contact;

fn working(second: u64) -> Contact {
    Contact::LoggedIn { began_ms: second * 1000 }
}

fn partitioned(second: u64) -> Contact {
    if (1..4).contains(&second) { Contact::Lost } else { working(second) }
}

/// Observes for 40 s. Returns the seconds of the renewals, and that of the first warning.
fn watch(receiver: Receiver, network: Network) -> (Vec<u64>, Option<u64>) {
    let mut watch = SilenceWatch::default();
    let mut renewals = Vec::new();
    let mut warned = None;
    for second in 0..40 {
        let mut replication = Replication {
            receiver: ReceiverState::Running,
            applier_running: true,
            heartbeats: Some(0),
            ..Replication::default()
        };
        receiver(&mut replication, second);
        let server = ServerState {
            replication: Some(replication),
            repoint_drops_relay_logs: true,
            ..ServerState::default()
        };
        let mut plan = Plan::default();
        watch.on_observation(second * 1000, &server, network(second));
        watch.extend_plan(&server, network(second), &mut plan);
        if !plan.warnings.is_empty() {
            warned.get_or_insert(second);
        }
        if !plan.is_empty() {
            renewals.push(second);
            watch.on_receiver_started();
        }
    }
    (renewals, warned)
}

#[test]
fn renews_a_silent_connection_when_a_new_one_would_work() {
    type Case = (&'static str, Receiver, Network, &'static [u64], Option<u64>);
    let table: [Case; 10] = [
        ("an idle source", |it, second| it.heartbeats = Some(second), partitioned, &[], None),
        ("a busy source", |it, second| it.read_source_log_pos = second, partitioned, &[], None),
        ("no heartbeats are expected", |it, _| it.heartbeats = None, partitioned, &[], None),
        ("a refused password", |it, _| it.receiver_errno = 1045, partitioned, &[], None),
        ("a healed partition", |it, second| it.heartbeats = Some(second.max(4)), partitioned, &[4], None),
        ("a stuck connect", |it, _| it.receiver = ReceiverState::Connecting, partitioned, &[4, 15, 36], None),
        ("a huge event", |_, _| {}, working, &[10, 31], Some(5)),
        ("an unreachable source", |_, _| {}, |_| Contact::Lost, &[], Some(5)),
        ("no login since", |_, _| {}, |_| working(0), &[], Some(5)),
        ("relay logs would be lost", |it, _| it.applier_running = false, partitioned, &[], Some(5)),
    ];
    for (name, receiver, network, renewals, warned) in table {
        assert_eq!(watch(receiver, network), (renewals.to_vec(), warned), "{name}");
    }
}
