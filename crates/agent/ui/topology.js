// The cluster as a tree: the primary on top, below it who follows it, and beside it who follows nobody.

import { h } from './dom.js';
import { ago, bytes, counted, lag, minute, number, span } from './format.js';
import { isActive, LAG_NOTED_S, ROLES, trees } from './model.js';
import { endpointOf } from './names.js';
import { pair } from './parts.js';
import { trends } from './trends.js';

/** @import { JobStatus } from 'xenon-api' */
/** @import { Content } from './dom.js' */
/** @import { Behind, Cluster, ClusterNode, Level, Tree } from './model.js' */
/** @import { KeptHistory } from './trends.js' */

/** More replicas do not fit beside each other. */
const BESIDE_MAX = 4;
/** Findings on a node's card; the others are in its sheet. */
const FINDINGS_MAX = 3;

/**
 * What the cards of all nodes need.
 * @typedef {{ onOpen: (id: string) => void, histories: Map<string, KeptHistory> }} CardOptions
 */

/**
 * The section's content. `actions` are buttons for it, `past` tells of outages, `notes` stand above it, `onOpen` opens a
 * node, `narrow` says that the page is.
 * @param {Cluster} cluster
 * @param {CardOptions & { actions: Content, past: Content, notes: Content, narrow: boolean }} options
 */
export function topology(cluster, { actions, past, notes, narrow, ...cards }) {
  const all = trees(cluster);
  const [first] = all;
  const tree = first && (first.node === cluster.primary || first.below.length > 0) ? first : null;
  const alone = tree ? all.slice(1) : all;
  return [
    h(
      'div',
      { class: 'section-head' },
      h('h2', { id: 'topology-title' }, 'Topology'),
      past,
      h('div', { class: 'buttons' }, actions),
    ),
    notes,
    h(
      'div',
      { class: 'forest' },
      tree &&
        h(
          'ul',
          {
            class: narrow || widest(tree) > BESIDE_MAX ? 'tree upright' : 'tree',
            'aria-label': 'Who replicates from whom',
          },
          branch(tree, cards),
        ),
      alone.length > 0 &&
        h(
          'div',
          { class: 'apart' },
          h('h3', { class: 'aside-title' }, tree ? titleOf(alone) : 'Nodes'),
          h(
            'ul',
            { class: narrow ? 'tree alone upright' : 'tree alone' },
            alone.map((one) => branch(one, cards)),
          ),
        ),
    ),
  ];
}

/**
 * The most replicas that one node of a tree has.
 * @type {(tree: Tree) => number}
 */
function widest({ below }) {
  return Math.max(below.length, ...below.map(widest));
}

/** @param {Tree[]} alone */
function titleOf(alone) {
  return alone.every(({ node }) => node.role === 'witness') ? 'Beside it' : 'Not replicating';
}

/**
 * @param {Tree} tree
 * @param {CardOptions} cards
 * @param {ClusterNode | null} source
 * @returns {Content}
 */
function branch({ node, below }, cards, source = null) {
  return h(
    'li',
    { key: node.id, class: `stem ${source ? 'below' : 'root'}` },
    source && wire(node),
    card(node, source, cards),
    below.length > 0 &&
      h(
        'ul',
        { class: 'branch' },
        below.map((tree) => branch(tree, cards, node)),
      ),
  );
}

/**
 * The line from a replica to its source. The label says in words what its colour says.
 * @param {ClusterNode} node
 */
function wire(node) {
  const { state, words } = wireState(node);
  return h(
    'div',
    { class: `wire ${state}` },
    h(
      'span',
      { class: 'wire-label' },
      h('span', { 'aria-hidden': 'true' }, state === 'broken' ? '✕ ' : '▲ '),
      node.current ? words : `was: ${words}`,
    ),
  );
}

/** @param {ClusterNode} node */
function wireState(node) {
  const { io_running: isReceiving = false, sql_running: isApplying = false } = node.replication ?? {};
  const { source } = node;
  // The lag behind a server that is dead says nothing.
  if (source && (source.serverDown || (node.current && !source.answers && !source.agentDown)))
    return { state: 'broken', words: 'source is down' };
  if (!isReceiving && !isApplying) return { state: 'broken', words: 'replication stopped' };
  if (!isReceiving) return { state: 'broken', words: 'receiver stopped' };
  if (!isApplying) return { state: 'broken', words: 'applier stopped' };
  const words = node.lagS === null ? 'lag unknown' : `lag ${lag(node.lagS)}`;
  return { state: node.lagS !== null && node.lagS >= LAG_NOTED_S ? 'slow' : 'good', words };
}

const MARKS = {
  ok: ['●', 'healthy'],
  warn: ['▲', 'needs attention'],
  bad: ['■', 'has a problem'],
  off: ['✕', 'unknown'],
};

/**
 * Sign and word for a level.
 * @param {Level} level
 */
export function mark(level) {
  const [sign, word] = MARKS[level];
  return h(
    'span',
    { class: `mark ${level}` },
    h('span', { 'aria-hidden': 'true' }, sign),
    h('span', { class: 'unseen' }, word),
  );
}

/**
 * @param {ClusterNode} node
 * @param {ClusterNode | null} source
 * @param {CardOptions} options
 */
function card(node, source, { onOpen, histories }) {
  const { status } = node;
  const job = status?.job && isActive(status.job) ? status.job : null;
  // The bar of a job says the same as its sentence.
  const said = node.findings.filter((finding) => !finding.note && !(job && finding.code === 'repairing'));
  return h(
    'article',
    { class: `card ${node.level} ${node.role}`, 'data-node': node.id, 'aria-label': `${node.id}, ${roleWord(node)}` },
    h(
      'div',
      { class: 'card-head' },
      mark(node.level),
      h('span', { class: `role ${roleClass(node)}` }, roleWord(node)),
      h('span', { class: 'state' }, stateWord(node)),
    ),
    h(
      'button',
      { type: 'button', class: 'name', on: { click: () => onOpen(node.id) }, 'aria-haspopup': 'dialog' },
      node.id,
    ),
    endpointLine(node.id),
    source && h('p', { class: 'unseen' }, `follows ${source.id}`),
    status && h('dl', { class: 'facts' }, facts(node)),
    job && jobBar(job),
    h(
      'ul',
      { class: 'findings' },
      said
        .slice(0, FINDINGS_MAX)
        .map((finding, at) => h('li', { key: `${at}`, class: finding.level }, finding.text)),
    ),
    said.length > FINDINGS_MAX && h('p', { class: 'more' }, `and ${said.length - FINDINGS_MAX} more`),
    trends(histories.get(node.id)),
    !node.answers &&
      status &&
      h('p', { class: 'old' }, `last known, ${node.ageMs === null ? 'some time' : span(node.ageMs / 1000)} ago`),
  );
}

/**
 * The endpoint of a node that is called by its name.
 * @param {string} id
 */
export function endpointLine(id) {
  const endpoint = endpointOf(id);
  return endpoint && h('p', { class: 'aside endpoint', 'data-exact': true }, endpoint);
}

/**
 * A node that does not answer is shown as what it was, and said to have been it.
 * @param {ClusterNode} node
 */
export function roleWord(node) {
  if (node.maintenance) return 'MAINTENANCE';
  const before = node.wasPrimary ? ROLES.primary : ROLES[node.role];
  if (node.answers && !node.current) return `was ${before}`;
  if (node.answers && node.serverDown) return node.wasPrimary ? `SERVER DOWN (was ${before})` : 'SERVER DOWN';
  if (node.current && node.wasPrimary) return `${jobWord(node) ?? 'CLOSED'} (was ${before})`;
  if (node.current) return jobWord(node) ?? ROLES[node.role];
  const word = node.agentDown ? 'AGENT DOWN' : 'NO ANSWER';
  return node.status || node.wasPrimary ? `${word} (was ${before})` : word;
}

/**
 * What a node is while another one's data, or a backup's, replaces its own.
 * @param {ClusterNode} node
 */
function jobWord({ status }) {
  if (!status?.job || !isActive(status.job)) return null;
  return { rebuild: 'REBUILDING', restore: 'RESTORING', backup: null }[status.job.kind];
}

/** @param {ClusterNode} node */
export function roleClass(node) {
  if (node.maintenance) return 'unknown';
  if (node.current && (node.serverDown || node.wasPrimary)) return 'dead';
  return node.current ? node.role : 'unknown';
}

/** What the agent of a node in this role is when nothing is unusual. */
const USUAL_STATES = {
  primary: 'LEADER',
  replica: 'FOLLOWER',
  idle: 'IDLE',
  standby: 'IDLE',
  learner: 'LEARNER',
  leader: 'LEADER',
  witness: 'FOLLOWER',
  unknown: '',
};

/** @param {ClusterNode} node */
function stateWord(node) {
  if (!node.answers) return null;
  const { state } = node.status;
  return state === USUAL_STATES[node.role] ? null : state;
}

/** @param {ClusterNode} node */
function facts(node) {
  const { status } = node;
  if (!status) return null;
  const { mysql, mysqld } = status;
  /** @type {Content[]} */
  const out = [];
  const say = (/** @type {string} */ name, /** @type {Content[]} */ ...value) => out.push(pair(name, ...value));
  if (node.role === 'witness') {
    say('Server', 'none: it votes only');
    return out;
  }
  say(
    'Server',
    mysql.version ? `${mysql.version} · ` : '',
    !mysqld.running && 'stopped',
    mysqld.running && (mysql.alive ? (mysql.writable ? 'read-write' : 'read-only') : 'not serving'),
  );
  if (node.transactions !== null) say(mysql.alive ? 'Position' : 'Last seen', `${number(node.transactions)} trx`);
  if (node.behind) say('Behind', behindWords(node.behind));
  if (node.maintenance) say('Until', node.maintenance.until);
  const here = (status.service_address ?? []).filter((one) => one.state === 'here').map((one) => one.address);
  if (here.length > 0) say('Address', here.join(', '));
  const semiSync = semiSyncWords(node);
  if (semiSync && mysql.alive) say('Semi-sync', semiSync);
  const flow = status.flow_control;
  if (typeof flow?.expected_failover_ms === 'number') {
    const seconds = (flow.expected_failover_ms / 1000).toFixed(1);
    say('Failover', `election + ${flow.stalled ? 'at least ' : ''}${seconds} s of backlog`);
  }
  if (flow?.error) say('Throttling', `fails: ${flow.error}`);
  else if (flow?.held_percent) say('Throttling', `commits are held ${flow.held_percent} % of the time`);
  else if (flow?.delay_us) say('Throttling', `commits wait ${(flow.delay_us / 1000).toFixed(1)} ms`);
  if (flow?.paced?.length) say('Paced', flow.paced.map((account) => `${account.user} from ${account.client}`).join(', '));
  const store = status.backups;
  if (store) {
    const newest = store.windows?.at(-1);
    say('Restorable', newest ? `${minute(newest.from_unix_ms ?? 0)} to ${minute(newest.until_unix_ms ?? 0)}` : 'nothing yet');
    if (store.gaps) say('Archive', counted(store.gaps, 'gap'));
    if (store.last_backup) say('Last backup', `${ago(store.last_backup.unix_ms ?? 0)}, ${bytes(store.last_backup.bytes)}`);
    if (store.last_drill) say('Last drill', `${store.last_drill.error ? 'FAILED' : 'passed'} ${ago(store.last_drill.unix_ms ?? 0)}`);
  }
  return out;
}

/**
 * In words: `0`, or how many are to be fetched and applied.
 * @param {Behind} behind
 */
export function behindWords(behind) {
  if (behind.total === 0n && behind.apply === 0n) return '0 trx';
  const parts = [];
  if (behind.fetch > 0n) parts.push(`${number(behind.fetch)} to fetch`);
  if (behind.apply > 0n) parts.push(`${number(behind.apply)} to apply`);
  return parts.length > 0 ? parts.join(', ') : `${number(behind.total)} trx`;
}

/**
 * What semi-sync does on a node, or nothing where it has no part in it.
 * @param {ClusterNode} node
 */
export function semiSyncWords(node) {
  if (!node.status) return null;
  const { mysql } = node.status;
  if (node.role === 'primary' || node.role === 'leader') {
    if (!mysql.semi_sync_source) return 'not installed';
    const [on, wanted, clients] = mysql.semi_sync_source;
    return on ? `waits for ${number(wanted)} of ${number(clients)}` : 'off: commits do not wait';
  }
  if (mysql.semi_sync_replica === null || mysql.semi_sync_replica === undefined) return null;
  return mysql.semi_sync_replica ? 'acknowledges' : 'does not acknowledge';
}

/**
 * A job's progress, in words and as a bar.
 * @param {JobStatus} job
 */
export function jobBar(job) {
  const parts = [`${job.kind}: ${job.phase}`];
  if (job.state === 'waiting')
    parts.push(
      job.again_in_s === null || job.again_in_s === undefined ? 'waits' : `tries again in ${span(job.again_in_s)}`,
    );
  if (job.bytes_total > 0) parts.push(`${bytes(job.bytes_done)} of ${bytes(job.bytes_total)}`);
  if (job.bytes_per_s > 0) parts.push(`${bytes(job.bytes_per_s)}/s`);
  if (job.eta_s !== null && job.eta_s !== undefined) parts.push(`${span(job.eta_s)} left`);
  const percent = Math.max(0, Math.min(100, job.percent));
  return h(
    'div',
    { class: 'job' },
    h('p', null, parts.join(' · ')),
    h(
      'div',
      { class: 'job-line' },
      h('progress', { max: 100, value: percent, 'aria-label': `${job.kind}, progress` }),
      h('span', null, `${percent} %`),
    ),
  );
}
