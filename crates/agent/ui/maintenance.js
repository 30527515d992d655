// Taking a node out until a time, and ending that.

import { h } from './dom.js';
import { iso, minute } from './format.js';
import { finish } from './outcome.js';
import { spanField } from './planned.js';

/** @import { MaintenanceBody, SwitchoverPlan } from 'xenon-api' */
/** @import { Actions } from './actions.js' */
/** @import { ClusterNode } from './model.js' */

/** @param {string} id */
const pathOf = (id) => `/api/v1/nodes/${encodeURIComponent(id)}/maintenance`;

/**
 * @param {Actions} actions
 * @param {ClusterNode} node
 */
export function beginMaintenance(actions, { id }) {
  const form = { minutes: 120 };
  const leads = () => actions.cluster().leader?.id === id;
  const until = () => Date.now() + form.minutes * 60_000;
  const begin = () => {
    /** @type {MaintenanceBody} */
    const body = { until: iso(until()), wait_ms: 10_000 };
    const request = { method: 'POST', body, changes: true, waitMs: 10_000 };
    actions.send(`Taking ${id} out…`, pathOf(id), request, finish);
  };
  const ask = () => {
    const body = { until: iso(until()), dry_run: true };
    actions.send('Asking who takes over…', pathOf(id), { method: 'POST', body }, (change, answer) => {
      const { target, hindrances = [] } = /** @type {SwitchoverPlan} */ (answer);
      change.step = 'plan';
      change.view = () => ({
        content: [
          h(
            'p',
            { class: 'note warn' },
            h('strong', null, 'The consequence: '),
            target
              ? `${target} becomes the primary in place of ${id}, whose clients have to connect again.`
              : `${id} does not lead any more: clients notice nothing.`,
          ),
          hindrances.length > 0 &&
            h('p', { class: 'note bad' }, `Current blockers (the switchover waits up to 10 s): ${hindrances.join('; ')}`),
        ],
        buttons: [actions.back(), actions.confirm(`Take ${id} out until ${minute(until())}`, begin)],
      });
    });
  };
  actions.begin(`Maintenance of ${id}`, () => ({
    content: [
      h(
        'p',
        null,
        'Until then it leads only if nobody else can, and its warnings are suppressed. A server that you shut down stays down. It still votes and acknowledges commits, so take out one node at a time.',
      ),
      spanField('For how long', form.minutes, (minutes) => actions.edit(form, { minutes })),
    ],
    buttons: leads()
      ? actions.next('Show who takes over (dry run)', ask)
      : actions.confirm(`Take ${id} out until ${minute(until())}`, begin, { danger: false }),
  }));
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
