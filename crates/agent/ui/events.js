// The events of all nodes, newest first, with filters.

import { h } from './dom.js';
import { clock, day, isNumber, iso, millis, number, zone } from './format.js';
import { tell } from './names.js';

/** @import { Event as ClusterEvent, EventKind } from 'xenon-api' */
/** @import { Description } from './dom.js' */
/** @import { State } from './state.js' */
/**
 * An event in the list; its key is its own among the events of all nodes.
 * @typedef {ClusterEvent & { key: string }} Entry
 */
/**
 * What an event must be to be shown; empty: anything. Without `steps` those are left out that say how something was done.
 * @typedef {{ kind: string, node: string, text: string, steps: boolean }} Filter
 */

/** So many are kept, and as many steps. */
const EVENTS_MAX = 500;
/** @type {EventKind[]} */
const KINDS = ['election', 'step', 'mysqld', 'config', 'handover', 'operator', 'hook', 'job', 'trouble', 'agent'];
/** Shown when they are asked for. */
const STEPS = new Set(['step', 'config']);

/** @type {WeakMap<Entry, Description>} */
const rows = new WeakMap();

/**
 * Adds events to a list that is newest first, each once, and keeps it bounded. Whether a restarted agent goes on counting or
 * begins again, its events are told apart by number and time. Those of several nodes are in the order of their clocks.
 * @param {Entry[]} list
 * @param {ClusterEvent[]} events
 */
export function add(list, events) {
  const there = new Set(list.map((event) => event.key));
  const fresh = events
    .map((event) => ({ ...event, key: `${event.node}-${event.seq}-${event.unix_ms}` }))
    .filter((event) => !there.has(event.key));
  if (fresh.length === 0) return;
  list.unshift(...fresh.reverse());
  // What comes in again after a break may be older than what is there.
  list.sort((a, b) => b.unix_ms - a.unix_ms || compare(a.node, b.node) || b.seq - a.seq);
  // Steps are most of them, and must not crowd the others out.
  const left = { steps: EVENTS_MAX, others: EVENTS_MAX };
  const kept = list.filter((event) => (STEPS.has(event.kind) ? left.steps-- : left.others--) > 0);
  list.splice(0, list.length, ...kept);
}

/**
 * @param {string} a
 * @param {string} b
 */
function compare(a, b) {
  return a < b ? -1 : Number(a > b);
}

/**
 * Those that the filter lets through.
 * @param {Entry[]} list
 * @param {Filter} filter
 */
function filtered(list, { kind, node, text, steps }) {
  const wanted = text.trim().toLowerCase();
  return list.filter((event) => {
    const isShown = kind === '' ? steps || !STEPS.has(event.kind) : event.kind === kind;
    const fits = isShown && (node === '' || event.node === node);
    return fits && (wanted === '' || `${event.text}\n${tell(event.text)}`.toLowerCase().includes(wanted));
  });
}

/** Sign, words and level for how the events come. */
const FEED = {
  live: ['●', 'live', 'good'],
  polling: ['◐', 'polled every 2 s', 'good'],
  waiting: ['✕', 'not connected', 'bad'],
  held: ['❚❚', 'held', 'warn'],
};

/**
 * @param {State} state
 * @param {{ onFilter: (change: Partial<Filter>) => void, onHold: () => void }} callbacks
 */
export function eventsSection(state, { onFilter, onHold }) {
  const { filter, held, feed, gap } = state;
  const list = held ?? state.events;
  const seen = filtered(list, filter);
  const nodes = [...new Set([...state.events.map((event) => event.node), filter.node].filter(Boolean))].sort();
  const [sign, word, level] = FEED[held ? 'held' : feed];
  const before = held ? state.events.findIndex((event) => event.key === held[0]?.key) : 0;
  const waiting = filtered(state.events.slice(0, Math.max(0, before)), filter).length;
  return [
    h(
      'div',
      { class: 'section-head' },
      h('h2', { id: 'events-title' }, 'Events'),
      h('span', { class: `feed ${level}` }, h('span', { 'aria-hidden': 'true' }, `${sign} `), word),
      h(
        'label',
        { class: 'check' },
        h('input', {
          type: 'checkbox',
          checked: filter.steps,
          on: { change: (event) => onFilter({ steps: event.currentTarget.checked }) },
        }),
        h('span', null, 'Steps'),
      ),
      h(
        'button',
        { type: 'button', class: 'small', 'aria-pressed': held ? 'true' : 'false', on: { click: onHold } },
        held ? `Go on${waiting > 0 ? ` (${waiting} new)` : ''}` : 'Hold',
      ),
    ),
    h(
      'div',
      { class: 'filters', role: 'group', 'aria-label': 'Filter the events' },
      select('Kind', filter.kind, ['', ...KINDS], (kind) => onFilter({ kind })),
      select('Node', filter.node, ['', ...nodes], (node) => onFilter({ node })),
      h(
        'label',
        { class: 'grow' },
        h('span', null, 'Text'),
        h('input', {
          type: 'search',
          id: 'event-text',
          autocomplete: 'off',
          maxlength: 100,
          on: { input: (event) => onFilter({ text: event.currentTarget.value }) },
        }),
      ),
    ),
    gap && h('p', { class: 'aside' }, 'Some older events were dropped before this page saw them.'),
    seen.length === 0 &&
      h('p', { class: 'empty' }, list.length === 0 ? 'No events yet.' : 'No event matches the filter.'),
    h(
      'div',
      {
        class: 'log',
        role: 'log',
        'aria-live': 'polite',
        'aria-relevant': 'additions',
        'aria-label': 'Events, newest first',
        tabindex: '0',
      },
      h('ol', { class: 'events' }, seen.map(row)),
    ),
    h(
      'p',
      { class: 'aside' },
      `${number(seen.length)} of ${number(list.length)} shown; the newest of all nodes, in ${zone()}`,
    ),
  ];
}

/**
 * @param {string} label
 * @param {string} value
 * @param {string[]} choices
 * @param {(value: string) => void} onChange
 */
function select(label, value, choices, onChange) {
  return h(
    'label',
    null,
    h('span', null, label),
    h(
      'select',
      { on: { change: (event) => onChange(event.currentTarget.value) } },
      choices.map((choice) =>
        h('option', { value: choice, key: `:${choice}`, selected: choice === value }, choice === '' ? 'all' : choice),
      ),
    ),
  );
}

/**
 * One event; the same description for the same event, so that it is not compared again.
 * @param {Entry} event
 */
function row(event) {
  let made = rows.get(event);
  if (!made) {
    made = eventRow(event, event.key);
    rows.set(event, made);
  }
  return made;
}

/**
 * @param {ClusterEvent} event
 * @param {string} key
 */
export function eventRow(event, key) {
  const since = isNumber(event.since_start_ms) ? `+${millis(event.since_start_ms)}` : null;
  return h(
    'li',
    { key, class: `event ${KINDS.includes(event.kind) ? event.kind : ''}` },
    h(
      'div',
      { class: 'event-head' },
      h('time', { datetime: iso(event.unix_ms), title: day(event.unix_ms) }, clock(event.unix_ms)),
      h('span', { class: 'kind' }, event.kind),
      h('span', { class: 'where' }, event.node),
      since && h('span', { class: 'since' }, since),
    ),
    // A change of the member list says which name an endpoint has.
    h('p', { 'data-exact': event.kind === 'config' }, event.text),
  );
}
