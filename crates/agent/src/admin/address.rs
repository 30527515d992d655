//! Doctor check: could this node take over the service address if it became the leader?

use xenon_address::{Link, Missing, NoLink, Service, Settings};
use xenon_api::Level;
use xenon_diagnosis::doctor::Findings;
use xenon_plan::HostError;

const CHECK: &str = "service-address";

/// The interface that each service address would be added to.
type Places = Vec<(Service, Result<Link, NoLink>)>;

pub(super) async fn check(settings: Settings, found: &mut Findings) {
    // Netlink calls can block, so they run outside the event loop.
    let places = tokio::task::spawn_blocking(move || xenon_address::places(&settings)).await;
    let places = match places {
        Ok(places) => places.map_err(HostError::of),
        Err(error) => Err(HostError::of(error)),
    };
    report(&xenon_address::check(), &places, found);
}

fn report(rights: &Result<(), Missing>, places: &Result<Places, HostError>, found: &mut Findings) {
    match rights {
        Ok(()) => found.ok(CHECK, "the agent may move the service address"),
        Err(missing) => found.add(
            CHECK,
            Level::Error,
            format!("the agent cannot move the service address: it lacks {}", missing.names().join(" and ")),
            "in its systemd unit: AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW; or setcap \
             cap_net_admin,cap_net_raw+ep on the xenon binary",
        ),
    }
    let places = match places {
        Ok(places) => places,
        Err(why) => return found.add(CHECK, Level::Unknown, why.clone(), "run xenoncli doctor again"),
    };
    for (service, place) in places {
        match place {
            Ok(link) => found.ok(CHECK, format!("{service} would be added to {}", link.name)),
            Err(why) => found.add(
                CHECK,
                Level::Error,
                format!("{service} could not be added here if this node led: {why}"),
                "compare with the interfaces of this host: ip address",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_replica_that_cannot_take_the_address() {
        let service = Service { ip: "fd00::100".parse().unwrap(), prefix: 64 };
        let nowhere = Err(NoLink::Unknown { service });
        let mut found = Findings::default();
        report(&Ok(()), &Ok(vec![(service, nowhere)]), &mut found);
        let levels: Vec<Level> = found.0.iter().map(|(_, level, ..)| *level).collect();
        assert_eq!(levels, [Level::Ok, Level::Error]);
        assert!(found.0[1].2.contains("fd00::100/64"), "{found:?}");
    }
}
