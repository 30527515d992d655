// Pausing the cluster, and resuming it.

import { h } from './dom.js';
import { endOfSpan, selectField, SPANS } from './fields.js';
import { iso, minute } from './format.js';
import { finish, finishAs } from './outcome.js';

/** @import { PauseBody } from 'xenon-api' */
/** @import { Actions } from './actions.js' */

/** @param {Actions} actions */
export function pauseCluster(actions) {
  const form = { minutes: '' };
  actions.begin('Pause the cluster', () => {
    const until = form.minutes === '' ? null : endOfSpan(form.minutes);
    /** @type {PauseBody} */
    const body = until === null ? {} : { until: iso(until) };
    const then = until === null ? finish : finishAs(`The cluster is paused until ${minute(until)}.`);
    const pause = () => actions.send('Pausing…', 'api/v1/pause', { method: 'POST', body, changes: true }, then);
    return {
      content: [
        selectField(actions, form, 'minutes', 'For how long', [['', 'until I resume'], ...SPANS]),
        h(
          'p',
          { class: 'note warn' },
          h('strong', null, 'The consequence: '),
          'nobody is elected meanwhile. If the primary fails, there is no failover, and nobody can write. It is meant for work on the network or on all agents at once.',
        ),
      ],
      buttons: actions.confirm(`Pause: no failover until ${until === null ? 'I resume' : minute(until)}`, pause),
    };
  });
}

/** @param {Actions} actions */
export function resumeCluster(actions) {
  const resume = () => actions.send('Resuming…', 'api/v1/resume', { method: 'POST', body: {}, changes: true }, finish);
  actions.begin('Resume the cluster', () => ({
    content: h(
      'p',
      null,
      'Elections and failovers are on again. If the primary has failed meanwhile, another node takes over at once.',
    ),
    buttons: actions.confirm('Resume', resume, { danger: false }),
  }));
}
