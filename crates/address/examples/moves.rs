//! Benchmarks moving an address between two network namespaces. Requires root.
//!
//! `cargo run -p xenon-address --example moves [ROUNDS]`
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a measuring tool")]

#[path = "../tests/support/mod.rs"]
mod support;

use std::sync::mpsc::{self, Receiver};
use std::time::Duration;
use support::{Host, neighbours};
use xenon_address::{AddressWorker, Command, Moment, Service, Settings, WorkerEvent};

const LEFT: Duration = Duration::from_secs(60);

fn main() {
    let rounds: usize = std::env::args().nth(1).and_then(|text| text.parse().ok()).unwrap_or(50);
    let Some((one, other)) = neighbours() else { return };
    for (what, list) in [
        ("IPv4", &["10.9.0.100/24"][..]),
        ("IPv6", &["fd09::100/64"]),
        ("both", &["10.9.0.100/24", "fd09::100/64"]),
    ] {
        let hosts = [worker(&one, list), worker(&other, list)];
        let (mut prepared, mut at_once, mut gone) = (Vec::new(), Vec::new(), Vec::new());
        for round in 0..rounds {
            let (worker, events) = &hosts[round % 2];
            if round % 4 < 2 {
                // A promotion probes while its marker transaction waits for an acknowledgement.
                worker.send(Command::Prepare);
                std::thread::sleep(Duration::from_millis(6));
            } else {
                // Let the probe's result expire.
                std::thread::sleep(Duration::from_millis(1100));
            }
            worker.send(Command::Take { until: Moment::now().after(LEFT) });
            match events.recv() {
                Ok(WorkerEvent::Taken(taken)) if round % 4 < 2 => prepared.push(taken.ms),
                Ok(WorkerEvent::Taken(taken)) => at_once.push(taken.ms),
                other => println!("{other:?}"),
            }
            worker.send(Command::Drop);
            match events.recv() {
                Ok(WorkerEvent::Dropped { ms, .. }) => gone.push(ms),
                other => println!("{other:?}"),
            }
        }
        row(what, "taken and announced, asked beforehand", prepared);
        row(what, "taken and announced, not asked beforehand", at_once);
        row(what, "given up", gone);
    }
}

fn worker(host: &Host, list: &[&str]) -> (AddressWorker, Receiver<WorkerEvent>) {
    let services = list
        .iter()
        .filter_map(|text| {
            let (ip, prefix) = text.split_once('/')?;
            Some(Service { ip: ip.parse().ok()?, prefix: prefix.parse().ok()? })
        })
        .collect();
    let (tell, events) = mpsc::channel();
    let settings = Settings { services, interface: None };
    let started =
        host.within(|| AddressWorker::start(settings, move |ip_output| tell.send(ip_output).unwrap_or(())));
    match started {
        Ok(worker) => (worker, events),
        Err(error) => {
            eprintln!("{error}");
            std::process::exit(1);
        }
    }
}

fn row(what: &str, name: &str, mut ms: Vec<f64>) {
    ms.sort_by(f64::total_cmp);
    let at = |part: f64| ms.get(((ms.len() - 1) as f64 * part) as usize).copied().unwrap_or(f64::NAN);
    println!(
        "{what:5} {name:42} median {:6.2} ms, 95 % {:6.2} ms, worst {:6.2} ms of {}",
        at(0.5),
        at(0.95),
        at(1.0),
        ms.len()
    );
}
