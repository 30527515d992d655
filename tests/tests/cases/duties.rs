//! What the old primary did, the new one does.

use crate::Step::{Gives, Kill, Noted, Served, Sql, Status, Switchover};
use crate::{Case, On, cases};

const EVENTS: &str = "CREATE TABLE app.ticks (id INT AUTO_INCREMENT PRIMARY KEY); \
     CREATE DEFINER = 'nobody'@'localhost' EVENT app.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO app.ticks VALUES (); \
     ALTER DEFINER = CURRENT_USER EVENT app.tick ENABLE; \
     CREATE EVENT app.`off``ed` ON SCHEDULE EVERY 1 SECOND DISABLE DO INSERT INTO app.ticks VALUES (-1)";
const STATES: &str = "SELECT GROUP_CONCAT(CONCAT(EVENT_NAME, ' ', STATUS LIKE '%SIDE_DISABLED') ORDER BY EVENT_NAME) \
     FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'app'";
const TICKS: &str =
    "SELECT IF(COUNT(*) > 0, 'yes', 'no') FROM app.ticks WHERE id > (SELECT MAX(id) FROM app.former)";

cases! {
    events_after_a_failover: Case {
        setting: "Scheduled events (`CREATE EVENT`)",
        outcome: "The new primary runs those that were enabled on the old one; those that somebody had disabled stay so.",
        options: &["event-scheduler=ON"],
        steps: &[
            Sql(On::Primary, EVENTS),
            Noted(On::Replicas, "tick"),
            Kill(On::Primary),
            Served,
            Sql(On::Primary, "CREATE TABLE app.former (id INT); INSERT INTO app.former SELECT MAX(id) FROM app.ticks"),
            Gives(On::Primary, STATES, "off`ed 1,tick 0"),
            Gives(On::Primary, TICKS, "yes"),
            Gives(On::Replicas, "SELECT IF(STATUS = 'ENABLED', 'runs', 'rests') FROM information_schema.EVENTS WHERE EVENT_NAME = 'tick'", "rests"),
            // Tables are compared at the end.
            Sql(On::Primary, "DROP EVENT app.tick"),
        ],
    },
    events_and_channels_after_a_switchover: Case {
        setting: "Replication from another system by a channel of its own (`FOR CHANNEL 'legacy'`)",
        outcome: "A planned switchover's `--dry-run` names it, and so does the status of the new primary until it is set up there.",
        options: &["event-scheduler=ON"],
        steps: &[
            Sql(On::Primary, EVENTS),
            Sql(On::Primary, "SET GLOBAL event_scheduler = OFF"),
            Sql(On::Primary, "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_AUTO_POSITION = 1 \
                FOR CHANNEL 'legacy'"),
            Noted(On::Replicas, "legacy"),
            Switchover,
            Served,
            Status(On::Primary, "127.0.0.1:1 by the channel 'legacy'"),
            Gives(On::Primary, "SELECT CAST(@@event_scheduler AS CHAR)", "OFF"),
            Gives(On::Primary, STATES, "off`ed 1,tick 0"),
        ],
    },
}
