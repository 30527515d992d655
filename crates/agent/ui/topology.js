// The cluster as a tree: the primary on top, below it who follows it, and beside it who follows nobody.

import { h } from './dom.js';
import { ago, bytes, counted, exactly, minute, span } from './format.js';
import { isActive, isWitness, trees } from './model.js';
import { endpointOf } from './names.js';
import { pair } from './parts.js';
import { trends } from './trends.js';

/** @import { JobStatus, StoreStatus } from 'xenon-api' */
/** @import { Content } from './dom.js' */
/** @import { Cluster, ClusterNode, Tree } from './model.js' */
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
  return alone.every(({ node }) => isWitness(node)) ? 'Beside it' : 'Not replicating';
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
  const { row, source, status } = node;
  // The lag behind a server that is dead says nothing.
  if (source && ['down', 'no answer', 'unknown'].includes(source.row.server))
    return { state: 'broken', words: 'source is down' };
  const replication = status?.mysql.replication;
  if (!replication?.io_running || !replication.sql_running) return { state: 'broken', words: row.lag || 'stopped' };
  const lags = node.findings.some(({ code }) => code === 'replication-lag');
  return { state: lags ? 'slow' : 'good', words: `lag ${row.lag || 'unknown'}` };
}

const MARKS = {
  ok: ['●', 'healthy'],
  warn: ['▲', 'needs attention'],
  bad: ['■', 'has a problem'],
  off: ['✕', 'unknown'],
};

/**
 * Sign and word for a node's level.
 * @param {ClusterNode} node
 */
export function mark({ level, row }) {
  const isOut = level === 'off' && row.role_code === 'maintenance';
  const [sign, word] = isOut ? ['○', 'out of service'] : MARKS[level];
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
    {
      class: `card ${node.level} ${node.row.role_code}`,
      'data-node': node.id,
      'aria-label': `${node.id}, ${roleWord(node)}`,
    },
    h(
      'div',
      { class: 'card-head' },
      mark(node),
      h('span', { class: `role ${roleClass(node)}` }, roleWord(node)),
      h('span', { class: 'aside site-name' }, node.row.site && `site ${node.row.site}`),
    ),
    h(
      'button',
      { type: 'button', class: 'name', on: { click: () => onOpen(node.id) }, 'aria-haspopup': 'dialog' },
      node.id,
    ),
    endpointLine(node.id),
    source && h('p', { class: 'unseen' }, `follows ${source.id}`),
    h('dl', { class: 'facts' }, facts(node)),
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
 * A node's role as `xenoncli status` shows it, and what the node was before its fault.
 * @param {ClusterNode} node
 */
export function roleWord({ row, answers, current, formerRole }) {
  if (answers && !current) return `was ${row.role}`;
  return formerRole && formerRole !== row.role ? `${row.role} (was ${formerRole})` : row.role;
}

/** @param {ClusterNode} node */
export function roleClass(node) {
  if (node.level === 'bad') return 'dead';
  return node.current ? node.row.role_code : 'unknown';
}

/** @param {ClusterNode} node */
export function serverWords({ row, status }) {
  return status?.mysql.version ? `${status.mysql.version} · ${row.server}` : row.server;
}

/** @param {ClusterNode} node */
function facts(node) {
  const { row, status } = node;
  /** @type {Content[]} */
  const out = [];
  const say = (/** @type {string} */ name, /** @type {Content[]} */ ...value) => out.push(pair(name, ...value));
  say('Server', serverWords(node));
  if (node.position) say(row.position ? 'Position' : 'Last seen', node.position);
  if (row.behind_text) say('Behind', `${row.behind_text} trx`);
  if (row.maintenance_until_unix_ms) say('Until', minute(row.maintenance_until_unix_ms));
  if (!status) return out;
  const here = (status.service_address ?? []).filter((one) => one.state === 'here').map((one) => one.address);
  if (here.length > 0) say('Address', here.join(', '));
  if (row.semi_sync) say('Semi-sync', row.semi_sync);
  const flow = status.flow_control;
  if (typeof flow?.expected_failover_ms === 'number') {
    const seconds = (flow.expected_failover_ms / 1000).toFixed(1);
    say('Failover', `election + ${flow.stalled ? 'at least ' : ''}${seconds} s of backlog`);
  }
  if (flow?.error) say('Throttling', `fails: ${flow.error}`);
  else if (flow?.held_percent) say('Throttling', `commits are held ${flow.held_percent} % of the time`);
  else if (flow?.delay_us) say('Throttling', `commits wait ${(flow.delay_us / 1000).toFixed(1)} ms`);
  if (flow?.paced?.length) say('Paced', flow.paced.map((account) => `${account.user} from ${account.client}`).join(', '));
  return status.backups ? [out, storeFacts(status.backups)] : out;
}

/**
 * The times are exact, because a restore to a time just outside a window is refused.
 * @param {StoreStatus} store
 */
function storeFacts({ windows = [], gaps, last_backup: backup, last_drill: drill }) {
  const periods = windows.map(({ from_unix_ms: from = 0, until_unix_ms: until = 0 }) =>
    h('p', null, `${exactly(from)} to ${exactly(until)}`),
  );
  return [
    pair('Restorable', periods.length > 0 ? periods : 'nothing until a backup is complete'),
    Boolean(gaps) && pair('Archive', counted(gaps ?? 0, 'gap')),
    backup && pair('Last backup', `${ago(backup.unix_ms ?? 0)}, ${bytes(backup.bytes)}`),
    (backup || drill) && pair('Last drill', drillWords(drill)),
  ];
}

/** @param {StoreStatus['last_drill']} drill */
function drillWords(drill) {
  if (!drill) return 'No scheduled drill has proved a restore.';
  if (!drill.error) return `passed ${ago(drill.unix_ms ?? 0)}`;
  const passed = drill.passed_unix_ms ? ago(drill.passed_unix_ms) : 'never';
  return `FAILED ${ago(drill.unix_ms ?? 0)}. Last proved restore: ${passed}.`;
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
