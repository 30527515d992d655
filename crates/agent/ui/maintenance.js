// Taking a node out until a time, and ending that.

import { h } from './dom.js';
import { endOfSpan, selectField, SPANS } from './fields.js';
import { iso, minute } from './format.js';
import { finish, finishAs } from './outcome.js';

/** @import { MaintenanceBody, SwitchoverPlan } from 'xenon-api' */
/** @import { Actions, StepView } from './actions.js' */
/** @import { ClusterNode } from './model.js' */

/** The switchover away from a leader waits this long for its blockers. */
const WAIT_MS = 10_000;

/** @param {string} id */
const pathOf = (id) => `api/v1/nodes/${encodeURIComponent(id)}/maintenance`;

/**
 * @param {Actions} actions
 * @param {ClusterNode} node
 */
export function beginMaintenance(actions, { id }) {
  const form = { minutes: '120' };
  actions.begin(`Maintenance of ${id}`, () => {
    const until = endOfSpan(form.minutes);
    const preview = () =>
      actions.preview(pathOf(id), { until: iso(until) }, (/** @type {SwitchoverPlan} */ plan) =>
        planView(actions, id, until, plan),
      );
    return {
      content: [
        h(
          'p',
          null,
          'Until then it leads only if nobody else can, and its warnings are suppressed. A server that you shut down stays down. It still votes and acknowledges commits, so take out one node at a time.',
        ),
        selectField(actions, form, 'minutes', 'For how long', SPANS),
      ],
      buttons:
        actions.cluster().leader?.id === id
          ? actions.next('Show who takes over (dry run)', preview)
          : takeOut(actions, id, until, false),
    };
  });
}

/**
 * @param {Actions} actions
 * @param {string} id
 * @param {number} until
 * @param {SwitchoverPlan} plan
 * @returns {StepView}
 */
function planView(actions, id, until, { target, hindrances = [] }) {
  return {
    content: [
      h(
        'p',
        { class: 'note warn' },
        h('strong', null, 'The consequence: '),
        target
          ? `${target} becomes the primary in place of ${id}, whose clients have to connect again. The switchover waits up to ${WAIT_MS / 1000} s for blockers.`
          : `${id} does not lead any more: clients notice nothing.`,
      ),
      hindrances.length > 0 && h('p', { class: 'note bad' }, `Current blockers: ${hindrances.join('; ')}`),
    ],
    buttons: [actions.back(), takeOut(actions, id, until, true)],
  };
}

/**
 * @param {Actions} actions
 * @param {string} id
 * @param {number} until
 * @param {boolean} danger
 */
function takeOut(actions, id, until, danger) {
  /** @type {MaintenanceBody} */
  const body = { until: iso(until), wait_ms: WAIT_MS };
  const request = { method: 'POST', body, changes: true, waitMs: WAIT_MS };
  const then = finishAs(`${id} is in maintenance until ${minute(until)}.`);
  const begin = () => actions.send(`Taking ${id} out…`, pathOf(id), request, then);
  return actions.confirm(`Take ${id} out until ${minute(until)}`, begin, { danger });
}

/**
 * @param {Actions} actions
 * @param {ClusterNode} node
 */
export function endMaintenance(actions, { id }) {
  const end = () => actions.send('Ending it…', pathOf(id), { method: 'DELETE', changes: true }, finish);
  actions.begin(`End the maintenance of ${id}`, () => ({
    content: h('p', null, 'It can lead again, its warnings are shown, and its server is started if it is down.'),
    buttons: actions.confirm('End it', end, { danger: false }),
  }));
}
