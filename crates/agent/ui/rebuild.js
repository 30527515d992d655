// A rebuild: the only thing on this page that takes a node's own data away, so it wants the node's name typed.

import { h } from './dom.js';
import { bytes, counted, plain } from './format.js';
import { isActive, ROLES } from './model.js';
import { finish } from './outcome.js';

/** @import { Done, Method, RebuildBody } from 'xenon-api' */
/** @import { Actions, StepView } from './actions.js' */

/**
 * The choices, empty where the agents choose: donor, copy method, limit in MiB/s; and whether the node is rebuilt even if
 * too few other nodes are healthy.
 * @typedef {{ from: string, method: Method | '', throttle: string, force: boolean }} Form
 */

/** @type {[value: Method | '', words: string][]} */
const METHODS = [
  ['', 'the best one that both servers support'],
  ['clone', 'CLONE'],
  ['xtrabackup', 'xtrabackup'],
  ['mariabackup', 'mariabackup'],
  ['logical', 'logical copy'],
];

/**
 * @param {Actions} actions
 * @param {string} node
 */
export function rebuild(actions, node) {
  /** @type {Form} */
  const form = { from: '', method: '', throttle: '', force: false };
  actions.begin(`Rebuild ${node}`, () => formView(actions, node, form));
}

/**
 * @param {Actions} actions
 * @param {string} id
 * @param {Form} form
 * @returns {StepView}
 */
function formView(actions, id, form) {
  const donors = actions.cluster().nodes.filter((node) => node.id !== id && node.role !== 'witness' && node.answers);
  /** @type {[value: string, words: string][]} */
  const sources = donors.map((node) => [node.id, `${node.id} (${ROLES[node.role]})`]);
  return {
    content: [
      h(
        'p',
        null,
        'Another node’s data replaces the data of ',
        h('strong', null, id),
        '. Nothing happens before you have seen what would be done.',
      ),
      select('Donor', [['', 'the best one, a replica if there is one'], ...sources], form.from, (from) =>
        actions.edit(form, { from }),
      ),
      select('Copy method', METHODS, form.method, (method) => actions.edit(form, { method })),
      h(
        'label',
        { class: 'field' },
        h('span', null, 'Limit in MiB/s (empty: no limit)'),
        h('input', {
          type: 'number',
          min: 1,
          max: 1_000_000,
          step: 1,
          value: form.throttle,
          on: { input: (event) => actions.edit(form, { throttle: event.currentTarget.value }) },
        }),
      ),
      h(
        'label',
        { class: 'choice' },
        h('input', {
          type: 'checkbox',
          checked: form.force,
          on: { change: (event) => actions.edit(form, { force: event.currentTarget.checked }) },
        }),
        h('span', null, 'Even if too few other nodes are healthy'),
      ),
    ],
    buttons: actions.next('Show what would be done (dry run)', () => {
      const request = { method: 'POST', body: rebuildBody(form, true) };
      actions.send('Asking what would be done…', rebuildPath(id), request, (change, answer) => {
        const typed = { name: '' };
        change.step = 'plan';
        change.view = () => planView(actions, id, form, /** @type {Done} */ (answer), typed);
      });
    }),
  };
}

/**
 * @template {string} Value
 * @param {string} label
 * @param {[value: Value, words: string][]} choices
 * @param {Value} chosen
 * @param {(value: Value) => void} onChange
 */
function select(label, choices, chosen, onChange) {
  return h(
    'label',
    { class: 'field' },
    h('span', null, label),
    h(
      'select',
      { on: { change: (event) => onChange(/** @type {Value} */ (event.currentTarget.value)) } },
      choices.map(([value, words]) => h('option', { value, key: `:${value}`, selected: chosen === value }, words)),
    ),
  );
}

/**
 * @param {Actions} actions
 * @param {string} id
 * @param {Form} form
 * @param {Done} plan
 * @param {{ name: string }} typed    what was typed to confirm it
 * @returns {StepView}
 */
function planView(actions, id, form, plan, typed) {
  const node = actions.cluster().nodes.find((one) => one.id === id);
  const has = node?.transactions ? ` It has ${counted(node.transactions, 'transaction')} now.` : '';
  const begin = () =>
    actions.send(
      'Beginning the rebuild…',
      rebuildPath(id),
      { method: 'POST', body: rebuildBody(form, false), changes: true },
      (change, answer) => finish(change, answer, () => progress(actions, id)),
    );
  return {
    content: [
      h('h3', null, 'What would be done'),
      h('p', { class: 'said' }, plain(plan.message)),
      h(
        'p',
        { class: 'note warn' },
        h('strong', null, 'The consequence: '),
        `${id} is down until the copy is there. Its own data is removed once it replicates again; `,
        `its errant transactions are quarantined.${has}`,
      ),
      actions.typedName(id, typed),
    ],
    buttons: [
      actions.back(),
      actions.confirm(`Replace the data of ${id}`, begin, { disabled: !actions.isTyped(id, typed) }),
    ],
  };
}

/**
 * How far the rebuild of a node is.
 * @param {Actions} actions
 * @param {string} id
 */
function progress(actions, id) {
  const job = actions.cluster().nodes.find((node) => node.id === id)?.status?.job;
  if (!job) return null;
  const copied = job.bytes_total > 0 ? `, ${bytes(job.bytes_done)} of ${bytes(job.bytes_total)}` : '';
  return h(
    'p',
    null,
    isActive(job)
      ? `Now: ${job.phase}${copied}. It continues if you close this dialog.`
      : `It is ${job.state}.${job.last_error ? ` ${job.last_error}` : ''}`,
  );
}

/** @param {string} node */
function rebuildPath(node) {
  return `/api/v1/nodes/${encodeURIComponent(node)}/rebuild`;
}

/**
 * @param {Form} form
 * @param {boolean} dryRun
 */
function rebuildBody({ from, method, throttle, force }, dryRun) {
  /** @type {RebuildBody} */
  const body = { force, dry_run: dryRun };
  if (from !== '') body.from = from;
  if (method !== '') body.method = method;
  if (Number(throttle) >= 1) body.throttle_mib_s = Math.floor(Number(throttle));
  return body;
}

/**
 * @param {Actions} actions
 * @param {string} node
 */
export function cancelRebuild(actions, node) {
  const cancel = () => actions.send('Stopping it…', rebuildPath(node), { method: 'DELETE', changes: true }, finish);
  actions.begin(`Stop the rebuild of ${node}`, () => ({
    content: h(
      'p',
      null,
      'The copy stops, and the node keeps its data. A rebuild cannot be stopped while the data is being replaced.',
    ),
    buttons: actions.confirm('Stop the rebuild', cancel),
  }));
}
