-- For ProxySQL's admin interface: it finds the primary, since the agents keep every other server read_only. NOT TESTED.
-- Do not check super_read_only: MariaDB lacks it, and on MySQL it goes off before the new primary takes writes.
-- Put your addresses in. Its monitor account needs REPLICATION CLIENT.

INSERT INTO mysql_replication_hostgroups (writer_hostgroup, reader_hostgroup, check_type) VALUES (10, 20, 'read_only');

-- ProxySQL 2.7.3 and older ask for the lag in words that MySQL 8.4 does not know, and take its replicas out: leave max_replication_lag away there.
INSERT INTO mysql_servers (hostgroup_id, hostname, port, max_replication_lag) VALUES
    (20, '192.168.0.11', 3306, 10), (20, '192.168.0.12', 3306, 10), (20, '192.168.0.13', 3306, 10);

-- A server that hangs is taken out after mysql-monitor_read_only_max_timeout_count missed checks.
SET mysql-monitor_read_only_interval = 500;
SET mysql-monitor_read_only_timeout = 400;
SET mysql-monitor_writer_is_also_reader = 'false';

LOAD MYSQL SERVERS TO RUNTIME; SAVE MYSQL SERVERS TO DISK;
LOAD MYSQL VARIABLES TO RUNTIME; SAVE MYSQL VARIABLES TO DISK;
