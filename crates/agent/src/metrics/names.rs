//! Defines every metric. `docs/reference/metrics.md` is generated from this list, and a test compares real output with
//! it.

use super::page::{Family, Kind};

macro_rules! families {
    ($( $id:ident: $kind:ident $name:literal [$($label:literal),*] $help:literal; )*) => {
        $(
            pub(crate) static $id: Family =
                Family { name: $name, kind: Kind::$kind, labels: &[$($label),*], help: $help };
        )*
        /// All metrics, in output order.
        #[cfg(test)]
        pub(crate) static ALL: &[&Family] = &[$(&$id),*];
    };
}

families! {
    BUILD: Gauge "xenon_build_info" ["version"] "Always 1; the agent's version.";
    NODE: Gauge "xenon_node_info" ["node", "cluster"] "Always 1; the node's endpoint and its cluster's UUID, which is empty outside a cluster.";
    NAME: Gauge "xenon_name_info" ["name", "cluster_name"] "Always 1; the short names of the node and of its cluster (server.name, server.cluster-name), to join with other metrics on instance. Absent without both.";
    SITE: Gauge "xenon_site_info" ["site"] "Always 1; this node's site (server.site). Absent without one.";
    UPTIME: Gauge "xenon_uptime_seconds" [] "Time since the agent started.";

    CLUSTER_OK: Gauge "xenon_cluster_ok" [] "1 if xenoncli status --check on this node would exit with 0.";
    CLUSTER_STATE: Gauge "xenon_cluster_state" ["state"] "1 for the headline state of xenoncli status on this node, 0 for the others: healthy, no_failover, node_down and so on.";
    FAILOVER_BLOCKED: Gauge "xenon_cluster_failover_blocked" [] "1 if no replica would take over from the primary now, or if there is no primary. 0 for a deliberate single node.";
    FINDINGS: Gauge "xenon_cluster_findings" ["code", "member"] "Findings and notes of xenoncli status, by code and member (empty for the whole cluster). Absent without any.";

    SITE_ACTIVE: Gauge "xenon_site_active" ["site"] "1 for the active site, 0 for the others. Absent in a cluster without sites.";
    SITE_ANSWERING: Gauge "xenon_site_answering_nodes" ["site"] "Members of the site that answer this node.";
    SITE_LAG: Gauge "xenon_site_lag_seconds" ["site"] "The age up to which a standby site is known to have all commits: what the loss of the active site could cost. Absent while that is not known.";

    STATE: Gauge "xenon_state" ["state"] "1 for the node's state, 0 for the others: leader, candidate, follower, learner, idle, invalid, stopped.";
    STATE_AGE: Gauge "xenon_state_age_seconds" [] "Time since the node's last state change.";
    IS_LEADER: Gauge "xenon_is_leader" [] "1 while this node leads.";
    HAS_LEADER: Gauge "xenon_has_leader" [] "1 while this node leads or hears a leader.";
    LEADER: Gauge "xenon_leader_info" ["leader"] "Always 1; the current leader, as this node sees it. Absent without one.";
    LEASE: Gauge "xenon_lease_remaining_seconds" [] "On the leader: how long it may serve without hearing a majority again.";
    TERM: Gauge "xenon_term" [] "Raft term.";
    CONFIG: Gauge "xenon_config_version" [] "Version of the member list; 0 = member of no cluster.";
    MEMBER: Gauge "xenon_member_info" ["member", "standing"] "Always 1; a member and its standing: voter, joining, leaving or idle.";
    PRIORITY: Gauge "xenon_member_priority" ["member"] "Preference among equally recent nodes; a node with 0 leads only if no other has all acknowledged transactions.";
    HEARD: Gauge "xenon_member_heard_age_seconds" ["member"] "Time since the last message from this member. Followers hear only the leader. Absent before the first message.";
    SERVER_REPLICATES: Gauge "xenon_member_server_replicating" ["member"] "On the leader: 1 if the member's server still replicates. Present only while that server answers and its agent does not.";
    WITNESS: Gauge "xenon_witness" [] "1 if this node has no mysqld and only votes. A witness has no server metrics.";
    PAUSED: Gauge "xenon_paused" [] "1 while elections are paused by an operator.";
    MAINTENANCE: Gauge "xenon_maintenance" [] "1 while this node is in maintenance.";
    DEGRADED: Gauge "xenon_degraded" [] "On the leader: 1 while commits are not waiting for acknowledgements because no replica is available.";
    MAY_LEAD: Gauge "xenon_may_lead" [] "1 if this node might be elected now; its status says why not.";
    POSSIBLE_LOSS: Gauge "xenon_in_doubt" [] "1 while this node may lack transactions that it acknowledged, for example after a power loss.";
    WARNINGS: Gauge "xenon_troubles" [] "Warnings in this node's status.";
    ADDRESS: Gauge "xenon_address_here" [] "1 while the service address is on this node. With hooks, the value follows the results of the start and stop commands.";

    MYSQLD_UP: Gauge "xenon_mysqld_up" [] "1 while the process of mysqld runs.";
    MYSQLD_ANSWERS: Gauge "xenon_mysqld_answers" [] "1 while mysqld answers its probes and the last observation \
                                                     succeeded.";
    MYSQLD_MONITORED: Gauge "xenon_mysqld_monitored" [] "1 while the agent starts mysqld again when it has died.";
    MYSQLD_STARTS: Counter "xenon_mysqld_starts_total" [] "Times that the agent has started mysqld.";
    MYSQL: Gauge "xenon_mysql_info" ["version", "server_uuid"] "Always 1; the server's version and UUID.";
    WRITABLE: Gauge "xenon_mysql_writable" [] "1 while clients may write here.";
    READ_ONLY: Gauge "xenon_mysql_read_only" [] "The server's read_only.";
    SUPER_READ_ONLY: Gauge "xenon_mysql_super_read_only" [] "1 while super_read_only is in effect.";
    OFFLINE: Gauge "xenon_mysql_offline_mode" [] "The server's offline_mode.";

    EXECUTED: Gauge "xenon_gtid_executed_transactions" [] "Transactions in gtid_executed.";
    RECEIVED: Gauge "xenon_gtid_received_transactions" [] "Transactions executed, or received and not applied yet.";
    UNAPPLIED: Gauge "xenon_gtid_unapplied_transactions" [] "Transactions received and not applied yet.";
    ERRANT: Gauge "xenon_gtid_errant_transactions" [] "Transactions here that the leader does not have.";

    EXPECTED_FAILOVER: Gauge "xenon_expected_failover_seconds" [] "On the primary: the time that a failover would spend applying the backlog. Absent while no replica can take over.";
    FLOW_TARGET: Gauge "xenon_flow_control_target_seconds" [] "On the primary: the configured limit for the expected failover time.";
    FLOW_DELAY: Gauge "xenon_flow_control_delay_seconds" [] "On the primary: the longest delay that flow control adds to a commit on the server; 0 while it holds no commits.";
    FLOW_HELD: Gauge "xenon_flow_control_held_ratio" [] "On the primary: the share of time for which flow control holds all commits.";
    FLOW_PACED: Gauge "xenon_flow_control_paced" ["account", "client"] "On the primary: 1 for each account and client address whose writes any client port has paced in the last five seconds; at most 20.";

    RECEIVER: Gauge "xenon_replication_receiver_running" [] "On a replica: 1 while the receiver thread is connected.";
    APPLIER: Gauge "xenon_replication_applier_running" [] "On a replica: 1 while the applier thread runs.";
    LAG: Gauge "xenon_replication_lag_seconds" [] "Age of the oldest transaction received and not applied, by both hosts' clocks; 0 if there is none. Absent while receiver or applier does not run, and on a primary.";
    SOURCE: Gauge "xenon_replication_source_info" ["source"] "Always 1; the replication source.";

    SEMI_SOURCE: Gauge "xenon_semi_sync_source_on" [] "1 while commits here wait for acknowledgements.";
    SEMI_WAIT: Gauge "xenon_semi_sync_acknowledgements_wanted" [] "Acknowledgements that a commit needs while semi-sync is on.";
    SEMI_CLIENTS: Gauge "xenon_semi_sync_clients" [] "Replicas connected that acknowledge.";
    SEMI_SESSIONS: Gauge "xenon_semi_sync_waiting_sessions" [] "Sessions that wait for an acknowledgement now.";
    SEMI_REPLICA: Gauge "xenon_semi_sync_replica_on" [] "1 while this replica is set to acknowledge.";

    PRE_VOTES_ASKED: Counter "xenon_pre_votes_asked_total" [] "Times this node asked for pre-votes.";
    ELECTIONS_BEGUN: Counter "xenon_elections_begun_total" [] "Times this node was a candidate.";
    ELECTIONS_WON: Counter "xenon_elections_won_total" [] "Elections that this node won.";
    ELECTIONS_LOST: Counter "xenon_elections_lost_total" [] "Elections that this node lost.";
    RESUMED: Counter "xenon_leaderships_resumed_total" [] "Times this node resumed its leadership after a restart of the agent.";
    VOTES_GRANTED: Counter "xenon_votes_granted_total" [] "Votes of this node for others.";
    VOTES_REFUSED: Counter "xenon_votes_refused_total" ["reason"] "Votes and pre-votes that this node refused to others: old-term, old-config, leader-alive, already-voted, behind, not-voter, doubtful, unreadable.";
    VOTES_RECEIVED: Counter "xenon_votes_received_total" [] "Votes of others for this node.";
    REFUSALS: Counter "xenon_vote_refusals_received_total" ["reason"] "Votes and pre-votes that others refused to this node, by the same reasons.";
    PROMOTIONS: Counter "xenon_promotions_total" [] "Times the server here was opened as the primary.";
    DEMOTIONS: Counter "xenon_demotions_total" [] "Times this node stopped being the primary.";
    HANDOVERS_BEGUN: Counter "xenon_handovers_begun_total" [] "Planned handovers that this leader began.";
    HANDOVERS_DONE: Counter "xenon_handovers_done_total" [] "Planned handovers that ended this node's leadership.";
    PROMOTION_WAIT: Gauge "xenon_promotion_wait_seconds" [] "How long this leader has waited for its applier before it can accept writes. Absent at other times.";
    PROMOTION_APPLIED: Gauge "xenon_promotion_applied_transactions" [] "Transactions applied during that wait.";
    PROMOTION_REMAINING: Gauge "xenon_promotion_remaining_transactions" [] "Transactions left to apply before that wait ends.";
    PROMOTION_TABLE: Gauge "xenon_promotion_table_info" ["table"] "Always 1; up to five tables that the applier is working on during that wait.";
    LAST_PROMOTION: Gauge "xenon_last_promotion_timestamp_seconds" [] "Unix time of this node's last promotion. The last_promotion metrics survive agent restarts, and are absent before the first promotion.";
    LAST_CAUSE: Gauge "xenon_last_promotion_info" ["cause"] "Always 1; the cause of the last promotion: start, leader-lost, told (the old \
                                                             leader gave way), handover, mysqld, other.";
    LAST_TOTAL: Gauge "xenon_last_promotion_seconds" [] "Duration of the last promotion, from its first event on this node.";
    LAST_PHASE: Gauge "xenon_last_promotion_phase_seconds" ["phase"] "Duration of each phase of the last promotion.";
    RESCUED: Counter "xenon_rescued_transactions_total" [] "Transactions fetched from the binary logs of dead servers.";

    REWINDS: Counter "xenon_rewinds_total" ["outcome"] "Rewinds of a crashed primary here: done or failed.";
    JOBS: Counter "xenon_jobs_total" ["kind", "outcome"] "Rebuilds, backups and restores of this node that ended: done, failed or cancelled.";
    JOB_ACTIVE: Gauge "xenon_job_active" ["kind"] "1 while a rebuild, backup or restore runs on this node.";
    JOB_DONE: Gauge "xenon_job_copied_bytes" [] "Bytes that the running job has copied. Absent without a job.";
    JOB_TOTAL: Gauge "xenon_job_size_bytes" [] "Estimated total bytes of the running job. Absent without a job.";
    JOB_TRIES: Gauge "xenon_job_tries" [] "Attempts of the running job. Absent without a job.";

    GIVEN_DONE: Gauge "xenon_given_copied_bytes" ["member", "method"] "Bytes that this node has sent as a donor. Absent while it is not a donor.";
    GIVEN_TOTAL: Gauge "xenon_given_size_bytes" ["member", "method"] "Estimated total bytes to send as a donor. Absent while this node is not a donor.";

    BINLOG_BYTES: Gauge "xenon_binlog_bytes" [] "Size of the server's binary logs at the last round of purging.";
    BINLOG_FILES: Gauge "xenon_binlog_files" [] "Number of binary log files.";
    BINLOG_PURGED: Counter "xenon_binlog_purged_files_total" [] "Files that the agent has purged.";
    BINLOG_PURGE: Gauge "xenon_binlog_purge_on" [] "1 while the agent purges binary logs.";
    BINLOG_HELD: Gauge "xenon_binlog_held_members" [] "Members for which files are kept.";

    ARCHIVE_LAG: Gauge "xenon_archive_lag_seconds" [] "On the leader, with backup.to: age of the point up to which all commits are archived.";
    ARCHIVE_GAPS: Gauge "xenon_archive_gaps" [] "On the leader, with backup.to: gaps in the retained archive.";
    RESTORABLE: Gauge "xenon_restorable" [] "On the leader, with backup.to: 1 if a backup and the archive reach the end of the archive without a gap.";
    RESTORABLE_FROM: Gauge "xenon_restorable_from_timestamp_seconds" [] "On the leader, with backup.to: start of the newest restorable window.";
    RESTORABLE_UNTIL: Gauge "xenon_restorable_until_timestamp_seconds" [] "On the leader, with backup.to: end of the newest restorable window.";
    BACKUPS: Gauge "xenon_backups" [] "On the leader, with backup.to: usable backups in the store.";
    BACKUP_TIME: Gauge "xenon_backup_last_timestamp_seconds" [] "On the leader, with backup.to: time of the newest usable backup.";
    BACKUP_BYTES: Gauge "xenon_backup_last_bytes" [] "On the leader, with backup.to: size of that backup before compression.";
    BACKUP_DUE: Gauge "xenon_backup_due_timestamp_seconds" [] "On the leader, with backup.to: time at which the next backup is due.";
    DRILL_TIME: Gauge "xenon_drill_last_timestamp_seconds" [] "On the leader, with backup.to: end of the last scheduled restore drill.";
    DRILL_DURATION: Gauge "xenon_drill_last_duration_seconds" [] "On the leader, with backup.to: duration of that drill.";
    DRILL_OK: Gauge "xenon_drill_last_ok" [] "On the leader, with backup.to: 1 if that drill passed.";

    EVENTS: Counter "xenon_events_total" ["kind"] "Events by kind: election, step, mysqld, config, handover, operator, hook, job, trouble, agent.";
    WRONG_LOGINS: Counter "xenon_http_wrong_logins_total" [] "Failed HTTP logins. After ten in a minute, further attempts from that address are rejected uncounted for the rest of the minute.";

    CLIENTS: Gauge "xenon_client_sessions" [] "Clients connected to the client ports. The client metrics are absent without such a port.";
    CLIENTS_MOVED: Counter "xenon_client_sessions_moved_total" [] "Sessions moved to another server.";
    CLIENTS_CLOSED: Counter "xenon_client_sessions_closed_total" ["reason"] "Sessions that the port has closed because they could not move. The page on the client port lists the reasons.";
    CLIENTS_REPEATED: Counter "xenon_client_statements_repeated_total" [] "Statements sent again since a server had refused them.";
    CLIENTS_LOST: Counter "xenon_client_statements_lost_total" [] "Statements whose server was lost while they ran: the client lost its connection.";
    CLIENT_TRANSACTIONS: Counter "xenon_client_interrupted_transactions_total" ["outcome"] "Transactions whose server was lost, by outcome: answered (the port has confirmed the commit), replayed, given-up (error 1213), unknown (the connection was closed during the commit).";
    CLIENTS_RECORDED: Gauge "xenon_client_recorded_bytes" [] "Memory for the recordings of open transactions; at most 64 MiB.";

    CPU: Counter "process_cpu_seconds_total" [] "Processor time that the agent has used.";
    RESIDENT: Gauge "process_resident_memory_bytes" [] "Memory of the agent that is in use.";
    VIRTUAL: Gauge "process_virtual_memory_bytes" [] "Memory of the agent that is reserved.";
    FDS: Gauge "process_open_fds" [] "Files and sockets that the agent has open.";
    MAX_FDS: Gauge "process_max_fds" [] "How many it may have open.";
    THREADS: Gauge "process_threads" [] "Its threads.";
    START: Gauge "process_start_time_seconds" [] "When it started, seconds since 1970.";
}
