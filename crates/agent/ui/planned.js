// Scheduled switchovers: the field for the time, the note above the topology, and the dialog that calls one off.

import { h } from './dom.js';
import { clock, day, iso, moment, span } from './format.js';
import { finish } from './outcome.js';

/** @import { PlannedSwitchover } from 'xenon-api' */
/** @import { Actions } from './actions.js' */
/** @import { Content } from './dom.js' */
/** @import { Cluster } from './model.js' */

/** Agents accept no later time, days. */
const DAYS_MAX = 30;
const DAY_MS = 86_400_000;

/**
 * The field for its time; `text` is its content.
 * @param {string} text
 * @param {(text: string) => void} onInput
 */
export function timeField(text, onInput) {
  const local = (/** @type {number} */ unixMs) => `${day(unixMs)}T${clock(unixMs).slice(0, 5)}`;
  return h(
    'label',
    { class: 'field' },
    h('span', null, 'When, by the clock of this browser (empty: now)'),
    h('input', {
      type: 'datetime-local',
      min: local(Date.now()),
      max: local(Date.now() + DAYS_MAX * DAY_MS),
      value: text,
      on: { input: (event) => onInput(event.currentTarget.value) },
    }),
  );
}

/** How long something may last, minutes. */
const SPANS = [
  [30, '30 minutes'],
  [60, '1 hour'],
  [120, '2 hours'],
  [240, '4 hours'],
  [480, '8 hours'],
  [1440, '1 day'],
  [10_080, '1 week'],
];

/**
 * The field for how long something lasts, minutes; with `forever` it may have no end, which is 0.
 * @param {string} label
 * @param {number} minutes
 * @param {(minutes: number) => void} onChange
 */
export function spanField(label, minutes, onChange, forever = '') {
  const choices = forever === '' ? SPANS : [[0, forever], ...SPANS];
  return h(
    'label',
    { class: 'field' },
    h('span', null, label),
    h(
      'select',
      { on: { change: (event) => onChange(Number(event.currentTarget.value)) } },
      choices.map(([value, words]) => h('option', { value, key: `:${value}`, selected: value === minutes }, words)),
    ),
  );
}

/**
 * What the field's content means: null when it is empty, `iso` for the agent, `words` for the page.
 * @param {string} text
 */
export function laterTime(text) {
  const unixMs = new Date(text).getTime();
  return text === '' || Number.isNaN(unixMs) ? null : { iso: iso(unixMs), words: moment(unixMs) };
}

/**
 * The one that a node of the cluster reports.
 * @param {Cluster} cluster
 */
function plannedIn(cluster) {
  const found = cluster.nodes.filter((node) => node.answers).find((node) => node.status.planned_switchover);
  return found?.status.planned_switchover ?? null;
}

/** @param {PlannedSwitchover} planned */
function sentenceStart(planned) {
  const by = planned.by ? ` by ${planned.by}` : '';
  const target = planned.target ?? 'the best node at that time';
  return `The switchover to ${target}, scheduled for ${moment(planned.at_unix_ms)}${by}`;
}

/**
 * A line about it, with `button` to call it off.
 * @param {Cluster} cluster
 * @param {Content} button
 */
export function plannedNote(cluster, button) {
  const planned = plannedIn(cluster);
  if (!planned) return null;
  const how = planned.begun
    ? 'has started, and waits for blockers.'
    : `starts in ${span((planned.at_unix_ms - Date.now()) / 1000)}.`;
  return h('div', { key: 'planned', class: 'note planned' }, h('p', null, `${sentenceStart(planned)}, ${how}`), button);
}

/** @param {Actions} actions */
export function cancelSwitchover(actions) {
  const cancel = () =>
    actions.send('Calling it off…', '/api/v1/switchover', { method: 'DELETE', changes: true }, finish);
  actions.begin('Call the scheduled switchover off', () => {
    const planned = plannedIn(actions.cluster());
    return {
      content: h(
        'p',
        null,
        planned ? `${sentenceStart(planned)}, will not take place. The primary stays.` : 'None is scheduled.',
      ),
      buttons: actions.confirm('Call it off', cancel, { disabled: !planned }),
    };
  });
}
