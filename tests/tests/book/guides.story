# The commands of the manual, in an order that works on one cluster of four hosts. Every command must succeed.
#
#   2$ COMMAND    runs on the second host (node2, 10.0.0.2, 192.168.0.12) once the cluster is healthy
#   2! COMMAND    runs there immediately
#     > TEXT      answers a prompt of the command above
#     = PAGE      compares its output with the next example of that command in docs/PAGE (see comparison.rs)

1! until mysqladmin --defaults-file=admin.cnf ping 2>/dev/null; do sleep 0.1; done

# ---- Form the cluster

# doctor fails if this machine's disk is nearly full.
1! xenoncli -c /etc/xenon/xenon.json doctor || true
1! xenoncli doctor --nodes 10.0.0.2:8801,10.0.0.3:8801 || true
1! xenoncli cluster add 10.0.0.2:8801,10.0.0.3:8801
  = install/install.md
1$ xenoncli switchover node1 --force --yes
1$ xenoncli cluster status

# ---- Inspect the cluster

1$ xenoncli status
  = monitor/status.md
1$ xenoncli explain node2
1$ xenoncli --on node3 mysql status
2$ mysql --defaults-file=admin.cnf -e 'SET GLOBAL sync_relay_log = 1'
2! xenoncli doctor || true
  = install/install.md
2! mysql --defaults-file=admin.cnf -e 'SET GLOBAL sync_relay_log = DEFAULT'
1$ xenoncli status --watch
# This machine's disk may have little room.
1$ xenoncli status --check || true
1$ xenoncli primary
1$ xenoncli cluster status --output json | jq .
1$ xenoncli cluster gtid
1$ xenoncli cluster mysql
1$ xenoncli cluster raft
1$ xenoncli cluster xenon
1$ xenoncli events --since 1h --kind trouble --kind operator
1$ xenoncli events --since 1h --kind trouble
1$ timeout --signal=INT 0.3 xenoncli events --follow || true
1$ xenoncli cluster log --start-datetime '2020-01-01 10:00:00' --stop-datetime '2020-01-01 11:00:00' --grep disk
1$ xenoncli explain 192.168.0.12:8801
1$ xenoncli raft status
1$ xenoncli raft nodes
1$ xenoncli mysql status
1$ xenoncli xenon ping
1$ xenoncli version --output json
1$ (xenoncli doctor --output json || true) | jq '.findings[] | select(.level == "error")'
1$ xenoncli perf quickstack
1$ xenoncli perf quickstack --tool proc --stop
1$ xenoncli top --interval 5 --once
1$ xenoncli man --dir man
1$ xenoncli completions bash > completions; xenoncli completions zsh > completions; xenoncli completions fish > completions
1$ xenoncli reference > reference
1$ curl -u root:PASSWORD http://192.168.0.11:6060/api/v1/members
1$ curl -u root:PASSWORD 'http://192.168.0.11:6060/api/v1/events?all=true&newest=true&since=1h&kind=trouble'
1$ curl -H "Authorization: Bearer $TOKEN" -H 'Content-Type: application/json' -d '{"target":"192.168.0.12:8801","dry_run":true}' http://192.168.0.11:6060/api/v1/switchover

# ---- Contexts

1$ xenoncli context export shop.context
1$ xenoncli context add shop --from shop.context
  = monitor/status.md
1$ xenoncli --context shop status
1$ jq -r .secret shop.context > shop.secret
1$ rm shop.context
1$ xenoncli context add play 10.0.0.1:8801 --secret-file shop.secret
1$ xenoncli context list --output json
1$ xenoncli context use shop
1$ xenoncli context current
1$ xenoncli context remove shop

# ---- Accounts and variables

2! echo a-password-of-our-own > app.pwd
2$ xenoncli mysql createuserwithgrants --user=app --host='10.0.0.%' --database=shop --privs=SELECT,INSERT,UPDATE,DELETE --ssl=YES --passwd-file app.pwd
  = clients/connect.md
2$ xenoncli mysql changepassword app '10.0.0.%'
  > another-password
  > another-password
2$ xenoncli mysql changepassword app '10.0.0.%' --passwd-stdin < app.pwd
2$ xenoncli mysql dropuser app '10.0.0.%'
2$ xenoncli mysql createuserwithgrants --user=app --host='10.0.0.%' --database=shop --table='*' --privs=SELECT --ssl=YES --passwd-file app.pwd
2$ xenoncli mysql dropuser app '10.0.0.%'
2$ xenoncli mysql createuser app '10.0.0.%' --passwd-file app.pwd --ssl YES
2$ xenoncli mysql createsuperuser dba localhost --passwd-stdin --ssl NO < app.pwd
2$ xenoncli mysql getuser
2$ xenoncli mysql sysvar 'SET GLOBAL max_connections = 500'
1$ xenoncli init --help
1$ xenoncli -c other.json init --address 192.168.0.11 --vip 192.168.0.100/24 --secret-file ../node2/app.pwd --mysqlpwd-file ../node2/app.pwd --replpwd-file ../node2/app.pwd

# ---- Switchover

1$ xenoncli switchover node1 --force --yes
1$ xenoncli switchover node2 --dry-run
  = operate/switchover.md
1$ xenoncli switchover node2 --yes
  = operate/switchover.md
1$ xenoncli switchover
1$ xenoncli switchover node1 --force --yes
1$ xenoncli switchover 192.168.0.12:8801 --at 'tomorrow 04:00' --wait 600
1$ xenoncli cluster status
1$ xenoncli switchover --cancel
1$ xenoncli switchover --dry-run
1$ xenoncli switchover 192.168.0.11:8801 --wait 60
1$ xenoncli switchover --at 'tomorrow 04:00'
  = operate/switchover.md
1$ xenoncli switchover --cancel
1$ xenoncli switchover 192.168.0.12:8801 --wait 60

# ---- Failover

2$ kill -9 "$(cat mysqld.pid)"
# The report records the old primary's return shortly afterwards.
1! until xenoncli --output json failover show | grep 'follows this node again'; do sleep 0.1; done
1$ xenoncli failover list
1$ xenoncli failover list --limit 5 --output json
1$ xenoncli failover show
  = monitor/status.md
1$ xenoncli failover show --verbose
1$ xenoncli failover show --mha
1$ xenoncli explain
1$ xenoncli switchover node1 --force --yes

# ---- Rolling operations

1$ xenoncli rolling restart --dry-run
1$ xenoncli rolling restart
  = operate/maintenance.md
1$ xenoncli rolling restart 192.168.0.13:8801
1$ xenoncli rolling upgrade --dry-run
1$ xenoncli rolling upgrade
1$ xenoncli rolling set max_connections=500 --dry-run
1$ xenoncli rolling set max_connections=500 innodb_io_capacity=2000
  = operate/maintenance.md
1$ xenoncli switchover node1 --force --yes

# ---- Pause, priorities, agent upgrade

1$ xenoncli cluster pause
1! xenoncli cluster resume
1$ xenoncli cluster pause --for 2h
  = operate/maintenance.md
1! xenoncli cluster resume
  = operate/maintenance.md
1$ xenoncli cluster set node1 --priority 10
  = operate/members.md
1$ xenoncli cluster set 10.0.0.3:8801 --priority 0
1$ xenoncli cluster set 192.168.0.13:8801 --priority 10
1$ xenoncli cluster set 10.0.0.3:8801 --priority default
1$ xenoncli cluster set 10.0.0.1:8801 --priority default
1$ kill -KILL "$(pidof xenon)"
1! xenon -c /etc/xenon/xenon.json
# Another node may have been elected meanwhile.
1$ xenoncli switchover node1 --force --yes

# ---- Maintenance of one node

2$ xenoncli maintenance --for 1h
  = operate/maintenance.md
2$ xenoncli mysql shutdown
  = operate/maintenance.md
2! until xenoncli mysql status | jq -e '.mysqld_running == false'; do sleep 0.1; done
2! xenoncli status
  = operate/maintenance.md
2! xenoncli mysql start
2$ xenoncli maintenance --end
  = operate/maintenance.md
2$ xenoncli maintenance node3 --for 2h
2! xenoncli maintenance node3 --end
2$ xenoncli maintenance --until 15:00
2! xenoncli maintenance --end
2$ xenoncli mysql shutdown
2! until xenoncli mysql status | jq -e '.mysqld_running == false'; do sleep 0.1; done
1! xenoncli status
  = monitor/status.md
1! xenoncli repair
  > yes
2$ old=$(cat mysqld.pid); xenoncli mysql restart; until [[ $(cat mysqld.pid || echo "$old") != "$old" ]]; do sleep 0.1; done
2$ xenoncli mysql stopmonitor
2! xenoncli mysql startmonitor
2$ xenoncli raft disable
2! xenoncli raft enable
2$ xenoncli raft disablechecksemisync
2$ xenoncli raft enablechecksemisync
2$ xenoncli raft disablepurgebinlog
  = operate/binary-logs.md
2$ xenoncli raft enablepurgebinlog
  = operate/binary-logs.md
2$ mysqlbinlog --defaults-file=admin.cnf --read-from-remote-server --raw --stop-never binlog.000001 & sleep 0.3; kill $!

# ---- Backup, restore and membership

3$ xenoncli backup --to=/backup/2026-11-28
  = backups/back-up.md
3$ cd /backup/2026-11-28 && sha256sum -c manifest.json.sha256
4! cp -a ../node3/backup .
4! xenoncli restore --from=/backup/2026-11-28 --yes
  = backups/restore.md
1$ xenoncli cluster add 10.0.0.4:8801
  = operate/members.md
1$ xenoncli cluster remove node3
  = operate/members.md
1$ xenoncli raft add 192.168.0.13:8801
1$ xenoncli raft remove 192.168.0.13:8801
1$ xenoncli cluster addidle 192.168.0.13:8801
1$ xenoncli cluster removeidle 192.168.0.13:8801
1$ xenoncli --output json cluster status | jq '.status[].detail.purge'

# ---- Errant transactions and rebuild

2$ xenoncli cluster set --rejoin ask
# The agent may close the server again between two of these statements.
4! until mysql --defaults-file=admin.cnf -e 'SET GLOBAL super_read_only = 0; CREATE TABLE app.by_hand (id INT); SET GLOBAL super_read_only = 1'; do sleep 0.1; done
4! until xenoncli cluster status 2>&1 | grep INVALID; do sleep 0.1; done
4! xenoncli status
  = repair/node.md
4! xenoncli rebuild --dry-run
  = repair/rebuild.md
4! xenoncli rebuild --dry-run --from=192.168.0.11:8801 || true
4! xenoncli rebuild --yes
  = repair/rebuild.md
# The warning about the writable replica stays for some minutes.
2! xenoncli cluster set --rejoin auto
4! cd meta/quarantine/*/ && mysqlbinlog --verbose --base64-output=decode-rows binlog.000001
4! cd meta/quarantine/*/ && mysqlbinlog --skip-gtids repeat.000001 | grep -Eav 'SET @@session[.](pseudo_thread_id|sql_require_primary_key)=' | mysql --host=PRIMARY …

# ---- Quorum loss

24! kill -9 "$(pidof xenon)" "$(cat mysqld.pid)"
1! until xenoncli repair --dry-run | grep 'What may be lost'; do sleep 0.5; done
1! xenoncli repair --dry-run
  = repair/no-primary.md
1! xenoncli repair --confirm node1
