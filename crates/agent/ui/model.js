// Arranges the agent's rows, verdict and findings for display. The agent describes each node, as it does for `xenoncli status`;
// nothing here judges one. It uses no page and no clock, so it is tested without a browser.

import { isNumber } from './format.js';

/** @import { ClusterHealth, JobStatus, NodeRow, NodeStatus, Outage, Site } from 'xenon-api' */

/**
 * A node's last status with its row, and when they were asked for (on the clock of `now`, milliseconds).
 * @typedef {{ status: NodeStatus, row: NodeRow, at: number }} Heard
 */
/**
 * What is known of a node: its present row, and why it does not answer; `position` is the last one that its server had.
 * @typedef {{ row: NodeRow, error: string, heard: Heard | null, position: string }} Known
 */
/**
 * Clients cannot write: what the agents say of it, and when they were asked for that.
 * @typedef {{ told: Outage, at: number }} CurrentOutage
 */
/** @typedef {'ok' | 'warn' | 'bad' | 'off'} Level */
/**
 * A problem of a node, or a note on it.
 * @typedef {{ level: Level, text: string, code: string, note: boolean }} Finding
 */
/**
 * A state of the cluster, and the node to look at.
 * @typedef {{ level: Level, word: string, text: string, node?: string | null }} ClusterState
 */
/**
 * A node as the page shows it.
 * @typedef {object} NodeFacts
 * @property {string} id
 * @property {NodeRow} row
 * @property {string} error                 why it does not answer
 * @property {number | null} ageMs          of its status
 * @property {string} position              the last one that its server had
 * @property {string | null} formerRole     before an outage, or before it stopped answering
 * @property {ClusterNode | null} source    the node that it replicates from
 * @property {Finding[]} findings           what is wrong with it, worst first
 * @property {Level} level
 * @property {boolean} current              whether its status is
 */
/** @typedef {NodeFacts & { answers: true, status: NodeStatus }} AnsweringNode */
/** @typedef {NodeFacts & { answers: false, status: NodeStatus | null }} SilentNode */
/** @typedef {AnsweringNode | SilentNode} ClusterNode */
/**
 * The cluster as the page shows it.
 * @typedef {object} Cluster
 * @property {string | null} id             null: there is none
 * @property {ClusterNode[]} nodes
 * @property {string[]} ids                 of its nodes
 * @property {ClusterNode | null} primary
 * @property {ClusterNode | null} leader
 * @property {number} term
 * @property {number} voters
 * @property {number} votersUp
 * @property {boolean} isPaused
 * @property {Site[]} sites                 the active one first; empty without sites
 * @property {ClusterState[]} states        worst first
 */

/** @type {Record<ClusterHealth['level'], Level>} */
const LEVELS = { ok: 'ok', unknown: 'off', warn: 'warn', error: 'bad' };

/**
 * Takes up the nodes of an answer. Of a node that does not answer, the last status stays.
 * @param {Map<string, Known>} before
 * @param {import('xenon-api').ClusterNode[]} nodes
 * @param {number} at    when they were asked for
 * @returns {Map<string, Known>}
 */
export function update(before, nodes, at) {
  return new Map(
    nodes.map(({ id, row, status, error }) => {
      const heard = status ? { status, row, at } : (before.get(id)?.heard ?? null);
      const position = row.position || (before.get(id)?.position ?? '');
      return [id, { row, error: status ? '' : (error ?? 'no answer'), heard, position }];
    }),
  );
}

/**
 * The cluster, from what is known of each node by its id. `fresh` says that the asked agent answers.
 * @param {Map<string, Known>} known
 * @param {number} now
 * @param {CurrentOutage | null} outage
 * @param {ClusterHealth | null} health
 * @returns {Cluster}
 */
export function derive(known, now, fresh = true, outage = null, health = null) {
  const oldPrimary = outage?.told.old_primary ?? null;
  const nodes = [...known].map(([id, one]) => clusterNode(id, one, { now, fresh, oldPrimary, health })).sort(byName);
  for (const node of nodes) {
    const address = node.status?.mysql.replication?.source;
    node.source = nodes.find((other) => address && other.status?.mysql.address === address) ?? null;
  }
  const answering = nodes.filter((node) => node.answers);
  // A deposed leader claims the role until it hears of its successor.
  const leaders = answering.filter((node) => node.status.state === 'LEADER');
  const leader = leaders.sort((a, b) => b.status.view_id - a.status.view_id).at(0) ?? null;
  const voters = nodes.filter((node) => node.row.member?.standing === 'voter');
  const cluster = {
    id: nodes.map((node) => node.status?.cluster).find(Boolean) ?? null,
    nodes,
    ids: [...known.keys()],
    primary: leader?.row.server === 'READWRITE' ? leader : null,
    leader,
    term: Math.max(0, ...answering.map((node) => node.status.view_id)),
    voters: voters.length,
    votersUp: voters.filter((node) => node.answers).length,
    isPaused: health?.findings.some(({ code }) => code === 'paused') ?? false,
    sites: health?.sites ?? [],
  };
  const shown = fresh && health ? states(health, cluster.primary, oldPrimary) : [NOT_CURRENT];
  return { ...cluster, states: shown };
}

/**
 * @param {ClusterNode} a
 * @param {ClusterNode} b
 */
function byName(a, b) {
  return a.id.localeCompare(b.id, 'en', { numeric: true });
}

/**
 * @param {string} id
 * @param {Known} known
 * @param {{ now: number, fresh: boolean, oldPrimary: string | null, health: ClusterHealth | null }} context
 * @returns {ClusterNode}
 */
function clusterNode(id, { row, error, heard, position }, { now, fresh, oldPrimary, health }) {
  const lastRole = error ? (heard?.row.role ?? null) : null;
  /** @type {NodeFacts} */
  const facts = {
    id,
    row,
    error,
    ageMs: isNumber(heard?.at) ? Math.max(0, now - heard.at) : null,
    position,
    formerRole: id === oldPrimary ? 'primary' : lastRole,
    source: null,
    findings: findings(id, health),
    level: fresh ? LEVELS[row.level] : 'off',
    current: fresh && !error,
  };
  if (heard && !error) return { ...facts, answers: true, status: heard.status };
  return { ...facts, answers: false, status: heard?.status ?? null };
}

/**
 * The agent's findings about a node, worst first.
 * @param {string} id
 * @param {ClusterHealth | null} health
 * @returns {Finding[]}
 */
function findings(id, health) {
  return (health?.findings ?? [])
    .filter(({ nodes }) => nodes.includes(id))
    .map(({ level, text, code, severity }) => ({ level: LEVELS[level], text, code, note: severity === 'note' }));
}

/** @param {JobStatus} job */
export function isActive(job) {
  return job.state === 'running' || job.state === 'waiting';
}

/** @param {ClusterNode} node */
export function isWitness(node) {
  return node.row.member?.witness === true;
}

/**
 * The state while the asked agent does not answer: the last known one may be wrong by now.
 * @type {ClusterState}
 */
const NOT_CURRENT = { level: 'off', word: 'NOT CURRENT', text: 'the agent that this page asks does not answer' };

/**
 * One line for the agent's verdict, and one for each other state among its findings.
 * @param {ClusterHealth} health
 * @param {ClusterNode | null} primary
 * @param {string | null} oldPrimary    during an outage
 * @returns {ClusterState[]}
 */
function states(health, primary, oldPrimary) {
  const shown = health.findings.filter(({ severity }) => health.ok || severity !== 'note');
  const levels = new Map([health, ...(health.ok ? [] : shown)].map(({ state, level }) => [state, LEVELS[level]]));
  return [...levels].map(([word, level]) => {
    const found = shown.filter(({ state }) => health.ok || state === word);
    const texts = found.map(({ nodes: ids, text }) => (ids.length > 0 ? `${ids.join(', ')}: ${text}` : text));
    // A narrow screen cuts the line, so a problem comes before the name of a working primary.
    if (word === health.state) texts.splice(primary && !health.ok ? texts.length : 0, 0, health.text);
    const node = found.flatMap((finding) => finding.nodes)[0] ?? oldPrimary;
    return { level, word, text: texts.join(' · '), node };
  });
}

/**
 * A node, and the trees of those that replicate from it.
 * @typedef {{ node: ClusterNode, below: Tree[] }} Tree
 */

/**
 * The nodes as trees, a source above its replicas: the primary's first, then what hangs below nobody. Sources that form a
 * ring, as a mistake by hand can make them, are cut open.
 * @param {Cluster} cluster
 */
export function trees(cluster) {
  /** @type {Map<ClusterNode, ClusterNode[]>} */
  const children = new Map();
  const roots = [];
  for (const node of cluster.nodes) {
    const source = node.answers && node !== cluster.primary && node.source !== node ? node.source : null;
    if (source) children.set(source, [...(children.get(source) ?? []), node]);
    else roots.push(node);
  }
  const placed = new Set();
  /** @type {(node: ClusterNode) => Tree} */
  const grow = (node) => {
    placed.add(node);
    const below = (children.get(node) ?? []).filter((child) => !placed.has(child));
    return { node, below: below.map(grow) };
  };
  roots.sort((a, b) => rank(cluster, a) - rank(cluster, b));
  const out = roots.map(grow);
  for (const node of cluster.nodes) if (!placed.has(node)) out.push(grow(node));
  return out;
}

/**
 * @param {Cluster} cluster
 * @param {ClusterNode} node
 */
function rank(cluster, node) {
  if (node === cluster.primary) return 0;
  return node === cluster.leader ? 1 : 2;
}
