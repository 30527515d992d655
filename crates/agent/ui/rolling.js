// Work on all servers in turn: restarts, and variables. An agent sees to the order; this page shows the steps first, and then
// how far it is.

import { h } from './dom.js';
import { EXACT_TEXT, inputField, selectField } from './fields.js';
import { isWitness } from './model.js';
import { done, follow, waiting } from './outcome.js';
import { items, request } from './parts.js';

/** @import { RestartBody, RollingPlan, RollingWork, SetBody } from 'xenon-api' */
/** @import { Actions, StepView } from './actions.js' */
/** @import { Content } from './dom.js' */
/** @import { Choice } from './fields.js' */
/** @import { Cluster } from './model.js' */

const PATH = 'api/v1/rolling';
/** Lines of the work that are shown while it goes on. */
const SAID_MAX = 6;

/**
 * One piece of work on its way through the dialog; `values` shows its body.
 * @typedef {{ path: string, body: RestartBody | SetBody, values: Record<string, string>, consent: string }} Task
 */

/** @param {Actions} actions */
export function restartServers(actions) {
  const form = { node: '' };
  const preview = () =>
    askForSteps(actions, {
      path: `${PATH}/restart`,
      body: form.node === '' ? {} : { nodes: [form.node] },
      values: { Restart: form.node || 'all servers' },
      consent: 'Restart in this order',
    });
  /** @returns {Choice[]} */
  const nodes = () => actions.cluster().nodes.filter((node) => !isWitness(node)).map(({ id }) => [id, id]);
  actions.begin('Restart servers', () => ({
    content: [
      h(
        'p',
        null,
        'Use this to apply a changed option file. Each server restarts when the one before has caught up, the primary’s last. Nothing happens before you have seen the steps.',
      ),
      selectField(actions, form, 'node', 'Which', [['', 'all servers'], ...nodes()]),
    ],
    buttons: actions.next('Show the steps (dry run)', preview),
  }));
}

/** @param {Actions} actions */
export function setVariables(actions) {
  const form = { text: '' };
  const preview = () => {
    const settings = form.text.trim().split(/\s+/);
    const values = { Set: settings.join(' ') };
    askForSteps(actions, { path: `${PATH}/set`, body: { settings }, values, consent: 'Set on all nodes' });
  };
  actions.begin('Set variables on all servers', () => ({
    content: [
      h(
        'p',
        null,
        'The values are persisted. Every server validates them first; nothing happens before you have seen the steps.',
      ),
      inputField(actions, form, 'text', 'Variables, as in an option file: max_connections=500 innodb_io_capacity=2000', {
        ...EXACT_TEXT,
        required: true,
        maxlength: 2000,
      }),
    ],
    buttons: actions.next('Show the steps (dry run)', preview),
  }));
}

/**
 * @param {Actions} actions
 * @param {Task} task
 */
function askForSteps(actions, task) {
  actions.preview(task.path, task.body, (/** @type {RollingPlan} */ plan) => planView(actions, task, plan));
}

/**
 * @param {Actions} actions
 * @param {Task} task
 * @param {RollingPlan} plan
 * @returns {StepView}
 */
function planView(actions, task, plan) {
  const isBlocked = plan.hindrances.length > 0;
  return {
    content: [
      request(task.values),
      h('h3', null, 'What would be done'),
      h('ol', { class: 'lines plan' }, items(plan.steps)),
      isBlocked
        ? h(
            'div',
            { class: 'note bad' },
            h('h3', null, 'Blockers now'),
            h('ul', null, items(plan.hindrances)),
            h('p', null, 'The operation cannot start until these are resolved.'),
          )
        : h('p', { class: 'note ok' }, '✓ No blockers.'),
      plan.notes.length > 0 && h('ul', { class: 'lines' }, items(plan.notes)),
      plan.consequence &&
        h('p', { class: 'note warn' }, h('strong', null, 'The consequence: '), `${plan.consequence}.`),
    ],
    buttons: [
      actions.back(),
      actions.confirm(task.consent, () => begin(actions, task, plan), { disabled: isBlocked }),
    ],
  };
}

/**
 * @param {Actions} actions
 * @param {Task} task
 * @param {RollingPlan} plan
 */
function begin(actions, task, plan) {
  const before = actions.rolling()?.began_unix_ms;
  // Whoever has read that servers restart agrees to it.
  const body = 'settings' in task.body ? { ...task.body, restart: plan.consequence !== null } : task.body;
  const begun = () => (actions.rolling()?.began_unix_ms === before ? null : actions.rolling());
  const end = () => {
    const work = begun();
    if (!work?.ended) return null;
    return work.ended.ok ? done(work.ended.message) : stopped(work);
  };
  const progress = () => {
    const work = begun();
    return work ? [lines(work), h('p', null, 'It continues if you close this dialog.')] : waiting('It has begun…');
  };
  actions.send('Beginning…', task.path, { method: 'POST', body, changes: true }, (change, answer) =>
    follow(change, answer, end, progress),
  );
}

/** @param {RollingWork} work */
function lines(work) {
  return h('ol', { class: 'lines said', role: 'status' }, items(work.said.slice(-SAID_MAX)));
}

/** @param {RollingWork} work */
function stopped({ ended }) {
  return h(
    'div',
    { class: 'note bad', role: 'status' },
    h('p', null, h('strong', null, 'It has stopped: '), ended?.message ?? ''),
    ended?.cure && h('p', null, h('strong', null, 'How to go on: '), ended.cure),
  );
}

/**
 * A line about the work under way, with `button` to stop it. Of work that another agent or `xenoncli` drives, the nodes know
 * the present step from its claim.
 * @param {RollingWork | null} work
 * @param {Cluster} cluster
 * @param {Content} button
 */
export function rollingNote(work, cluster, button) {
  const note = (/** @type {string} */ what, /** @type {string} */ by, /** @type {string | undefined} */ now) =>
    h(
      'div',
      { key: 'rolling', class: 'note planned' },
      h('p', null, h('strong', null, what), `, asked by ${by}${now ? `: ${now}` : ''}`),
      button,
    );
  if (work && !work.ended) return note(work.what, work.by, work.said.at(-1));
  const claim = rollingClaim(cluster);
  if (!claim?.progress) return null;
  return note(claim.operation === 'upgrade' ? 'rolling upgrade' : 'rolling operation', claim.by, claim.progress);
}

/** @param {Cluster} cluster */
function rollingClaim(cluster) {
  return cluster.nodes.map((node) => (node.answers ? node.status.claim : null)).find((claim) => claim?.progress);
}

/**
 * What is said once when the work has ended, wherever on the page somebody is.
 * @param {RollingWork} work
 * @returns {['ok' | 'bad', string]}
 */
export function endNotice({ what, ended }) {
  if (ended?.ok) return ['ok', `${what}: ${ended.message}`];
  return ['bad', `${what} has stopped: ${ended?.message ?? ''}. How to go on: ${ended?.cure ?? ''}`];
}

/** @param {Actions} actions */
export function stopRolling(actions) {
  const isOwn = actions.rolling()?.ended === null;
  const end = () => {
    if (!isOwn) return !rollingClaim(actions.cluster()) && done('It has stopped.');
    const work = actions.rolling();
    return work?.ended && stopped(work);
  };
  const stop = () =>
    actions.send('Stopping it…', PATH, { method: 'DELETE', changes: true }, (change, answer) =>
      follow(change, answer, end, () => waiting(change.result)),
    );
  actions.begin('Stop the work on all servers', () => ({
    content: h('p', null, 'No further server is touched. A restart that is in progress will finish.'),
    buttons: actions.confirm('Stop it', stop),
  }));
}
