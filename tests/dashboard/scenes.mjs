// Scenes for the stand-in: answers of a real three-node cluster, changed where a test wants it.

const CLUSTER = '6f4052f6-b2c7-4bcb-ad86-bce95ad4993b';
const UUIDS = [
  '97a445c7-eb0a-11f1-960d-02fc00000001',
  '97b3837f-eb0a-11f1-8cec-02fc00000001',
  '97bd47aa-eb0a-11f1-8c1b-02fc00000001',
  '97c2b0c1-eb0a-11f1-a001-02fc00000001',
  '97d1c0aa-eb0a-11f1-a002-02fc00000001',
];
export const ids = (count = 3) => Array.from({ length: count }, (_, at) => `10.0.0.${at + 1}:8801`);

/** What a healthy node says of itself. Node 0 leads. */
export function status(at, count = 3) {
  const leads = at === 0;
  const executed = `${CLUSTER}:1-4,${UUIDS[0]}:1-184203,${UUIDS[1]}:1-9120`;
  return {
    id: ids(count)[at],
    state: leads ? 'LEADER' : 'FOLLOWER',
    view_id: 4,
    epoch_id: 3,
    cluster: CLUSTER,
    leader: ids(count)[0],
    members: ids(count).map((id) => ({ id, standing: 'voter', priority: 1 })),
    mysqld: { running: true, pid: 2400 + at, monitor: true, last_error: '', starts: 1 },
    mysql: {
      alive: true,
      writable: leads,
      address: `10.0.0.${at + 1}:3306`,
      version: '9.7.4',
      server_uuid: UUIDS[at] ?? `97d1c0aa-eb0a-11f1-b000-02fc0000000${at}`,
      executed,
      purged: '',
      marker: 4,
      binlog_file: 'binlog.000012',
      binlog_position: 48_210_377,
      replication: leads
        ? null
        : {
            source: '10.0.0.1:3306',
            io_running: true,
            sql_running: true,
            retrieved: `${CLUSTER}:4,${UUIDS[0]}:180000-184203`,
            source_log_file: 'binlog.000012',
            read_source_log_pos: 48_210_377,
            seconds_behind: 0,
            last_error: '',
          },
      semi_sync_source: leads ? [true, Math.floor(count / 2), count - 1] : [false, 1, 0],
      semi_sync_replica: !leads,
      last_error: '',
    },
    backup: { state: 'NONE', last_error: '' },
    rejoin: 'auto',
    counters: {
      idle_count: 0,
      leader_promotes: leads ? 1 : 0,
      leader_degrades: 0,
      leader_gets_heartbeats: 0,
      leader_gets_votes: 0,
      candidate_promotes: leads ? 1 : 0,
      candidate_degrades: 0,
    },
    unfit: null,
    errant: '',
    doing: [],
    troubles: [],
    purge: {
      on: true,
      files: 12,
      bytes: 12_884_901_888,
      oldest: 'binlog.000001',
      gtid_purged: '',
      purged_files: 3,
      waits: null,
      keeps_younger_s: null,
      held_by: [],
    },
    last_promotion: leads
      ? {
          term: 4,
          cause: 'the primary’s mysqld has died',
          phases: [
            ['frozen', 3.1],
            ['elected', 21.4],
            ['semi-sync-source-on', 24.3],
            ['write-marker', 38.2],
            ['open', 41.9],
          ],
        }
      : null,
    config_path: '/etc/xenon/xenon.json',
    version: '0.1.0',
    pid: 900 + at,
    uptime_s: 90_210 + at,
    state_uptime_s: leads ? 6_120 : 6_119,
  };
}

/** Gives a node its warnings, each a code and a message. */
export function warn(one, ...warnings) {
  one.troubles = warnings.map(([, message]) => message);
  const severity = (code) => (code === 'disk-pressure' ? 'warning' : 'critical');
  one.findings = warnings.map(([code, message]) => ({ code, severity: severity(code), message }));
}

export const PAUSE = ['paused', 'the cluster is paused: nobody is elected, whatever happens (end it: xenoncli cluster resume)'];

export function healthy(count = 3) {
  const nodes = ids(count).map((id, at) => ({ id, error: null, status: status(at, count) }));
  return {
    cluster: { nodes, outage: null },
    history: { nodes: nodes.map(({ id }, at) => history(id, at === 0)), unanswered: [] },
    events: events(),
    agentStarted: 1_790_000_000_000,
    reports: reports(),
    explain: explain(count),
    plan: plan(),
    dryRuns: {
      '/api/v1/rolling/restart': rollingPlan(),
      '/api/v1/rolling/set': { ...rollingPlan(), consequence: null, steps: ['max_connections is persisted on every node'] },
    },
  };
}

function rollingPlan() {
  const waits = 'restarts as a replica; the next step waits until it has caught up';
  return {
    ok: true,
    steps: [
      `10.0.0.2:8801 ${waits}`,
      `10.0.0.3:8801 ${waits}`,
      'a replica becomes the primary in place of 10.0.0.1:8801, whose clients have to connect again',
      `10.0.0.1:8801 ${waits}`,
    ],
    consequence:
      'mysqld restarts on 10.0.0.2:8801, then 10.0.0.3:8801, then 10.0.0.1:8801; before its turn a replica takes over from 10.0.0.1:8801. Clients there have to connect again',
    hindrances: [],
    notes: [],
  };
}

/** Nodes that have names: db1, db2, db3. */
export function named(scene = healthy(), prefix = 'db') {
  for (const { status: one } of scene.cluster.nodes.filter((node) => node.status)) {
    one.cluster_name = 'shop';
    for (const [at, member] of one.members.entries()) member.name = `${prefix}${at + 1}`;
  }
  return scene;
}

/** An agent restarts all servers in turn. */
export function rolling() {
  const scene = named();
  const second = scene.cluster.nodes[1].status;
  scene.cluster.rolling = {
    what: 'rolling restart',
    by: 'ann (http 10.0.0.9)',
    began_unix_ms: Date.now() - 9_000,
    said: ['10.0.0.2:8801: mysqld restarts'],
    ended: null,
  };
  second.maintenance = [{ node: second.id, until_unix_ms: Date.now() + 590_000, until: '2026-11-29 15:00:00 +01:00', by: 'ann' }];
  return scene;
}

/** Of three nodes only the last one is left. */
export function majorityLost() {
  const scene = named();
  const [first, second, third] = scene.cluster.nodes;
  for (const node of [first, second]) Object.assign(node, { error: 'no answer within 1 s', status: null });
  Object.assign(third.status, { leader: null, unfit: null });
  third.status.mysql.replication.io_running = false;
  const at = third.id;
  scene.cluster.nodes = [third, first, second];
  scene.dryRuns['/api/v1/force-majority'] = {
    keep: at,
    lost: [first.id, second.id],
    nodes: [
      { node: first.id, is_lost: true, text: 'heard 2 min ago; it was the primary' },
      { node: second.id, is_lost: true, text: 'heard 2 min ago' },
      { node: at, is_lost: false, text: 'has 193,323 transactions' },
    ],
    losses: ['what the primary had acknowledged after 10:00:12, if the other replica has acknowledged it'],
  };
  return scene;
}

/** Three hours of a node's server, with a wave, some noise and a peak. */
function history(id, leads) {
  const samples = Array.from({ length: 360 }, (_, at) => at);
  const wave = (at) => 1 + Math.sin(at / 45) / 4 + Math.sin(at / 7) / 12 + ((at * 7919) % 17) / 50;
  return {
    id,
    every_s: 30,
    until_unix_ms: Date.now(),
    commits_per_s: samples.map((at) => Math.round(420 * wave(at))),
    connections: samples.map((at) => Math.round((leads ? 64 : 9) * wave(at))),
    lag_ms: samples.map((at) => (leads ? null : at > 200 && at < 206 ? 4_000 + at : ((at * 31) % 7) * 9)),
  };
}

/** The primary's mysqld has died, and nobody has taken over yet. */
export function outage(forMs = 7_400) {
  const scene = healthy();
  const [first, ...others] = scene.cluster.nodes;
  const told = { since_unix_ms: Date.now() - forMs, for_ms: forMs, at_least: false, old_primary: first.id };
  scene.cluster.outage = told;
  const { status: dead } = first;
  Object.assign(dead, { state: 'FOLLOWER', leader: null, unfit: 'its mysqld does not answer', outage: told });
  dead.mysqld = { ...dead.mysqld, running: false, pid: null, last_error: 'killed by signal 9' };
  const unknown = { version: '', executed: '', last_error: 'mysqld does not run' };
  Object.assign(dead.mysql, { alive: false, writable: false, ...unknown });
  for (const { status: one } of others) {
    Object.assign(one, { leader: null, outage: told });
    one.mysql.replication.io_running = false;
  }
  const [samples] = scene.history.nodes;
  for (const values of [samples.commits_per_s, samples.connections]) values.fill(null, 359);
  scene.events.push({
    seq: scene.events.length + 1,
    unix_ms: Date.now() - forMs,
    node: first.id,
    kind: 'mysqld',
    text: 'mysqld (process 2400) has died or is ending',
  });
  return scene;
}

/** Another node has taken over ten minutes ago, at the second try; the old primary follows. */
export function recovered() {
  const scene = healthy();
  const [first, second, third] = scene.cluster.nodes.map((node) => node.status);
  const replication = { ...second.mysql.replication, source: '10.0.0.2:3306' };
  Object.assign(first, { state: 'FOLLOWER', state_uptime_s: 590 });
  Object.assign(first.mysql, { writable: false, replication, semi_sync_source: [false, 1, 0], semi_sync_replica: true });
  Object.assign(second, { state: 'LEADER', state_uptime_s: 600 });
  Object.assign(second.mysql, { writable: true, replication: null, semi_sync_source: [true, 1, 2] });
  third.mysql.replication = replication;
  for (const status of [first, second, third]) Object.assign(status, { leader: second.id, view_id: 6 });
  const began = Date.now() - 611_000;
  const [failover] = scene.reports;
  scene.events = events(began + 10_900, 6, ['10.0.0.1', '10.0.0.2', '10.0.0.3']);
  // The old primary's lines have a gap, and the new one was a replica until then.
  const [one, two] = scene.history.nodes;
  for (const values of [one.commits_per_s, one.connections]) values.fill(null, 339, 341);
  one.lag_ms.fill(0, 341);
  two.lag_ms.fill(null, 340);
  two.connections.fill(61, 341);
  const head = { old_primary: first.id, last_good_unix_ms: began - 300 };
  scene.reports.unshift(
    {
      ...failover,
      ...head,
      id: '6-10-0-0-2-8801',
      node: second.id,
      term: 6,
      began_unix_ms: began + 10_900,
      took_ms: 412.7,
      cause: `leader ${third.id} of term 5 is not heard any more`,
      outage_cause: `${first.id} cannot serve any more: mysqld has died`,
      outage_at_most_ms: 11_612.7,
      todo: [],
    },
    {
      ...failover,
      ...head,
      id: '5-10-0-0-3-8801',
      node: third.id,
      outcome: 'given_up',
      term: 5,
      began_unix_ms: began,
      took_ms: 10_900,
      cause: `${first.id} cannot serve any more: mysqld has died`,
      outage_at_most_ms: null,
      part_of: '6-10-0-0-2-8801',
    },
  );
  return scene;
}

/** A node gets another one's data. */
export function rebuilding() {
  const scene = healthy();
  const { status: one } = scene.cluster.nodes[2];
  const repair = 'rebuilding itself from 10.0.0.2:8801: copy, 3932 of 9419 MiB, about 47 s left';
  Object.assign(one, { state: 'LEARNER', repair, unfit: 'its mysqld does not answer' });
  one.mysqld = { ...one.mysqld, running: false, pid: null };
  Object.assign(one.mysql, { alive: false, replication: null, executed: '', last_error: 'mysqld does not run' });
  one.job = {
    kind: 'rebuild',
    state: 'running',
    phase: 'copy',
    by: 'policy',
    donor: '10.0.0.2:8801',
    bytes_done: 4_123_456_789,
    bytes_total: 9_876_543_210,
    percent: 41,
    bytes_per_s: 123_000_000,
    eta_s: 47,
    tries: 1,
    last_error: '',
    started_unix_ms: Date.now() - 33_000,
    again_in_s: null,
    lines: [],
    lines_before: 0,
  };
  const samples = scene.history.nodes[2];
  for (const values of [samples.commits_per_s, samples.connections, samples.lag_ms]) values.fill(null, 340);
  return scene;
}

/** Nobody is elected, whatever happens. */
export function paused() {
  const scene = healthy();
  for (const { status: one } of scene.cluster.nodes) {
    warn(one, PAUSE);
    Object.assign(one, { unfit: 'the cluster is paused (end it: xenoncli cluster resume)', unfit_code: 'paused' });
  }
  return scene;
}

/** Five nodes, everything in trouble that can be. */
export function troubled() {
  const scene = healthy(5);
  const [first, second, third, fourth, fifth] = scene.cluster.nodes;
  warn(
    first.status,
    ['degraded', 'DEGRADED: 10.0.0.5:8801 does not answer; commits wait for no replica'],
    ['disk-pressure', 'the disk of /var/lib/mysql is 97 % full; free some room, or writes will stop: xenoncli raft enablepurgebinlog'],
  );
  second.status.mysql.replication.seconds_behind = 42;
  second.status.mysql.executed = second.status.mysql.executed.replace('1-184203', '1-181000');
  third.status.state = 'INVALID';
  third.status.errant = `${UUIDS[2]}:1-3`;
  third.status.mysql.executed += `,${UUIDS[2]}:1-3`;
  third.status.unfit = 'it has 3 errant transactions';
  warn(third.status, [
    'other',
    `this node has transactions that the leader does not have: ${UUIDS[2]}:1-3; look at them with mysqlbinlog, then: xenoncli rebuild`,
  ]);
  Object.assign(third.status.mysql.replication, {
    io_running: false,
    sql_running: false,
    last_error: 'stopped by the agent',
  });
  fourth.status.state = 'LEARNER';
  fourth.status.job = {
    kind: 'rebuild',
    state: 'running',
    phase: 'copying',
    by: 'policy',
    donor: '10.0.0.2:8801',
    bytes_done: 4_123_456_789,
    bytes_total: 9_876_543_210,
    percent: 41,
    bytes_per_s: 123_000_000,
    eta_s: 47,
    tries: 1,
    last_error: '',
    started_unix_ms: Date.now() - 33_000,
    again_in_s: null,
    lines: ['10.0.0.2:8801 has the data and is free', 'there is room for it'],
    lines_before: 0,
  };
  for (const node of [first, second, third, fourth]) node.status.members[3].standing = 'joining';
  Object.assign(fourth.status.mysql, { alive: false, replication: null, last_error: 'mysqld is down for the copy' });
  fourth.status.mysqld.running = false;
  Object.assign(fifth, { error: 'no answer within 1 s', status: null });
  return scene;
}

export function witness() {
  const scene = healthy(3);
  const last = scene.cluster.nodes[2].status;
  Object.assign(last, { unfit: 'it is a witness: it votes and has no data', unfit_code: 'never-leads' });
  last.mysql = {
    alive: false,
    writable: false,
    address: '10.0.0.3:3306',
    version: '',
    server_uuid: null,
    executed: '',
    purged: '',
    marker: 0,
    binlog_file: '',
    binlog_position: 0,
    replication: null,
    semi_sync_source: null,
    semi_sync_replica: null,
    last_error: '',
  };
  last.mysqld = { running: false, pid: null, monitor: false, last_error: '', starts: 0 };
  const samples = scene.history.nodes[2];
  for (const values of [samples.commits_per_s, samples.connections, samples.lag_ms]) values.fill(null);
  for (const { status: one } of scene.cluster.nodes) Object.assign(one.members[2], { priority: 0, witness: true });
  return scene;
}

/** Three voters in the site east, and two nodes that stand by in the site west. */
export function sites() {
  const scene = named(healthy(5));
  for (const [at, { status: one }] of scene.cluster.nodes.entries()) {
    one.sites = { active: 'east', lag_ms: at === 0 ? { west: 2_000 } : {} };
    one.site = at < 3 ? 'east' : 'west';
    if (at >= 3) one.state = 'IDLE';
    for (const [place, member] of one.members.entries())
      Object.assign(member, place < 3 ? { site: 'east' } : { site: 'west', standing: 'idle', standby: true });
  }
  scene.cluster.nodes[0].status.mysql.semi_sync_source = [true, 1, 2];
  return scene;
}

/** An operator has taken a node out, and has shut its server down. */
export function takeOut(scene, at) {
  const { id, status: out } = scene.cluster.nodes[at];
  const maintenance = [{ node: id, until_unix_ms: Date.UTC(2099, 0, 1), until: '2099-01-01 00:00:00 +00:00', by: 'ann@db1' }];
  for (const { status: one } of scene.cluster.nodes) one.maintenance = maintenance;
  out.mysqld.running = false;
  out.mysql.alive = false;
  return scene;
}

/** Another node becomes the primary, in the next term. */
export function promote(scene, at) {
  const { id, status: next } = scene.cluster.nodes[at];
  const replication = { ...next.mysql.replication, source: next.mysql.address };
  for (const { status: one } of scene.cluster.nodes) {
    const leads = one === next;
    Object.assign(one, { state: leads ? 'LEADER' : 'FOLLOWER', leader: id, view_id: one.view_id + 1 });
    Object.assign(one.mysql, { writable: leads, replication: leads ? null : replication });
  }
}

/** Everything that is a text says this. */
export function hostile(text) {
  const scene = healthy(3);
  for (const { status: one } of scene.cluster.nodes) {
    one.troubles = [text];
    one.doing = [text];
    one.doubt = text;
    one.version = text;
    one.config_path = text;
    one.mysql.version = text;
    one.mysql.binlog_file = text;
    one.mysql.last_error = text;
    one.mysqld.last_error = text;
    one.state = text;
  }
  const [, second] = scene.cluster.nodes;
  second.status.mysql.replication.source = text;
  second.status.mysql.replication.last_error = text;
  second.status.mysql.executed = text;
  scene.cluster.nodes[2] = { id: text, error: text, status: null };
  scene.events.push({ seq: 900, unix_ms: Date.now(), node: text, kind: text, text });
  scene.reports.unshift({
    ...scene.reports[0],
    id: 'hostile',
    cause: text,
    by: text,
    node: text,
    old_primary: text,
    evidence: [text],
    todo: [text],
    rescue_failed: text,
    rescued: text,
    votes: [{ node: text, term: 1, granted: false, why: text, received: text }],
    phases: [{ name: text, at_ms: 1, took_ms: 1 }],
  });
  const finding = { state: text, level: 'warn', severity: 'warning', code: text, nodes: [ids()[0], text], text };
  const health = { ok: false, state: text, level: 'warn', text, findings: [finding] };
  const texts = { site: text, role: text, server: text, lag: text, position: text, errant: text, semi_sync: text };
  const rows = scene.cluster.nodes.map(({ id }) => ({ node: id, role_code: 'replica', level: 'warn', ...texts }));
  scene.diagnosis = { health, rows };
  scene.explain.nodes[0].why = [text];
  scene.plan = { target: text, steps: [text], hindrances: [text] };
  return scene;
}

function explain(count) {
  return {
    by: ids(count)[0],
    next: '10.0.0.2:8801 would be elected: it has everything, and the least left to apply',
    cluster: [`${count} voters, ${Math.floor(count / 2) + 1} are a majority`],
    nodes: ids(count).map((node, at) => ({
      node,
      leads: at === 0,
      may_lead: true,
      heard_ms_ago: at === 0 ? null : 120,
      why:
        at === 0
          ? ['elected in term 4 with 2 of 3 votes', 'its marker is acknowledged']
          : ['it has everything that the leader has', 'it would stand if it heard no leader for 1,000 ms'],
    })),
  };
}

function plan() {
  return {
    target: '10.0.0.2:8801',
    steps: [
      '10.0.0.3:8801 is pointed at 10.0.0.2:8801 beforehand',
      '10.0.0.1:8801 takes no more writes, within 1 s, or it is given up',
      '10.0.0.2:8801 applies exactly what 10.0.0.1:8801 has',
      '10.0.0.2:8801 is elected and opens',
      '10.0.0.1:8801 follows 10.0.0.2:8801',
    ],
    hindrances: [],
  };
}

/** A failover from one node to another, told by both, as agents tell it. */
function events(began = Date.now() - 6_120_000, term = 4, [old, next, third] = ['10.0.0.2', '10.0.0.1', '10.0.0.3']) {
  const all = [
    [old, 'mysqld', 'mysqld (process 2401) has died or is ending', 0],
    [old, 'handover', `mysqld has died: ${next}:8801 is told to campaign`, 0.2],
    [next, 'election', `campaign in term ${term}: requested by ${old}:8801`, 3.1],
    [next, 'election', `vote received from ${third}:8801 in term ${term}: 2 of 2 needed`, 19.8],
    [next, 'election', `this node leads in term ${term}`, 21.4],
    [next, 'step', 'semi-sync source on, 1 acknowledgement(s), no timeout: before any write [1.3 ms]', 24.3],
    [next, 'step', `write the marker of term ${term} (written): a majority follows this term [9.7 ms]`, 38.2],
    [next, 'step', 'open for writes (read_only=0): the marker is acknowledged [1.7 ms]', 41.9],
    [next, 'election', `this node is the primary instead of ${old}:8801 (failover, 54 ms): mysqld has died`, 54.2],
    [old, 'mysqld', 'starting mysqld, read-only', 900],
    [old, 'mysqld', 'mysqld answers', 2_600],
    [old, 'step', `replicate from ${next}:3306: it is the primary [95.0 ms]`, 2_700],
  ];
  return all.map(([node, kind, text, since], at) => ({
    seq: at + 1,
    unix_ms: began + Math.round(since),
    node: `${node}:8801`,
    kind,
    text,
    ...(since < 100 ? { since_start_ms: since } : {}),
  }));
}

function reports() {
  const began = Date.now() - 6_120_000;
  const failover = {
    id: '4-10-0-0-1-8801',
    node: '10.0.0.1:8801',
    kind: 'failover',
    outcome: 'promoted',
    term: 4,
    began_unix_ms: began,
    took_ms: 54.2,
    cause: 'the mysqld of 10.0.0.2:8801 has died: its process was killed by signal 9',
    old_primary: '10.0.0.2:8801',
    by: null,
    evidence: ['10.0.0.2:8801 said that its mysqld ended (signal 9)', 'its port refused connections 0.4 ms later'],
    votes: [
      {
        node: '10.0.0.1:8801',
        term: 4,
        granted: true,
        why: '',
        received: `${CLUSTER}:1-3,${UUIDS[0]}:1-170000,${UUIDS[1]}:1-9120`,
      },
      {
        node: '10.0.0.3:8801',
        term: 4,
        granted: true,
        why: '',
        received: `${CLUSTER}:1-3,${UUIDS[0]}:1-170000,${UUIDS[1]}:1-9119`,
      },
      {
        node: '10.0.0.2:8801',
        term: 4,
        granted: false,
        why: 'its position is not known: its mysqld is down',
        received: null,
      },
    ],
    phases: [
      { name: 'detected', at_ms: 1.2, took_ms: 1.2 },
      { name: 'frozen', at_ms: 4.3, took_ms: 3.1 },
      { name: 'elected', at_ms: 21.4, took_ms: 17.1 },
      { name: 'semi-sync-source-on', at_ms: 24.3, took_ms: 2.9 },
      { name: 'write-marker', at_ms: 38.2, took_ms: 13.9 },
      { name: 'open', at_ms: 41.9, took_ms: 3.7 },
      { name: 'leader-start-command', at_ms: 54.2, took_ms: 12.3 },
    ],
    outage_at_most_ms: 61.5,
    client_transactions: { answered: 3, replayed: 12, given_up: 1, unknown: 0 },
    aftermath: ['10.0.0.2:8801 has come back as a replica after 2.1 s'],
    rescued: '',
    rescue_failed: '',
    quarantined: `${UUIDS[1]}:9121-9122`,
    todo: [
      '2 transactions of 10.0.0.2:8801 were never acknowledged and are kept in its quarantine: xenoncli mysql quarantine',
    ],
    events: events().slice(0, 8),
  };
  const switchover = {
    ...failover,
    id: '3-10-0-0-2-8801',
    node: '10.0.0.2:8801',
    kind: 'switchover',
    term: 3,
    began_unix_ms: began - 86_400_000,
    took_ms: 17.6,
    cause: 'ann@db1 asked for it',
    old_primary: '10.0.0.1:8801',
    by: 'ann@db1',
    quarantined: '',
    todo: [],
  };
  return [failover, switchover];
}
