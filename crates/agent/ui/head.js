// The top of the page: which cluster, how it is, how old that is, and what went wrong.

import { byId, h, show } from './dom.js';
import { number, span } from './format.js';
import { problemLine } from './outcome.js';

/** @import { ClusterState, CurrentOutage } from './model.js' */
/** @import { State } from './state.js' */
/**
 * How old what is shown is, null when there was no answer yet; and whether that is current.
 * @typedef {{ ageMs: number | null, current: boolean }} Freshness
 */

/** What is older is not called up to date. */
const UP_TO_DATE_MAX_MS = 2_500;
/** An agent that takes longer is said to. */
const SLOW_ANSWER_MS = 1_500;
/** Links to other dashboards. */
const LINKS_MAX = 20;

/**
 * The states of the cluster, and how old they are. `onOpen` opens a node.
 * @param {State} state
 * @param {Freshness} freshness
 * @param {(id: string) => void} onOpen
 */
export function renderHead(state, { ageMs, current }, onOpen) {
  const { cluster } = state;
  const names = shortNames(state);
  const name = cluster.id ? `cluster ${names.cluster ?? cluster.id.slice(0, 8)}` : '';
  show(
    byId('cluster'),
    name,
    cluster.term > 0 && ` · term ${number(cluster.term)}`,
    state.asked && ` · seen by ${names.node ?? state.asked}`,
  );
  /** @type {ClusterState[]} */
  const states = state.link.at === null ? [{ level: 'off', word: 'NOT KNOWN', text: 'no answer yet' }] : cluster.states;
  show(
    byId('states'),
    current && state.outage && clock(state.outage),
    h(
      'ul',
      null,
      states.map((one) => h('li', { key: one.word, class: one.level }, stateLine(one, onOpen))),
    ),
  );
  const isNew = ageMs !== null && ageMs < UP_TO_DATE_MAX_MS;
  const old = ageMs === null ? 'no answer yet' : `last answer ${span(ageMs / 1000)} ago`;
  show(
    byId('link'),
    h(
      'span',
      { class: current ? (isNew ? 'good' : 'late') : 'lost' },
      h('span', { 'aria-hidden': 'true' }, current ? '● ' : '✕ '),
      isNew ? 'up to date' : old,
    ),
    state.link.tookMs >= SLOW_ANSWER_MS &&
      current &&
      h('span', { class: 'late' }, ` (answers take ${span(state.link.tookMs / 1000)})`),
  );
  document.title = [states[0].word, names.cluster, names.node ?? 'Xenon'].filter(Boolean).join(' · ');
}

/**
 * What the configurations call the cluster and the asked node.
 * @param {State} state
 */
function shortNames(state) {
  const statuses = state.cluster.nodes.map((node) => node.status);
  const asked = statuses.find((status) => status?.id === state.asked);
  const named = [asked, ...statuses].find((status) => status?.cluster_name);
  return { cluster: named?.cluster_name, node: asked?.name };
}

/**
 * How long clients have not been able to write. It goes on by itself between two answers.
 * @param {CurrentOutage} outage
 */
function clock({ told, at }) {
  const seconds = (told.for_ms + performance.now() - at) / 1000;
  return h(
    'p',
    { key: 'outage', class: 'outage', role: 'timer' },
    'No writes for ',
    told.at_least && 'at least ',
    h('strong', null, span(seconds)),
  );
}

/**
 * A state, which leads to the node that it is about.
 * @param {ClusterState} state
 * @param {(id: string) => void} onOpen
 */
function stateLine({ word, text, node }, onOpen) {
  const words = [h('strong', null, word), ' ', h('span', null, text)];
  if (!node) return h('span', { class: 'state-line', title: text }, words);
  return h(
    'button',
    { type: 'button', class: 'state-line', title: text, 'aria-haspopup': 'dialog', on: { click: () => onOpen(node) } },
    words,
  );
}

/**
 * Notices, and what is wrong with the connection: `nextAt` is when the agent is asked next (null: it is being asked), `onRetry`
 * asks it at once.
 * @param {State} state
 * @param {Freshness} freshness
 * @param {{ nextAt: number | null, onRetry: () => void, onDismiss: () => void }} options
 */
export function renderBanner(state, { ageMs, current }, { nextAt, onRetry, onDismiss }) {
  const parts = state.notices.map((one) =>
    h(
      'div',
      { key: one.key, class: `note ${one.level}` },
      h('p', null, one.text),
      h(
        'button',
        {
          type: 'button',
          class: 'small',
          on: {
            click: () => {
              state.notices = state.notices.filter((other) => other !== one);
              onDismiss();
            },
          },
        },
        'Dismiss',
      ),
    ),
  );
  const { problem } = state.link;
  if (problem && !current) {
    const next = nextAt === null ? 'trying now' : `next try in ${span(Math.ceil((nextAt - performance.now()) / 1000))}`;
    parts.unshift(
      h(
        'div',
        { key: 'link', class: 'note bad lost' },
        h(
          'p',
          null,
          h(
            'strong',
            null,
            ageMs === null ? 'No answer. ' : `Not current: the last answer came ${span(ageMs / 1000)} ago. `,
          ),
          problemLine(problem),
          ` (${next})`,
        ),
        h('button', { type: 'button', class: 'small', on: { click: onRetry } }, 'Try now'),
        elsewhere(state),
      ),
    );
  }
  show(byId('banner'), parts);
}

/**
 * The other nodes' dashboards, supposed that they listen on the same port.
 * @param {State} state
 */
function elsewhere(state) {
  // Below a proxy's prefix, this page's address says nothing about the agents' own.
  if (location.pathname !== '/') return null;
  const links = state.cluster.ids
    .filter((id) => id !== state.asked)
    .map((id) => /^(\[[0-9a-f:.]+\]|[a-z0-9.-]+):\d{1,5}$/i.exec(id)?.[1])
    .filter((host) => host !== undefined && host.toLowerCase() !== location.hostname.toLowerCase())
    .map((host) => `${location.protocol}//${host}${location.port ? `:${location.port}` : ''}/`);
  if (links.length === 0) return null;
  return h(
    'p',
    null,
    'The dashboards of the other nodes: ',
    [...new Set(links)]
      .slice(0, LINKS_MAX)
      .map((link, index) => [index > 0 ? ', ' : '', h('a', { key: link, href: link, rel: 'noreferrer' }, link)]),
  );
}

const THEMES = ['auto', 'light', 'dark'];

/** What is chosen: auto is what the system says. */
export function theme() {
  return document.documentElement.dataset.theme ?? 'auto';
}

/** Chooses the next one, and keeps the choice. */
export function nextTheme() {
  const next = THEMES[(THEMES.indexOf(theme()) + 1) % THEMES.length];
  if (next === 'auto') delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = next;
  try {
    localStorage.setItem('xenon-theme', next);
  } catch {
    // Then it is for this visit only.
  }
}
