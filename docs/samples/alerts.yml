# Alert rules for Prometheus: a place to begin. Every node's agent is one target of a job named xenon:
#
#   scrape_configs:
#     - job_name: xenon
#       scrape_interval: 5s
#       static_configs:
#         - targets: ["10.0.0.1:6060", "10.0.0.2:6060", "10.0.0.3:6060"]
#
# `cluster` is a label of xenon_node_info only; the rules below that speak of a whole cluster join it.

groups:
  - name: xenon-cluster
    rules:
      - alert: XenonNoPrimary
        expr: sum by (cluster) (xenon_mysql_writable * on (instance) group_left (cluster) xenon_node_info{cluster!=""}) == 0
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no writable server"
          description: "xenoncli status on any node says what each waits for."

      - alert: XenonTwoWritable
        expr: sum by (cluster) (xenon_mysql_writable * on (instance) group_left (cluster) xenon_node_info{cluster!=""}) > 1
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} writable servers"
          description: "Someone opened a replica (xenon_mysql_writable says which). Scrapes are not taken at one moment, so a switchover shows as this for an instant: hence the ten seconds."

      - alert: XenonNoLeader
        expr: xenon_has_leader == 0 and on (instance) xenon_config_version > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} hears no leader"

      - alert: XenonNoFailover
        expr: xenon_cluster_failover_blocked == 1 and xenon_is_leader == 1 unless (xenon_cluster_ok == 1 or xenon_paused == 1)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No replica could take over from {{ $labels.instance }}"
          description: "Writes stop if the primary fails now. xenoncli status says why, and what to run."

      - alert: XenonRepairBlocked
        expr: xenon_cluster_findings{code="rebuild-blocked"} > 0 and on (instance) xenon_is_leader == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The rebuild of {{ $labels.member }} is blocked; xenoncli status shows the cause"

      - alert: XenonSiteBehind
        expr: xenon_cluster_findings{code=~"site-behind|site-lost"} > 0 and on (instance) xenon_is_leader == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A standby site of {{ $labels.instance }} is behind, unreachable or lost"
          description: "The loss of the active site would cost commits. xenon_site_lag_seconds says how many seconds of them."

      - alert: XenonDegraded
        expr: xenon_degraded == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Commits on {{ $labels.instance }} wait for no replica"
          description: "The primary goes on alone: what is committed now is on one server only. Bring the other node back."

      - alert: XenonPaused
        expr: xenon_paused == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Elections have been held off for an hour"
          description: "Nobody is elected whatever happens. End it: xenoncli cluster resume"

      - alert: XenonPrimaryChanged
        expr: increase(xenon_promotions_total[5m]) > 0
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.instance }} became the primary"

      - alert: XenonPrimaryGoesToAndFro
        expr: sum by (job) (increase(xenon_promotions_total[30m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "More than three promotions within half an hour"

  - name: xenon-node
    rules:
      - alert: XenonAgentDown
        expr: up{job="xenon"} == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The agent of {{ $labels.instance }} does not answer"
          description: "Its mysqld may serve on, and nobody looks after it."

      - alert: XenonMysqldDown
        expr: xenon_mysqld_answers == 0 unless xenon_maintenance == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "mysqld of {{ $labels.instance }} does not answer"

      - alert: XenonMysqldRestartsAgainAndAgain
        expr: increase(xenon_mysqld_starts_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "mysqld of {{ $labels.instance }} was started {{ $value | humanize }} times in a quarter of an hour"

      - alert: XenonReplicationStopped
        expr: (xenon_replication_receiver_running == 0 or xenon_replication_applier_running == 0) unless xenon_maintenance == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Replication on {{ $labels.instance }} does not run"

      - alert: XenonReplicationLags
        expr: xenon_replication_lag_seconds > 10 unless xenon_maintenance == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: "A failover to it takes as long as applying what it has received."

      - alert: XenonFailoverWouldBeSlow
        expr: xenon_expected_failover_seconds > 5 * xenon_flow_control_target_seconds
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A failover from {{ $labels.instance }} would take {{ $value | humanizeDuration }}"
          description: "Flow control is off or cannot reduce the backlog. xenoncli status names the replica."

      - alert: XenonCommitsThrottled
        expr: avg_over_time(xenon_flow_control_delay_seconds[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Flow control keeps delaying commits on {{ $labels.instance }}"
          description: "The replicas limit the write rate. Give them more applier threads or faster disks, or slow batch jobs down."

      - alert: XenonErrantTransactions
        expr: xenon_gtid_errant_transactions > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} transactions that the leader does not have"
          description: "xenoncli cluster gtid names them; docs/repair/node.md says what to do."

      - alert: XenonTroubles
        expr: xenon_troubles > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has something to say: xenoncli status"

      - alert: XenonWrongLogins
        expr: increase(xenon_http_wrong_logins_total[5m]) > 10
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} wrong logins over HTTP at {{ $labels.instance }} within five minutes"
          description: "A program with an old password, or somebody who guesses: xenoncli cluster log --grep 'wrong login' says from where."

      - alert: XenonRebuildFailed
        expr: increase(xenon_jobs_total{outcome="failed"}[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A {{ $labels.kind }} of {{ $labels.instance }} failed"

      - alert: XenonBinlogsHeld
        expr: xenon_binlog_held_members > 0
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps binary logs for members that do not take them"

      - alert: XenonMemberSilent
        expr: xenon_member_heard_age_seconds > 30 and on (instance) xenon_is_leader == 1
        labels:
          severity: warning
        annotations:
          summary: "The leader has not heard {{ $labels.member }} for {{ $value | humanizeDuration }}"

      - alert: XenonArchiveBehind
        expr: xenon_archive_lag_seconds > 120
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The commits of the last {{ $value | humanizeDuration }} on {{ $labels.instance }} are not archived"

      - alert: XenonNotRestorable
        expr: xenon_restorable == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has no backup since the archive's start or its last gap"

      - alert: XenonBackupOverdue
        expr: time() - xenon_backup_due_timestamp_seconds > 6 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The scheduled backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} overdue"

      - alert: XenonDrillFailed
        expr: xenon_drill_last_ok == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The last restore drill of {{ $labels.instance }} failed: xenoncli status"
