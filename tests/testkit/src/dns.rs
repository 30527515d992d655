//! A mock DNS server inside the namespaces of a [`Network`](crate::Network), at the addresses in `resolv.conf`. It
//! resolves `db1.example.test` and so on, also with more labels after the first. It has no reverse records, and can
//! drop queries like a broken firewall.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

pub(crate) const PORT: u16 = 53;
/// Interval between checks for shutdown.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const DOMAIN: &str = "example.test";
/// Length of a DNS header in bytes.
const HEADER_BYTES: usize = 12;
/// The query type A.
const TYPE_A: [u8; 2] = [0, 1];

/// The records that differ from the initial addresses, by node. `None` is answered with NXDOMAIN.
type Records = BTreeMap<usize, Option<Ipv4Addr>>;

/// Mock DNS servers that run until dropped.
#[derive(Debug, Default)]
pub struct Names {
    records: Arc<Mutex<Records>>,
    drops_queries: Arc<AtomicBool>,
    stop: Arc<AtomicBool>,
    servers: Vec<JoinHandle<()>>,
}

impl Names {
    /// The name by which a node's host is known, counted from 0.
    pub fn of(node: usize) -> String {
        format!("db{}.{DOMAIN}", node + 1)
    }

    /// Changes or removes the address of a node's name.
    pub fn set(&self, node: usize, address: Option<Ipv4Addr>) {
        self.records.lock().unwrap_or_else(PoisonError::into_inner).insert(node, address);
    }

    /// Starts or stops dropping all queries.
    pub fn drop_queries(&self, drops_queries: bool) {
        self.drops_queries.store(drops_queries, Ordering::Relaxed);
    }

    pub(crate) fn serve(&mut self, socket: UdpSocket) -> std::io::Result<()> {
        socket.set_read_timeout(Some(POLL_INTERVAL))?;
        let (drops_queries, stop) = (Arc::clone(&self.drops_queries), Arc::clone(&self.stop));
        let records = Arc::clone(&self.records);
        let work = move || {
            let mut question = [0_u8; 512];
            while !stop.load(Ordering::Relaxed) {
                let (length, from) = match socket.recv_from(&mut question) {
                    Ok(got) => got,
                    Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                        continue;
                    }
                    Err(_) => return,
                };
                let answer = question
                    .get(..length)
                    .and_then(|query| answer(query, &records.lock().unwrap_or_else(PoisonError::into_inner)))
                    .filter(|_| !drops_queries.load(Ordering::Relaxed));
                if let Some(answer) = answer {
                    // The client may be gone.
                    let _ = socket.send_to(&answer, from);
                }
            }
        };
        self.servers.push(std::thread::Builder::new().name("names".to_owned()).spawn(work)?);
        Ok(())
    }
}

impl Drop for Names {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for server in self.servers.drain(..) {
            let _ = server.join();
        }
    }
}

/// Returns the name servers in `/etc/resolv.conf`.
pub(crate) fn name_servers() -> Vec<Ipv4Addr> {
    let text = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let named: Vec<Ipv4Addr> =
        text.lines().filter_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok()).collect();
    // The C library also defaults to localhost.
    if named.is_empty() { vec![Ipv4Addr::LOCALHOST] } else { named }
}

/// Builds the response, or returns `None` for a malformed query.
fn answer(message: &[u8], records: &Records) -> Option<Vec<u8>> {
    let mut labels = Vec::new();
    let mut at = HEADER_BYTES;
    loop {
        let length = usize::from(*message.get(at)?);
        at += 1;
        if length == 0 {
            break;
        }
        labels.push(std::str::from_utf8(message.get(at..at + length)?).ok()?);
        at += length;
    }
    let question = message.get(HEADER_BYTES..at + 4)?;
    let kind = message.get(at..at + 2)?;
    let name = labels.join(".").to_ascii_lowercase();
    let node: Option<u8> =
        name.strip_suffix(DOMAIN).and_then(|rest| rest.strip_prefix("db")?.split_once('.')?.0.parse().ok());
    let address = node.and_then(|number| {
        let changed = records.get(&usize::from(number).checked_sub(1)?);
        changed.copied().unwrap_or(Some(Ipv4Addr::new(10, 77, 0, number)))
    });
    let is_answered = address.is_some() && kind == TYPE_A;
    // NOERROR for a known name, even without a record of this type. Otherwise NXDOMAIN.
    let outcome = if address.is_some() { 0x80 } else { 0x83 };
    let mut answer = message.get(..2)?.to_vec();
    answer.extend([0x81, outcome, 0, 1, 0, u8::from(is_answered), 0, 0, 0, 0]);
    answer.extend(question);
    if let Some(address) = address.filter(|_| is_answered) {
        // A pointer to the queried name, type A, class IN, TTL 0 and four address bytes.
        answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
        answer.extend(address.octets());
    }
    Some(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(name: &str, kind: u8) -> Vec<u8> {
        let mut message = vec![7, 9, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split('.') {
            message.push(u8::try_from(label.len()).expect("a short label"));
            message.extend(label.as_bytes());
        }
        message.extend([0, 0, kind, 0, 1]);
        message
    }

    #[test]
    fn nodes_have_names_and_addresses_have_none() {
        let answer = |query: &[u8]| answer(query, &Records::new());
        let found = answer(&query(&Names::of(1), 1)).expect("an answer");
        assert!(found.starts_with(&[7, 9]) && found.ends_with(&[10, 77, 0, 2]));
        let other_kind = answer(&query(&Names::of(1), 28)).expect("an answer");
        assert_eq!((other_kind[3], other_kind[7]), (0x80, 0));
        let unknown = answer(&query("2.0.77.10.in-addr.arpa", 12)).expect("an answer");
        assert_eq!((unknown[3], unknown[7]), (0x83, 0));
        assert_eq!(answer(&[0; 5]), None);
    }
}
