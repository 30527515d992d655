// Derives roles, topology and lag from the answers, and arranges the agent's verdict and findings for display. It uses no page
// and no clock, so it is tested without a browser.

import { isNumber } from './format.js';
import { count, errantBound, isOfMariadb, parse, subtract } from './gtid.js';

/** @import { AgentDown, JobStatus, Maintenance, MemberStatus, NodeStatus } from 'xenon-api' */
/** @import { ClusterHealth, Outage, ReplicationStatus, Site } from 'xenon-api' */
/** @import { GtidSet } from './gtid.js' */

/**
 * What is known of a node: its last status, when that was asked for (on the clock of `now`, milliseconds), and why there is no
 * newer one; `executed` is what its server had when it answered last.
 * @typedef {{
 *   status: NodeStatus | null, at: number | null, error: string, earlier?: Earlier | null, executed?: string
 * }} Known
 */
/**
 * Clients cannot write: what the agents say of it, and when they were asked for that.
 * @typedef {{ told: Outage, at: number }} CurrentOutage
 */
/**
 * What a node had executed before its newest status, and when it had more.
 * @typedef {{ executed: string, until: number }} Earlier
 */
/** @typedef {'ok' | 'warn' | 'bad' | 'off'} Level */
/** @typedef {keyof typeof ROLES} Role */
/**
 * A problem of a node, or a note on it.
 * @typedef {{ level: Level, text: string, code: string, note: boolean }} Finding
 */
/**
 * A state of the cluster, and the node to look at.
 * @typedef {{ level: Level, word: string, text: string, node?: string | null }} ClusterState
 */
/**
 * How many transactions of the primary a node lacks, has yet to fetch, and to apply.
 * @typedef {{ total: bigint, fetch: bigint, apply: bigint }} Behind
 */
/**
 * A node as the page shows it.
 * @typedef {object} NodeFacts
 * @property {string} id
 * @property {string} error                 why it does not answer
 * @property {number | null} ageMs          of its status
 * @property {string | null} standing       as a member
 * @property {number | null} priority       as a member
 * @property {string | null} site           as a member
 * @property {Role} role
 * @property {boolean} serverDown           its server does not run or does not answer, and nobody replaces its data
 * @property {boolean} wasPrimary           clients wrote to it until the outage began
 * @property {ReplicationStatus | null} replication
 * @property {GtidSet | null} executed
 * @property {GtidSet | null} earlier       what it had executed a moment before
 * @property {bigint | null} transactions   that it has executed
 * @property {bigint} errant                transactions that the leader does not have
 * @property {number | null} lagS           null: cannot be said
 * @property {AgentDown | null} agentDown   its server answers the leader, and its agent does not
 * @property {Maintenance | null} maintenance   an operator has taken it out
 * @property {ClusterNode | null} source    the node that it replicates from
 * @property {string | null} errantBound    shown in place of `errant` where that is not exact
 * @property {Behind | null} behind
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
 * @property {Site[]} sites                 the active one first; empty without sites
 * @property {ClusterState[]} states        worst first
 */

/** Within this, milliseconds, every agent has observed its server again. */
const OBSERVED_MS = 2_000;

/** A lag from which on there is a warning, seconds. */
export const LAG_NOTED_S = 10;

/** The words for a role; a colour alone never says it. */
export const ROLES = {
  primary: 'PRIMARY',
  leader: 'LEADER, not writable',
  replica: 'REPLICA',
  learner: 'LEARNER',
  idle: 'IDLE',
  standby: 'STANDBY',
  witness: 'WITNESS',
  unknown: 'UNKNOWN',
};

/**
 * Servers are observed one after the other, once a second: what the primary has written meanwhile is not what its replicas
 * lack.
 * @param {Known | undefined} before
 * @param {NodeStatus} status
 * @param {number} at
 * @returns {Earlier | null}
 */
export function earlier(before, status, at) {
  const executed = before?.status?.mysql.executed;
  if (executed && executed !== status.mysql.executed) return { executed, until: at };
  return before?.earlier && at - before.earlier.until < OBSERVED_MS ? before.earlier : null;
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
  const members = newestMembers(known);
  const ids = [...new Set([...members.keys(), ...known.keys()])];
  const nodes = ids.map((id) => describe(id, known.get(id), members.get(id), now)).sort(byName);
  const primary = nodes.find((node) => node.answers && node.role === 'primary') ?? null;
  const leader = primary ?? nodes.find((node) => node.answers && node.status.state === 'LEADER') ?? null;
  /** @type {Map<string, ClusterNode>} */
  const byAddress = new Map();
  for (const node of nodes) if (node.status?.mysql.address) byAddress.set(node.status.mysql.address, node);
  /** @type {Map<string, GtidSet | null>} */
  const sets = new Map();
  // Reported by the leader: a server needs no agent to replicate.
  const agentsDown = new Map((leader?.status?.agents_down ?? []).map((down) => [down.node, down]));
  // Reported by all that have heard of it: its own agent may be stopped.
  const maintained = nodes
    .flatMap((node) => (node.answers ? (node.status.maintenance ?? []) : []))
    .sort((a, b) => b.until_unix_ms - a.until_unix_ms);
  for (const node of nodes) {
    node.agentDown = node.answers ? null : (agentsDown.get(node.id) ?? null);
    const maintenance = maintained.find((one) => one.node === node.id) ?? null;
    node.maintenance = node === leader ? null : maintenance;
    node.source = node.replication ? (byAddress.get(node.replication.source) ?? null) : null;
    node.behind = behind(node, primary, sets);
    node.wasPrimary = outage !== null && outage.told.old_primary === node.id;
    node.findings = findings(node, health);
    node.level = worst(node.findings.map((finding) => finding.level));
    node.current = fresh && node.answers;
    if (!node.current) node.level = 'off';
  }
  const voters = nodes.filter((node) => node.standing === 'voter');
  const cluster = {
    id: nodes.map((node) => node.status?.cluster).find(Boolean) ?? null,
    nodes,
    ids,
    primary,
    leader,
    term: nodes.reduce((most, node) => Math.max(most, node.answers ? node.status.view_id : 0), 0),
    voters: voters.length,
    votersUp: voters.filter((node) => node.answers).length,
    sites: health?.sites ?? [],
  };
  return { ...cluster, states: fresh && health ? states(health, cluster) : [NOT_CURRENT] };
}

/**
 * @param {ClusterNode} a
 * @param {ClusterNode} b
 */
function byName(a, b) {
  return a.id.localeCompare(b.id, 'en', { numeric: true });
}

/**
 * The members by the newest list that any node has.
 * @param {Map<string, Known>} known
 */
function newestMembers(known) {
  /** @type {NodeStatus | null} */
  let best = null;
  for (const { status } of known.values()) {
    if (!status?.members?.length) continue;
    const newer =
      best === null ||
      status.view_id > best.view_id ||
      (status.view_id === best.view_id && status.epoch_id > best.epoch_id);
    if (newer) best = status;
  }
  return new Map((best?.members ?? []).map((member) => [member.id, member]));
}

/**
 * What a node says of itself; what the others add to it comes later.
 * @param {string} id
 * @param {Known | undefined} known
 * @param {MemberStatus | undefined} member
 * @param {number} now
 * @returns {ClusterNode}
 */
function describe(id, known, member, now) {
  const status = known?.status ?? null;
  const text = status?.mysql.executed || known?.executed || '';
  // Of a server that is down nothing is known, unless it was seen before.
  const executed = text || status?.mysql.alive ? parse(text) : null;
  const errant = status?.errant ? parse(status.errant) : null;
  /** @type {NodeFacts} */
  const facts = {
    id,
    error: known?.error ?? 'not heard yet',
    ageMs: isNumber(known?.at) ? Math.max(0, now - known.at) : null,
    standing: member?.standing ?? null,
    site: member?.site ?? null,
    priority: member?.priority ?? null,
    role: role(status, member),
    serverDown: isServerDown(status, member),
    wasPrimary: false,
    replication: status?.mysql.replication ?? null,
    executed,
    earlier: known?.earlier ? parse(known.earlier.executed) : null,
    transactions: executed && !isOfMariadb(executed) ? count(executed) : null,
    errant: errant ? count(errant) : 0n,
    errantBound: errant ? errantBound(errant) : null,
    lagS: lag(status),
    agentDown: null,
    maintenance: null,
    source: null,
    behind: null,
    findings: [],
    level: 'off',
    current: false,
  };
  return status && !facts.error ? { ...facts, answers: true, status } : { ...facts, answers: false, status };
}

/**
 * @param {NodeStatus | null} status
 * @param {MemberStatus | undefined} member
 * @returns {Role}
 */
function role(status, member) {
  if (!status) return 'unknown';
  if (member?.witness) return 'witness';
  if (status.state === 'LEADER') return status.mysql.writable ? 'primary' : 'leader';
  if (member?.standby) return 'standby';
  if (status.state === 'IDLE' || member?.standing === 'idle') return 'idle';
  if (status.state === 'LEARNER' || member?.standing === 'joining' || member?.standing === 'leaving') return 'learner';
  return 'replica';
}

/**
 * @param {NodeStatus | null} status
 * @param {MemberStatus | undefined} member
 */
function isServerDown(status, member) {
  if (!status || member?.witness || status.repair || (status.job && isActive(status.job))) return false;
  return !status.mysqld.running || !status.mysql.alive;
}

/**
 * Seconds, with a fraction where the agent measures it finer than the server does. Null: cannot be said.
 * @param {NodeStatus | null} status
 */
function lag(status) {
  const { lag_us: lagUs, seconds_behind: lagS } = status?.mysql.replication ?? {};
  if (isNumber(lagUs)) return lagUs / 1e6;
  return isNumber(lagS) ? lagS : null;
}

/**
 * How many transactions of the primary a node has yet to fetch, and to apply.
 * @param {ClusterNode} node
 * @param {ClusterNode | null} primary
 * @param {Map<string, GtidSet | null>} sets    those that were parsed before, by their text
 * @returns {Behind | null}
 */
function behind(node, primary, sets) {
  if (!primary || node === primary || !node.answers || !node.executed || !primary.executed) return null;
  if (node.role === 'witness' || !node.status.mysql.alive) return null;
  const text = node.replication?.retrieved ?? '';
  if (!sets.has(text)) sets.set(text, parse(text));
  const retrieved = sets.get(text);
  if (!retrieved) return null;
  const missing = subtract(primary.earlier ?? primary.executed, node.executed);
  return {
    total: count(missing),
    fetch: count(subtract(missing, retrieved)),
    apply: count(subtract(retrieved, node.executed)),
  };
}

/** @type {Record<ClusterHealth['level'], Level>} */
const LEVELS = { ok: 'ok', unknown: 'off', warn: 'warn', error: 'bad' };

/**
 * The agent's findings about a node, worst first.
 * @param {ClusterNode} node
 * @param {ClusterHealth | null} health
 * @returns {Finding[]}
 */
function findings(node, health) {
  return (health?.findings ?? [])
    .filter(({ nodes }) => nodes.includes(node.id))
    .map(({ level, text, code, severity }) => ({ level: LEVELS[level], text, code, note: severity === 'note' }));
}

/** @param {JobStatus} job */
export function isActive(job) {
  return job.state === 'running' || job.state === 'waiting';
}

/**
 * The worst of some levels.
 * @param {Level[]} levels
 */
function worst(levels) {
  if (levels.includes('bad')) return 'bad';
  return levels.includes('warn') ? 'warn' : 'ok';
}

/**
 * The state while the asked agent does not answer: the last known one may be wrong by now.
 * @type {ClusterState}
 */
const NOT_CURRENT = { level: 'off', word: 'NOT CURRENT', text: 'the agent that this page asks does not answer' };

/**
 * One line for the agent's verdict, and one for each other state among its findings.
 * @param {ClusterHealth} health
 * @param {Omit<Cluster, 'states'>} cluster
 * @returns {ClusterState[]}
 */
function states(health, { nodes, primary }) {
  const shown = health.findings.filter(({ severity }) => health.ok || severity !== 'note');
  const levels = new Map([health, ...(health.ok ? [] : shown)].map(({ state, level }) => [state, LEVELS[level]]));
  return [...levels].map(([word, level]) => {
    const found = shown.filter(({ state }) => health.ok || state === word);
    const texts = found.map(({ nodes: ids, text }) => (ids.length > 0 ? `${ids.join(', ')}: ${text}` : text));
    // A narrow screen cuts the line, so a problem comes before the name of a working primary.
    if (word === health.state) texts.splice(primary && !health.ok ? texts.length : 0, 0, health.text);
    const node = found.flatMap((finding) => finding.nodes)[0] ?? nodes.find((one) => one.wasPrimary)?.id ?? null;
    return { level, word, text: texts.join(' · '), node };
  });
}

/** @param {Cluster} cluster */
export function isPaused(cluster) {
  return cluster.states.some((state) => state.word === 'PAUSED');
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
