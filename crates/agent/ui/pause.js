// Pausing the cluster, and resuming it.

import { h } from './dom.js';
import { iso, minute } from './format.js';
import { finish } from './outcome.js';
import { spanField } from './planned.js';

/** @import { PauseBody } from 'xenon-api' */
/** @import { Actions } from './actions.js' */

/** @param {Actions} actions */
export function pauseCluster(actions) {
  const form = { minutes: 0 };
  const until = () => Date.now() + form.minutes * 60_000;
  const pause = () => {
    /** @type {PauseBody} */
    const body = form.minutes > 0 ? { until: iso(until()) } : {};
    actions.send('Pausing…', '/api/v1/pause', { method: 'POST', body, changes: true }, finish);
  };
  actions.begin('Pause the cluster', () => ({
    content: [
      spanField('For how long', form.minutes, (minutes) => actions.edit(form, { minutes }), 'until I resume'),
      h(
        'p',
        { class: 'note warn' },
        h('strong', null, 'The consequence: '),
        'nobody is elected meanwhile. If the primary fails, there is no failover, and nobody can write. It is meant for work on the network or on all agents at once.',
      ),
    ],
    buttons: actions.confirm(
      `Pause: no failover until ${form.minutes > 0 ? minute(until()) : 'I resume'}`,
      pause,
    ),
  }));
}

/** @param {Actions} actions */
export function resumeCluster(actions) {
  const resume = () => actions.send('Resuming…', '/api/v1/resume', { method: 'POST', body: {}, changes: true }, finish);
  actions.begin('Resume the cluster', () => ({
    content: h(
      'p',
      null,
      'Elections and failovers are on again. If the primary has failed meanwhile, another node takes over at once.',
    ),
    buttons: actions.confirm('Resume', resume, { danger: false }),
  }));
}
