// Work on all servers in turn: restarts, and variables. An agent sees to the order; this page shows the steps first, and then
// how far it is.

import { h } from './dom.js';
import { done, finishWith } from './outcome.js';
import { items } from './parts.js';

/** @import { RestartBody, RollingPlan, RollingWork, SetBody } from 'xenon-api' */
/** @import { Actions, StepView } from './actions.js' */
/** @import { Content } from './dom.js' */

const PATH = '/api/v1/rolling';
/** Lines of the work that are shown while it goes on. */
const SAID_MAX = 6;

/**
 * One piece of work on its way through the dialog.
 * @typedef {{ path: string, body: () => RestartBody | SetBody, consent: string }} Task
 */

/** @param {Actions} actions */
export function restartServers(actions) {
  const form = { node: '' };
  /** @type {Task} */
  const task = {
    path: `${PATH}/restart`,
    body: () => (form.node === '' ? {} : { nodes: [form.node] }),
    consent: 'Restart in this order',
  };
  const nodes = () => actions.cluster().nodes.filter((node) => node.role !== 'witness');
  actions.begin('Restart servers', () => ({
    content: [
      h(
        'p',
        null,
        'Use this to apply a changed option file. Each server restarts when the one before has caught up, the primary’s last. Nothing happens before you have seen the steps.',
      ),
      h(
        'label',
        { class: 'field' },
        h('span', null, 'Which'),
        h(
          'select',
          { on: { change: (event) => actions.edit(form, { node: event.currentTarget.value }) } },
          ['', ...nodes().map((node) => node.id)].map((id) =>
            h('option', { value: id, key: `:${id}`, selected: form.node === id }, id === '' ? 'all servers' : id),
          ),
        ),
      ),
    ],
    buttons: actions.next('Show the steps (dry run)', () => askForSteps(actions, task)),
  }));
}

/** @param {Actions} actions */
export function setVariables(actions) {
  const form = { text: '' };
  const settings = () => form.text.split(/\s+/).filter((word) => word !== '');
  /** @type {Task} */
  const task = { path: `${PATH}/set`, body: () => ({ settings: settings() }), consent: 'Set on all nodes' };
  actions.begin('Set variables on all servers', () => ({
    content: [
      h(
        'p',
        null,
        'The values are persisted. Every server validates them first; nothing happens before you have seen the steps.',
      ),
      h(
        'label',
        { class: 'field' },
        h('span', null, 'Variables, as in an option file: max_connections=500 innodb_io_capacity=2000'),
        h('input', {
          type: 'text',
          autocomplete: 'off',
          autocapitalize: 'off',
          spellcheck: 'false',
          maxlength: 2000,
          on: { input: (event) => actions.edit(form, { text: event.currentTarget.value }) },
        }),
      ),
    ],
    buttons: actions.next('Show the steps (dry run)', () => askForSteps(actions, task)),
  }));
}

/**
 * @param {Actions} actions
 * @param {Task} task
 */
function askForSteps(actions, task) {
  const body = { ...task.body(), dry_run: true };
  actions.send('Asking what would be done…', task.path, { method: 'POST', body }, (change, answer) => {
    change.step = 'plan';
    change.view = () => planView(actions, task, /** @type {RollingPlan} */ (answer));
  });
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
  const body = 'settings' in task.body() ? { ...task.body(), restart: plan.consequence !== null } : task.body();
  const progress = () => {
    const work = actions.rolling();
    if (!work || work.began_unix_ms === before) return h('p', { class: 'note', role: 'status' }, 'It has begun…');
    if (!work.ended) return [lines(work), h('p', null, 'It continues if you close this dialog.')];
    return work.ended.ok ? done(work.ended.message) : stopped(work);
  };
  actions.send('Beginning…', task.path, { method: 'POST', body, changes: true }, (change, answer) =>
    finishWith(change, answer, progress),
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
 * A line about the work under way, with `button` to stop it.
 * @param {RollingWork | null} work
 * @param {Content} button
 */
export function rollingNote(work, button) {
  if (!work || work.ended) return null;
  const now = work.said.at(-1);
  return h(
    'div',
    { key: 'rolling', class: 'note planned' },
    h('p', null, h('strong', null, `${work.what}`), `, asked by ${work.by}${now ? `: ${now}` : ''}`),
    button,
  );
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
  const stop = () =>
    actions.send('Stopping it…', PATH, { method: 'DELETE', changes: true }, (change, answer) =>
      finishWith(change, answer, () => {
        const work = actions.rolling();
        return work?.ended ? stopped(work) : h('p', { class: 'note', role: 'status' }, change.result);
      }),
    );
  actions.begin('Stop the work on all servers', () => ({
    content: h('p', null, 'No further server is touched. A restart that is in progress will finish.'),
    buttons: actions.confirm('Stop it', stop),
  }));
}
