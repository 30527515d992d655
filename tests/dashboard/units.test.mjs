// What the page computes, without a browser.

import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { healthy, ids, outage, PAUSE, troubled, warn, witness } from './scenes.mjs';
import { clusterOf } from './standin.mjs';

// A copy, beside a file that says what they are: a page needs none, and older versions of Node do.
const copy = mkdtempSync(path.join(tmpdir(), 'xenon-ui-'));
process.on('exit', () => rmSync(copy, { recursive: true, force: true }));
cpSync(fileURLToPath(new URL('../../crates/agent/ui/', import.meta.url)), copy, { recursive: true });
writeFileSync(path.join(copy, 'package.json'), '{"type":"module"}');
const load = (name) => import(pathToFileURL(path.join(copy, name)).href);
const { backoff, isFresh, Poller, StreamParser } = await load('live.js');
const { derive, trees, update } = await load('model.js');
const { ago, bytes, counted, duration, millis, lag, number, span, zone } = await load('format.js');
const { outline, trends } = await load('trends.js');

const A = '97a445c7-eb0a-11f1-960d-02fc00000001';

function shown(scene, current = null, fresh = true) {
  const { nodes, health } = clusterOf(scene);
  return derive(update(new Map(), nodes, 1_000), 2_000, fresh, current, health);
}

test('slow answers and a page in the background are current, an agent that is silent is not', () => {
  const way = (failed, hidden) => ({ failed, hidden });
  // Asked, answered after 4 s, asked 4 s later, answered after 4 s.
  assert.ok(isFresh(12_000, way(false, false)));
  assert.ok(!isFresh(5_000, way(true, false)));
  assert.ok(isFresh(60_000, way(false, true)));
  assert.ok(!isFresh(60_000, way(true, true)));
  // Woken from its sleep.
  assert.ok(!isFresh(60_000, way(false, false)));
});

test('a poller that is started again asks anew, whatever is still on its way', async () => {
  const before = { fetch: globalThis.fetch, document: globalThis.document };
  const held = [];
  globalThis.document = { hidden: false };
  globalThis.fetch = () => new Promise((resolve) => held.push(resolve));
  const answer = { ok: true, status: 200, headers: new Headers(), json: async () => ({}) };
  let answers = 0;
  const poller = new Poller('/x', {
    everyMs: 1,
    timeoutMs: 60_000,
    onAnswer: () => (answers += 1),
    onProblem: (problem) => assert.fail(problem),
  });
  const turns = async (done) => {
    for (let turn = 0; turn < 1000 && !done(); turn += 1) await new Promise((resolve) => setTimeout(resolve, 1));
    assert.ok(done());
  };
  try {
    // Logged out and in again while an agent thinks.
    poller.start();
    poller.stop();
    poller.start();
    assert.equal(held.length, 2);
    held[0](answer);
    held[1](answer);
    await turns(() => held.length === 3);
    assert.equal(answers, 1, 'the first one was nobody’s any more');
    held[2](answer);
    await turns(() => held.length === 4);
    assert.equal(answers, 2);
    // What happens while an answer is on its way may not be in it.
    poller.everyMs = 60_000;
    for (let events = 0; events < 100; events += 1) poller.hurry();
    held[3](answer);
    await turns(() => held.length === 5);
    held[4](answer);
    await turns(() => answers === 4);
    for (let events = 0; events < 100; events += 1) poller.hurry();
    await turns(() => held.length === 6);
    assert.equal(answers, 4, 'many events are one reason to ask');
  } finally {
    poller.stop();
    Object.assign(globalThis, before);
  }
});

test('a healthy cluster is a tree with its primary on top', () => {
  const cluster = shown(healthy());
  assert.equal(cluster.primary.id, ids()[0]);
  assert.deepEqual(
    cluster.states.map((one) => one.word),
    ['HEALTHY'],
  );
  assert.deepEqual(
    cluster.nodes.map((node) => node.row.role),
    ['primary', 'replica', 'replica'],
  );
  const [tree, ...others] = trees(cluster);
  assert.equal(others.length, 0);
  assert.deepEqual(
    tree.below.map(({ node }) => node.id),
    ids().slice(1),
  );
  assert.equal(cluster.nodes[1].row.behind, 0);
});

test('a node that stops answering keeps its last status, role and position', () => {
  const scene = healthy();
  const before = update(new Map(), clusterOf(scene).nodes, 1_000);
  Object.assign(scene.cluster.nodes[1], { status: null, error: 'no answer within 1 s' });
  const node = derive(update(before, clusterOf(scene).nodes, 2_000), 4_000).nodes[1];
  assert.deepEqual(
    [node.answers, node.row.role, node.formerRole, node.position, node.ageMs, node.status.id],
    [false, 'NODE DOWN', 'replica', '193327 trx', 3_000, ids()[1]],
  );
});

test('the position of a MariaDB server is its last GTID', () => {
  const scene = healthy();
  const server = (id) => `6d617269-6164-6200-0000-00000000000${id}`;
  scene.cluster.nodes[0].status.mysql.executed = `${server(1)}:1-250,${server(2)}:1-17`;
  assert.equal(shown(scene).nodes[0].position, '0-1-250');
});

test('everything that is wrong is said', () => {
  const cluster = shown(troubled());
  const words = cluster.states.map((one) => one.word);
  for (const word of ['DEGRADED', 'NODE DOWN', 'INVALID', 'ATTENTION'])
    assert.ok(words.includes(word), `${word} in ${words}`);
  const [first, second, third, fourth, fifth] = cluster.nodes;
  assert.deepEqual(
    [first.level, second.level, third.level, fourth.level, fifth.level],
    ['warn', 'warn', 'bad', 'bad', 'bad'],
  );
  assert.deepEqual([second.row.behind_text, second.row.lag], ['3203', '42 s']);
  assert.equal(third.row.errant, '3');
  assert.equal(fourth.row.role, 'REBUILDING 41 %');
  assert.equal(fourth.row.behind, null, 'of a server that does not serve nobody knows');
  assert.equal(fifth.status, null);
});

test('a node that rebuilds itself is no work for a person', () => {
  const scene = healthy();
  const { status } = scene.cluster.nodes[1];
  const repair = `rebuilding itself from ${scene.cluster.nodes[2].id}: copy, 30 of 120 MiB, about 9 s left`;
  Object.assign(status, { state: 'INVALID', errant: `${A}:7`, unfit: 'it has errant transactions', repair });
  const cluster = shown(scene);
  assert.deepEqual(
    cluster.states.map(({ word }) => word),
    ['REPAIRING', 'NO FAILOVER'],
  );
  assert.deepEqual(cluster.nodes[1].findings, [{ level: 'warn', text: repair, code: 'repairing', note: false }]);
});

test('a node that somebody has taken out is no trouble, whatever is wrong there', () => {
  const scene = healthy();
  const [leader, out] = scene.cluster.nodes;
  leader.status.maintenance = [{ node: out.id, until_unix_ms: 1, until: '2026-11-29 15:00:00 +01:00', by: 'ann@db1' }];
  const words = () => shown(scene).states.map(({ word, node }) => [word, node]);
  const told = [['MAINTENANCE', out.id]];
  out.status.maintenance = leader.status.maintenance;
  out.status.mysqld.running = false;
  out.status.mysql.alive = false;
  assert.deepEqual(words(), told);
  Object.assign(out, { status: null, error: 'no answer within 1 s' });
  assert.deepEqual(words(), told);
});

test('a node without its agent is not down while its server replicates', () => {
  const scene = healthy();
  const [leader, away, gone] = scene.cluster.nodes;
  for (const node of [away, gone]) Object.assign(node, { status: null, error: 'no answer within 1 s' });
  leader.status.agents_down = [{ node: away.id, replicating: true }];
  const cluster = shown(scene);
  const states = Object.fromEntries(cluster.states.map(({ word, text }) => [word, text]));
  assert.match(states['AGENT DOWN'], new RegExp(`^${away.id}: cannot take over until its agent is back;`));
  assert.match(states['NODE DOWN'], new RegExp(`^${gone.id}: no answer`));
  leader.status.agents_down[0].replicating = false;
  assert.match(shown(scene).nodes[1].findings[0].text, /clients may wait there/);
});

test('a primary that has died is where to look, and its replicas are not to blame', () => {
  const scene = outage();
  const cluster = shown(scene, { told: scene.cluster.outage, at: 0 });
  const [dead, second] = cluster.nodes;
  assert.deepEqual(
    cluster.states.map(({ word, node }) => [word, node]),
    [
      ['NO PRIMARY', dead.id],
      ['SERVER DOWN', dead.id],
    ],
  );
  assert.deepEqual([dead.row.server, dead.formerRole, second.row.server, second.level], ['down', 'primary', 'readonly', 'ok']);
});

test('two writable servers, no primary, a pause, and a witness', () => {
  const two = healthy();
  two.cluster.nodes[1].status.mysql.writable = true;
  assert.ok(shown(two).states.some((one) => one.word === 'TWO WRITABLE'));
  const none = healthy();
  Object.assign(none.cluster.nodes[0], { status: null, error: 'no answer' });
  for (const { status } of none.cluster.nodes.slice(1)) Object.assign(status, { leader: null });
  const cluster = shown(none);
  assert.equal(cluster.primary, null);
  assert.equal(cluster.states[0].word, 'NO PRIMARY');
  const lost = healthy();
  for (const node of lost.cluster.nodes.slice(1)) Object.assign(node, { status: null, error: 'no answer' });
  lost.cluster.nodes[0].status.state = 'FOLLOWER';
  lost.cluster.nodes[0].status.mysql.writable = false;
  assert.match(shown(lost).states[0].text, /1 of 3 voters answer, 2 are needed/);
  const paused = healthy();
  warn(paused.cluster.nodes[0].status, PAUSE);
  assert.ok(shown(paused).isPaused);
  assert.deepEqual(
    shown(paused).states.map((one) => one.word),
    ['PAUSED'],
  );
  const voting = shown(witness());
  assert.equal(voting.nodes[2].row.role, 'witness');
  assert.deepEqual(
    voting.states.map((one) => one.word),
    ['HEALTHY'],
    'a witness without a server is no trouble',
  );
});

test('the service address is where clients may write, and nowhere else', () => {
  const scene = healthy();
  const [first, second] = scene.cluster.nodes.map((node) => node.status);
  const address = (state) => [{ address: '10.0.0.100/24', interface: null, state, last_error: '', moved_ms: null }];
  first.service_address = address('here');
  second.service_address = address('away');
  assert.deepEqual(
    shown(scene).states.map((one) => one.word),
    ['HEALTHY'],
  );
  first.service_address = address('away');
  second.service_address = address('here');
  const cluster = shown(scene);
  assert.match(cluster.nodes[0].findings[0].text, /does not hold the service address/);
  assert.match(cluster.nodes[1].findings[0].text, /is not the primary/);
});

test('what is not current is not shown as if it were', () => {
  const cluster = shown(healthy(), null, false);
  assert.deepEqual(
    cluster.states.map((one) => one.word),
    ['NOT CURRENT'],
  );
  assert.ok(cluster.nodes.every((node) => !node.current && node.level === 'off'));
});

test('sources that form a ring do not hang the page', () => {
  const scene = healthy();
  const [first, second, third] = scene.cluster.nodes;
  first.status.state = 'FOLLOWER';
  first.status.mysql.replication = { ...second.status.mysql.replication, source: third.status.mysql.address };
  second.status.mysql.replication.source = first.status.mysql.address;
  third.status.mysql.replication.source = second.status.mysql.address;
  let seen = 0;
  const walk = ({ below }) => {
    seen += 1;
    below.forEach(walk);
  };
  trees(shown(scene)).forEach(walk);
  assert.equal(seen, 3);
});

test('a stream is taken apart wherever it is cut', () => {
  const whole =
    'retry: 1000\n: quiet\n\nid: 1\ndata: {"seq":1,"text":"a"}\n\nevent: gap\ndata: {}\n\nid: 2\r\ndata: {"seq":2}\r\n\r\ndata: no json\n\n';
  for (let size = 1; size < whole.length; size += 1) {
    const parser = new StreamParser();
    const events = [];
    for (let at = 0; at < whole.length; at += size) events.push(...parser.push(whole.slice(at, at + size)));
    assert.deepEqual(
      events.filter((event) => event.seq).map((event) => event.seq),
      [1, 2],
      `in pieces of ${size}`,
    );
  }
  assert.throws(() => new StreamParser().push('x'.repeat(1_000_001)));
});

test('pauses grow, and never beyond ten seconds', () => {
  assert.ok(backoff(1, 0) >= 500 && backoff(1, 1) <= 1_000);
  for (let failures = 0; failures < 2_000; failures += 1) assert.ok(backoff(failures, 1) <= 10_000);
  assert.ok(backoff(10, 0) >= 5_000);
});

test('what is not known is a gap in a line, and one sample between two gaps is seen', () => {
  assert.equal(outline([null, 5, 10, null, 0], 10, 10), 'M6 10.0h1L7 1.0h1M9 19.0h1');
  assert.equal(outline([], 10, 10), '');
});

test('the lines of a node that is silent move on without it', () => {
  const [history] = healthy().history.nodes;
  const now = (ms) =>
    trends({ history, at: 0 }, ms)
      .children.filter((line) => line.attributes.title)
      .map((line) => line.attributes.title.replace(/^.* now /, ''));
  assert.match(now(29_000)[1], /^\d+, at most \d+$/);
  assert.match(now(31_000)[1], /^–, at most \d+$/);
  assert.match(now(86_400_000)[1], /^–, at most 0$/);
  history.connections.fill(null);
  assert.equal(trends({ history, at: 0 }, 0), null, 'a witness has none');
});

test('numbers are written for people', () => {
  assert.deepEqual([61.5, 11_612, 185_000, null].map(duration), ['62 ms', '11.6 s', '3 min 5 s', '–']);
  const minute = 60_000;
  assert.deepEqual(
    [-5, 0.5, 10, 119, 130, 3_000].map((minutes) => ago(10_000 * minute - minutes * minute, 10_000 * minute)),
    ['just now', 'just now', '10 min ago', '119 min ago', '2 h ago', '2 days ago'],
  );
  assert.deepEqual([0, 60, -210].map(zone), ['UTC', 'UTC+1', 'UTC-3:30']);
  assert.equal(number(12_345_678), '12,345,678');
  assert.equal(counted(1, 'transaction'), '1 transaction');
  assert.equal(bytes(12_884_901_888), '12.0 GiB');
  assert.equal(bytes(0), '0 B');
  assert.equal(span(3_725), '1 h 2 min');
  assert.deepEqual([0, 0.0123, 2.54, 42, 185].map(lag), ['0 s', '12 ms', '2.5 s', '42 s', '3 min 5 s']);
  assert.equal(millis(46.21), '46.2 ms');
  assert.equal(millis(12_100), '12.1 s');
  for (const nothing of [Number.NaN, undefined, null]) assert.equal(millis(nothing), '–');
});
