// Scheduled switchovers: the field for the time, the note above the topology, and the dialog that calls one off.

import { h } from './dom.js';
import { inputField } from './fields.js';
import { clock, day, iso, minute, span } from './format.js';
import { finishAs } from './outcome.js';

/** @import { PlannedSwitchover } from 'xenon-api' */
/** @import { Actions } from './actions.js' */
/** @import { Content } from './dom.js' */
/** @import { Cluster } from './model.js' */

/** Agents accept no later time, days. */
const DAYS_MAX = 30;
const DAY_MS = 86_400_000;

/**
 * The field for its time.
 * @param {Actions} actions
 * @param {{ at: string }} form
 */
export function timeField(actions, form) {
  const local = (/** @type {number} */ unixMs) => `${day(unixMs)}T${clock(unixMs).slice(0, 5)}`;
  const attributes = { type: 'datetime-local', min: local(Date.now()), max: local(Date.now() + DAYS_MAX * DAY_MS) };
  return inputField(actions, form, 'at', 'When, by the clock of this browser (empty: now)', attributes);
}

/**
 * What the field's content means: null when it is empty, `iso` for the agent, `words` for the page.
 * @param {string} text
 */
export function laterTime(text) {
  const unixMs = new Date(text).getTime();
  return text === '' || Number.isNaN(unixMs) ? null : { iso: iso(unixMs), words: minute(unixMs) };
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
  return `The switchover to ${target}, scheduled for ${minute(planned.at_unix_ms)}${by}`;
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
    actions.send('Calling it off…', 'api/v1/switchover', { method: 'DELETE', changes: true }, finishAs('It is called off.'));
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
