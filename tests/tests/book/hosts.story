# Sets up three hosts from scratch by following docs/install/install.md. guides.story explains the format.

# ---- The hosts share one machine, so each keeps its own paths and address

123! grep -E '^(\[|datadir|socket|pid-file|log-error|bind-address|port|mysqlx|user|innodb)' my.cnf > own.cnf
123! rm -rf data meta xenon.json my.cnf && mkdir meta

# ---- 1. The server

123! (cat own.cnf; sed -n '/^```ini/,/^```$/{/^```$/q;/^```/d;p}' "$BOOK/install/install.md" | sed "s/^server_id .*/server_id = $HOST/; /^bind_address/d; /^report_host/d") > my.cnf
123! mysqld --defaults-file=/etc/my.cnf --initialize-insecure
123! (setsid mysqld --defaults-file=/etc/my.cnf </dev/null >/dev/null 2>&1 &); until mysqladmin --socket=mysqld.sock -uroot ping 2>/dev/null; do sleep 0.1; done
123! sed -n '/^```sql/,/^```$/{/^```sql/d;/^```$/q;p}' "$BOOK/install/install.md" | sed "s/BY '.*'/BY 'a-password-of-our-own'/" | mysql --socket=mysqld.sock -uroot
123! (echo '[client]'; echo 'password=a-password-of-our-own') > root.cnf; chmod 600 root.cnf; mysqladmin --defaults-file=root.cnf --socket=mysqld.sock -uroot shutdown; while [ -e mysqld.pid ]; do sleep 0.1; done

# ---- 2. The agent

1! xenoncli init --address 10.0.0.1
  > replication-password
  > replication-password
  > a-password-of-our-own
  > a-password-of-our-own
1! rm xenon.json
1! xenoncli init --address 10.0.0.1 --mysqluser xenon --socket /run/mysqld/mysqld.sock --defaults-file /etc/my.cnf
  > replication-password
  > replication-password
  > a-password-of-our-own
  > a-password-of-our-own
1! for host in ../node[23]; do (umask 077; sed -n 's/.*"secret": "\(.*\)"/\1/p' xenon.json > $host/cluster.secret); done
2! xenoncli init --address 10.0.0.2 --mysqluser xenon --socket /run/mysqld/mysqld.sock --defaults-file /etc/my.cnf --secret-file cluster.secret
  > replication-password
  > replication-password
  > a-password-of-our-own
  > a-password-of-our-own
3! xenoncli init --address 10.0.0.3 --mysqluser xenon --socket /run/mysqld/mysqld.sock --defaults-file /etc/my.cnf --secret-file cluster.secret
  > replication-password
  > replication-password
  > a-password-of-our-own
  > a-password-of-our-own
123! sed -i "s|/var/lib/xenon|$PWD/meta|; s|\"/usr\"|\"$MYSQL_BASEDIR\"|; s|127.0.0.1|$ADDRESS|" xenon.json
123! ((UID != 0)) || sed -i 's/"admin"/"user": "root", "admin"/' xenon.json
123! xenon -c /etc/xenon/xenon.json

# ---- 3. The cluster

# This machine's disk may be nearly full.
1! until xenoncli doctor --nodes 10.0.0.2:8801,10.0.0.3:8801 --output json | jq -e 'all(.findings[]; .level != "error" or .check == "disk-room")'; do sleep 0.1; done
1! xenoncli doctor --nodes 10.0.0.2:8801,10.0.0.3:8801 || true
1! xenoncli cluster add 10.0.0.2:8801,10.0.0.3:8801
1$ xenoncli cluster status

# ---- Faults from the quick start, and cancelled jobs

1$ xenoncli raft trytoleader
1$ kill -STOP "$(cat mysqld.pid)"
2! until xenoncli failover list | grep 'hangs'; do sleep 0.1; done
3$ rm -rf data
3! until xenoncli cluster status 2>&1 | grep 'deleted'; do sleep 0.1; done
2$ xenoncli mysql kill
2! until xenoncli events --since 10s | grep 'mysqld answers'; do sleep 0.1; done
2$ kill -TERM "$(pidof xenon)"; while xenoncli xenon ping; do sleep 0.1; done
2! xenon -c /etc/xenon/xenon.json
1$ xenoncli raft trytoleader
2$ xenoncli backup --to=/backup/2026-11-28 --throttle=100
2$ xenoncli backup --to=/backup/2026-11-29 --detach && xenoncli backup --cancel
2$ xenoncli rebuild --detach --yes && xenoncli rebuild --cancel
