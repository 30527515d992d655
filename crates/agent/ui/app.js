// The page as a whole: who is asked for what, what is kept of it, and when it is shown.

import { Actions } from './actions.js';
import { ask, keptLogin, Problem, setLogin, takeLinkedLogin, whenLoginRefused } from './api.js';
import { byId, h, show } from './dom.js';
import { add, eventsSection } from './events.js';
import { nextTheme, renderBanner, renderHead, theme } from './head.js';
import { EventFeed, isFresh, Poller } from './live.js';
import { hideLogin, showLogin } from './login.js';
import { beginMaintenance, endMaintenance } from './maintenance.js';
import { forceMajority, majorityNote } from './majority.js';
import { derive, isActive, isWitness, update } from './model.js';
import { learn, tell } from './names.js';
import { nodesTable } from './nodes.js';
import { problemLine } from './outcome.js';
import { pauseCluster, resumeCluster } from './pause.js';
import { cancelSwitchover, plannedNote } from './planned.js';
import { cancelRebuild, rebuild } from './rebuild.js';
import { pastOutages, reportsSection } from './reports.js';
import { endNotice, restartServers, rollingNote, setVariables, stopRolling } from './rolling.js';
import { openNode, openReport, Sheet } from './sheet.js';
import { emptyState } from './state.js';
import { switchOver } from './switchover.js';
import { topology } from './topology.js';

/** @import { Cluster as ClusterAnswer, ClusterNode as NodeAnswer, Event as ClusterEvent, Histories, Reports, Session } from 'xenon-api' */
/** @import { Cluster, ClusterNode } from './model.js' */

/** The agents are asked so often. They ask each other for it, within a second. */
const STATUS_INTERVAL_MS = 1_000;
const REPORTS_INTERVAL_MS = 30_000;
const HISTORY_INTERVAL_MS = 10_000;
const ANSWER_TIMEOUT_MS = 4_000;
/** The list of reports is fetched this long after an event that may belong to a failover: soon, and once more when it has ended. */
const REPORTS_DELAYS_MS = [800, 4_000];
/** Ages grow while nothing comes in. */
const DRAW_INTERVAL_MS = 500;
/** After these it may be another cluster: the agents are asked at once. */
const TURNS = new Set(['election', 'mysqld', 'handover', 'trouble']);
/** Of more nodes than these, and the asked one, the page does not follow the events. */
const FEEDS_MAX = 16;
/** Notices on the page at once. */
const NOTICES_MAX = 5;
const LOGIN_REFUSED = 'The agent does not accept this login any more. Log in again.';

/** A tree stands upright then, as it does with many replicas. */
const narrow = matchMedia('(max-width: 760px)');
let state = emptyState();
let loggedIn = false;
let drawing = false;
/** @type {ReturnType<typeof setTimeout> | null} */
let backgroundTimer = null;
/** @type {ReturnType<typeof setTimeout>[]} */
let reportsTimers = [];

const status = new Poller('api/v1/cluster', {
  everyMs: STATUS_INTERVAL_MS,
  timeoutMs: ANSWER_TIMEOUT_MS,
  onAnswer: (/** @type {Partial<ClusterAnswer> | null} */ answer, { at, tookMs, role }) => {
    // Behind an address that moves, an agent of another version may answer.
    if (!Array.isArray(answer?.nodes) || !answer.nodes.every((node) => node.row))
      throw new Problem({ title: 'Unexpected answer', detail: 'The agent’s answer has no rows.', hint: 'reload the page' });
    if (role) state.role = role;
    state.link = { at, tookMs, problem: null };
    take(answer.nodes, at);
    state.outage = answer.outage ? { told: answer.outage, at } : null;
    state.health = answer.health ?? null;
    const before = state.rolling;
    state.rolling = answer.rolling ?? null;
    if (state.rolling?.ended && before?.began_unix_ms === state.rolling.began_unix_ms && !before.ended)
      notice(...endNotice(state.rolling));
    draw();
  },
  onProblem: (problem) => {
    state.link.problem = problem;
    draw();
  },
});

const reports = new Poller('api/v1/reports?all=true', {
  everyMs: REPORTS_INTERVAL_MS,
  timeoutMs: ANSWER_TIMEOUT_MS,
  onAnswer: (/** @type {Partial<Reports> | null} */ answer) => {
    state.reports = answer?.reports ?? [];
    state.reportsUnanswered = answer?.unanswered ?? [];
    state.reportsProblem = null;
    draw();
    // Behind an address that moves with the primary, it is another one after a failover.
    whoAmI();
  },
  onProblem: (problem) => {
    state.reportsProblem = problem;
    draw();
  },
});

const histories = new Poller('api/v1/history', {
  everyMs: HISTORY_INTERVAL_MS,
  timeoutMs: ANSWER_TIMEOUT_MS,
  onAnswer: (/** @type {Partial<Histories> | null} */ answer, { at }) => {
    // What is known of a node that is away stays.
    for (const history of answer?.nodes ?? []) state.histories.set(history.id, { history, at });
    draw();
  },
  // The lines stay as they are.
  onProblem: () => {},
});

/** @param {ClusterEvent[]} events */
function happened(events) {
  add(state.events, events);
  // In the background the agent is asked seldom, and the title has to show a failover all the same. The answer of a moment ago may
  // not have it yet, hence the usual pause.
  const age = ageMs();
  if (document.hidden && age !== null) {
    backgroundTimer ??= setTimeout(
      () => {
        backgroundTimer = null;
        status.kick();
      },
      Math.max(0, STATUS_INTERVAL_MS - age),
    );
  }
  if (!document.hidden && events.some((event) => TURNS.has(event.kind))) status.hurry();
  if (events.some((event) => event.kind === 'election' || event.kind === 'handover')) fetchReportsSoon();
  draw();
}

const feed = new EventFeed({
  onEvents: (events, { gap }) => {
    state.gap ||= gap;
    happened(events);
  },
  onState: (how) => {
    state.feed = how;
    draw();
  },
});

/**
 * The events of the other nodes, by node: a failover is reported by the node that takes over.
 * @type {Map<string, EventFeed>}
 */
const others = new Map();

function followOthers() {
  // Until the asked one has said who it is, it could be among them.
  const wanted = state.asked === null ? [] : [...state.known.keys()].filter((node) => node !== state.asked);
  for (const [node, one] of others) {
    if (wanted.includes(node)) continue;
    one.stop();
    others.delete(node);
  }
  for (const node of wanted.slice(0, FEEDS_MAX)) {
    if (others.has(node)) continue;
    const one = new EventFeed({ node, onEvents: happened, onState: () => {} });
    others.set(node, one);
    one.start();
  }
}

const actions = new Actions(dialog('action'), {
  cluster: () => state.cluster,
  reports: () => state.reports ?? [],
  rolling: () => state.rolling,
  askedAt: () => state.link.at ?? 0,
  isCurrent,
  onChanged: () => {
    status.kick();
    fetchReportsSoon();
  },
  onNotice: notice,
  onReadOnly: () => {
    state.role = 'read';
    draw();
  },
});

const sheet = new Sheet(dialog('sheet'), {
  cluster: () => state.cluster,
  reports: () => state.reports ?? [],
  ageMs,
  isCurrent,
  buttons: nodeButtons,
  draw,
});

/** @param {string} id */
function dialog(id) {
  return /** @type {HTMLDialogElement} */ (byId(id));
}

/** The age of the last answer, by the browser's monotonic clock. */
function ageMs() {
  return state.link.at === null ? null : performance.now() - state.link.at;
}

function isCurrent() {
  const age = ageMs();
  return age !== null && isFresh(age, { failed: state.link.problem !== null, hidden: document.hidden });
}

/**
 * @param {NodeAnswer[]} nodes
 * @param {number} at    when they were asked for
 */
function take(nodes, at) {
  const silent = () => [...state.known].flatMap(([id, { error }]) => (error ? [id] : [])).join();
  const before = silent();
  state.known = update(state.known, nodes, at);
  // Each node keeps its own reports, so the list changes with the nodes that answer.
  if (silent() !== before) reports.hurry();
  learn(nodes.map(({ row }) => row));
  followOthers();
}

/** A report is written when the failover has ended, which may take a while yet. */
function fetchReportsSoon() {
  for (const timer of reportsTimers) clearTimeout(timer);
  reportsTimers = REPORTS_DELAYS_MS.map((ms) => setTimeout(() => reports.kick(), ms));
}

/**
 * @param {'ok' | 'bad'} level
 * @param {string} text
 */
function notice(level, text) {
  state.notices = [...state.notices, { level, text, key: `${performance.now()}` }].slice(-NOTICES_MAX);
  announce(text);
  draw();
}

/**
 * Says something to screen readers.
 * @param {string} text
 */
function announce(text) {
  byId('announcer').textContent = tell(text);
}

// ------------------------------------------------------------------------------------------------------------ drawing

/** Once a frame at most, however much comes in. */
function draw() {
  if (drawing) return;
  drawing = true;
  // A page in the background gets no frames.
  if (document.hidden) setTimeout(render, 1_000);
  else requestAnimationFrame(render);
}

function render() {
  drawing = false;
  renderControls();
  if (!loggedIn) return;
  const current = isCurrent();
  state.cluster = derive(state.known, performance.now(), current || state.link.at === null, state.outage, state.health);
  const { cluster } = state;
  document.body.classList.toggle('stale', !current);
  const freshness = { ageMs: ageMs(), current };
  renderHead(state, freshness, openNode);
  renderBanner(state, freshness, { nextAt: status.nextAt, onRetry: () => status.kick(), onDismiss: draw });
  if (state.link.at === null) {
    show(
      byId('topology'),
      h('h2', { id: 'topology-title' }, 'Topology'),
      h('p', { class: 'empty' }, state.link.problem ? problemLine(state.link.problem) : 'Asking the agent…'),
    );
  } else {
    show(
      byId('topology'),
      topology(cluster, {
        actions: clusterButtons(cluster),
        past: pastOutages(state.reports ?? [], openReport),
        notes: [
          majorityNote(cluster, mayOperate() && noteButton('Go on without them…', forceMajority)),
          rollingNote(state.rolling, cluster, mayOperate() && noteButton('Stop it…', stopRolling)),
          plannedNote(cluster, maySwitchOver() && noteButton('Call it off…', cancelSwitchover)),
        ],
        onOpen: openNode,
        histories: state.histories,
        narrow: narrow.matches,
      }),
    );
    show(byId('nodes'), nodesTable(cluster, { onOpen: openNode }));
  }
  // A stream of an agent that hangs stays open, and is silent.
  show(
    byId('events'),
    eventsSection(current ? state : { ...state, feed: 'waiting' }, {
      onFilter: (change) => {
        Object.assign(state.filter, change);
        draw();
      },
      onHold: () => {
        state.held = state.held ? null : state.events.slice();
        draw();
      },
    }),
  );
  show(byId('reports'), reportsSection(state, { onOpen: openReport }));
  sheet.render();
  actions.render();
  announceChanges(cluster);
}

/**
 * Only what has changed is said aloud, once.
 * @param {Cluster} cluster
 */
function announceChanges(cluster) {
  if (state.link.at === null) return;
  const primary = cluster.primary?.id ?? null;
  const states = cluster.states.map((one) => one.word).join(', ');
  const { announced } = state;
  const parts = [];
  if (isCurrent() && announced.primary !== undefined && announced.primary !== primary)
    parts.push(primary ? `${primary} is the primary now.` : 'There is no primary.');
  if (announced.states !== undefined && announced.states !== states)
    parts.push(`The cluster: ${states.toLowerCase()}.`);
  if (parts.length > 0) announce(parts.join(' '));
  if (isCurrent()) announced.primary = primary;
  announced.states = states;
}

// ------------------------------------------------------------------------------------------------------------ buttons

function maySwitchOver() {
  return state.role !== 'read';
}

function mayOperate() {
  return maySwitchOver() && state.role !== 'switchover';
}

/**
 * A button that opens the dialog of a change.
 * @param {string} key
 * @param {string} label
 * @param {() => void} run
 * @param {boolean} disabled
 */
function changeButton(key, label, run, disabled) {
  return h('button', { type: 'button', key, disabled, 'aria-haspopup': 'dialog', on: { click: run } }, label);
}

/** @param {Cluster} cluster */
function clusterButtons(cluster) {
  if (!maySwitchOver()) return h('span', { class: 'aside', key: 'role' }, 'read-only login');
  const off = !isCurrent() || cluster.id === null;
  const paused = cluster.isPaused;
  const isBlocked = off || !cluster.primary || paused;
  const switchover = changeButton('switchover', 'Switch over…', () => switchOver(actions), isBlocked);
  if (!mayOperate()) return [switchover];
  return [
    switchover,
    paused
      ? changeButton('resume', 'Resume…', () => resumeCluster(actions), off)
      : changeButton('pause', 'Pause…', () => pauseCluster(actions), off),
    changeButton('restart', 'Restart servers…', () => restartServers(actions), isBlocked),
    changeButton('set', 'Set variables…', () => setVariables(actions), isBlocked),
  ];
}

/**
 * A button in a note above the topology.
 * @param {string} label
 * @param {(actions: Actions) => void} run
 */
function noteButton(label, run) {
  return h(
    'button',
    {
      type: 'button',
      class: 'small',
      disabled: !isCurrent(),
      'aria-haspopup': 'dialog',
      on: { click: () => run(actions) },
    },
    label,
  );
}

/** @param {ClusterNode} node */
function nodeButtons(node) {
  if (!maySwitchOver() || !node.answers || isWitness(node)) return [];
  const { id, row } = node;
  const { job } = node.status;
  const off = !isCurrent();
  const cannot = state.cluster.isPaused || Boolean(row.cannot_lead);
  return [
    row.role_code === 'replica' &&
      changeButton('switchover', 'Make it the primary…', () => switchOver(actions, id), off || cannot),
    mayOperate() &&
      (job?.kind === 'rebuild' && isActive(job)
        ? changeButton('cancel', 'Stop its rebuild…', () => cancelRebuild(actions, id), off)
        : row.role_code !== 'primary' && changeButton('rebuild', 'Rebuild…', () => rebuild(actions, id), off)),
    row.role_code === 'maintenance'
      ? changeButton('maintenance', 'End maintenance…', () => endMaintenance(actions, node), off)
      : changeButton('maintenance', 'Maintenance…', () => beginMaintenance(actions, node), off),
  ];
}

// ---------------------------------------------------------------------------------------------- theme, login, begin

function renderControls() {
  const changeTheme = () => {
    nextTheme();
    draw();
  };
  show(
    byId('controls'),
    h('button', { type: 'button', class: 'small', key: 'theme', on: { click: changeTheme } }, `Theme: ${theme()}`),
    loggedIn &&
      h('button', { type: 'button', class: 'small', key: 'logout', on: { click: () => logOut(null) } }, 'Log out'),
  );
}

/** @param {string | null} why */
function logOut(why) {
  forget();
  showLogin(byId('login'), { onDone: begin, why });
}

/** Neither the login nor anything of the cluster stays on the page. */
function forget() {
  setLogin(null, false);
  loggedIn = false;
  for (const one of [status, reports, histories, feed, ...others.values()]) one.stop();
  others.clear();
  for (const timer of reportsTimers) clearTimeout(timer);
  actions.dialog.close();
  sheet.close();
  state = emptyState();
  byId('page').hidden = true;
  for (const id of ['topology', 'nodes', 'events', 'reports', 'banner', 'states', 'link', 'cluster']) show(byId(id));
  document.body.classList.remove('stale');
  document.title = 'Xenon';
  renderControls();
}

/**
 * Logs in without the form. One request tests the login first: the agent counts each refusal, and all that the page asks at
 * its start would soon lock this address out.
 * @param {string} login
 */
async function logInWith(login) {
  try {
    await ask('api/v1/session', { login });
  } catch (error) {
    // The page reports any other problem, and keeps asking.
    if (Problem.from(error).status === 401) {
      logOut(LOGIN_REFUSED);
      return;
    }
  }
  if (loggedIn) forget();
  setLogin(login, true);
  begin();
}

function begin() {
  loggedIn = true;
  hideLogin(byId('login'));
  byId('page').hidden = false;
  state = emptyState();
  status.start();
  reports.start();
  histories.start();
  feed.restart();
  draw();
  byId('content').focus({ preventScroll: true });
  sheet.followAddress();
  whoAmI();
}

/** Asks for the login's role. An agent that does not say it shows it by its first refusal. */
async function whoAmI() {
  try {
    const { value } = await ask('api/v1/session');
    const { role, node } = /** @type {Partial<Session>} */ (value);
    if (role === 'read' || role === 'switchover' || role === 'operate') state.role = role;
    if (typeof node === 'string') state.asked = node;
    draw();
  } catch {
    // Not known then.
  }
}

whenLoginRefused(() => {
  if (loggedIn) logOut(LOGIN_REFUSED);
});
window.addEventListener('hashchange', () => {
  const login = takeLinkedLogin();
  if (login) logInWith(login);
  else if (loggedIn) sheet.followAddress();
});
setInterval(() => {
  if (loggedIn && !document.hidden) draw();
}, DRAW_INTERVAL_MS);
document.addEventListener('visibilitychange', () => {
  // Drawn when it is answered, or by the next tick: what is shown is as old as the time spent in the background.
  if (loggedIn && !document.hidden) status.kick();
});

const firstLogin = takeLinkedLogin() ?? keptLogin();
if (firstLogin) logInWith(firstLogin);
else logOut(null);
