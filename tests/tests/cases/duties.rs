//! What the old primary did, the new one does.

use crate::Step::{Gives, Kill, NoStatus, Noted, Only, Served, Sql, Status, Switchover};
use crate::{On, cases};
use xenon_testkit::Flavor::MySql;

const EVENTS: &str = "CREATE TABLE app.ticks (id INT AUTO_INCREMENT PRIMARY KEY); \
     CREATE DEFINER = 'nobody'@'localhost' EVENT app.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO app.ticks VALUES (); \
     ALTER DEFINER = CURRENT_USER EVENT app.tick ENABLE; \
     CREATE EVENT app.`off``ed` ON SCHEDULE EVERY 1 SECOND DISABLE DO INSERT INTO app.ticks VALUES (-1)";
const STATES: &str = "SELECT GROUP_CONCAT(CONCAT(EVENT_NAME, ' ', STATUS LIKE '%SIDE_DISABLED') ORDER BY EVENT_NAME) \
     FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'app'";
const TICKS: &str = "SELECT IF(COUNT(*) > 0, 'yes', 'no') FROM app.ticks WHERE id > (SELECT COALESCE(MAX(id), 0) FROM app.former)";
const CHANNEL: &str = "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_AUTO_POSITION = 1 \
     FOR CHANNEL 'legacy'";
const APPLIES: &str = "SELECT CAST(SERVICE_STATE AS CHAR) FROM performance_schema.replication_applier_status WHERE CHANNEL_NAME = 'legacy'";

cases! {
    events_after_a_failover: Case {
        setting: "Scheduled events (`CREATE EVENT`)",
        outcome: "The new primary runs the events that were enabled on the old one. An event that was created or altered in the last seconds before a crash stays off, and the status names it.",
        options: &["event-scheduler=ON"],
        steps: &[
            Sql(On::Primary, EVENTS),
            Sql(On::Primary, "CREATE EVENT app.tock ON SCHEDULE EVERY 1 DAY DO DO 1; DO SLEEP(1)"),
            Noted(On::Replicas, "tock"),
            Sql(On::Primary, "ALTER EVENT app.tock DISABLE"),
            Kill(On::Primary),
            Served,
            Sql(On::Primary, "CREATE TABLE app.former (id INT); INSERT INTO app.former SELECT COALESCE(MAX(id), 0) FROM app.ticks"),
            Gives(On::Primary, TICKS, "yes"),
            Gives(On::Primary, STATES, "off`ed 1,tick 0,tock 1"),
            Gives(On::Replicas, "SELECT IF(STATUS = 'ENABLED', 'runs', 'rests') FROM information_schema.EVENTS WHERE EVENT_NAME = 'tick'", "rests"),
            // Tables are compared at the end.
            Sql(On::Primary, "DROP EVENT app.tick; DROP EVENT app.tock"),
        ],
    },
    events_and_channels_after_a_switchover: Case {
        setting: "Replication from another system through a separate channel (`FOR CHANNEL 'legacy'`)",
        outcome: "A planned switchover's `--dry-run` names it, and so does the status of the new primary until it is set up there.",
        options: &["event-scheduler=ON"],
        steps: &[
            Sql(On::Primary, EVENTS),
            Sql(On::Primary, "SET GLOBAL event_scheduler = OFF"),
            Sql(On::Primary, CHANNEL),
            Noted(On::Replicas, "legacy"),
            Switchover,
            Served,
            Status(On::Primary, "127.0.0.1:1 by the channel 'legacy'"),
            Gives(On::Primary, "SELECT CAST(@@event_scheduler AS CHAR)", "OFF"),
            Gives(On::Primary, STATES, "off`ed 1,tick 0"),
            Sql(On::Primary, CHANNEL),
            NoStatus(On::Primary, "by the channel 'legacy'"),
            Status(On::Primary, "no rows arrive from 127.0.0.1:1"),
            Sql(On::Primary, "RESET REPLICA ALL FOR CHANNEL 'legacy'"),
            NoStatus(On::Primary, "no rows arrive"),
        ],
    },
    a_channel_that_runs: Case {
        setting: "Such a channel while it applies",
        outcome: "Its applier is stopped before writes are closed for a switchover, and restarted if the switchover is aborted.",
        options: &[],
        steps: &[
            Only(MySql),
            Sql(On::Primary, CHANNEL),
            Sql(On::Primary, "START REPLICA SQL_THREAD FOR CHANNEL 'legacy'"),
            Gives(On::Primary, APPLIES, "ON"),
            Switchover,
            Served,
            Gives(On::Former, APPLIES, "OFF"),
        ],
    },
    an_event_disabled_a_moment_before: Case {
        setting: "`ALTER EVENT … DISABLE` just before a switchover",
        outcome: "The event stays disabled.",
        options: &["event-scheduler=OFF"],
        steps: &[
            Sql(On::Primary, EVENTS),
            Sql(On::Primary, "CREATE EVENT app.tock ON SCHEDULE EVERY 1 DAY DO DO 1"),
            Noted(On::Replicas, "tock"),
            Sql(On::Primary, "ALTER EVENT app.tick DISABLE"),
            Switchover,
            Served,
            Gives(On::Primary, STATES, "off`ed 1,tick 1,tock 0"),
        ],
    },
}
