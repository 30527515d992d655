-- For ProxySQL's admin interface: hostgroup 10 leads to the primary, and 20 to replicas. NOT TESTED.
-- Put your addresses in. The agents' client ports find the right server, so do not list these hostgroups in
-- mysql_replication_hostgroups.

INSERT INTO mysql_servers (hostgroup_id, hostname, port) VALUES
    (10, '192.168.0.11', 6446), (10, '192.168.0.12', 6446), (10, '192.168.0.13', 6446),
    (20, '192.168.0.11', 6447), (20, '192.168.0.12', 6447), (20, '192.168.0.13', 6447);

LOAD MYSQL SERVERS TO RUNTIME; SAVE MYSQL SERVERS TO DISK;
