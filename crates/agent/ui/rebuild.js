// A rebuild: the only thing on this page that takes a node's own data away, so it wants the node's name typed.

import { h } from './dom.js';
import { checkField, inputField, selectField } from './fields.js';
import { isActive, isWitness } from './model.js';
import { done, failed, finish, follow, waiting } from './outcome.js';
import { request } from './parts.js';
import { jobBar } from './topology.js';

/** @import { Done, Method, RebuildBody } from 'xenon-api' */
/** @import { Actions, Change, StepView } from './actions.js' */
/** @import { Choice } from './fields.js' */

/**
 * The choices, empty where the agents choose: donor, copy method, limit in MiB/s; and whether the node is rebuilt even if
 * too few other nodes are healthy.
 * @typedef {{ from: string, method: Method | '', throttle: string, force: boolean }} Form
 */

const BEST_DONOR = 'the best one, a replica if there is one';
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
  const donors = actions.cluster().nodes.filter((node) => node.id !== id && !isWitness(node) && node.answers);
  /** @type {Choice[]} */
  const sources = donors.map((node) => [node.id, `${node.id} (${node.row.role})`]);
  const preview = () => {
    const body = rebuildBody(form);
    actions.preview(rebuildPath(id), body, (/** @type {Done} */ plan) => planView(actions, id, body, plan));
  };
  return {
    content: [
      h(
        'p',
        null,
        'Another node’s data replaces the data of ',
        h('strong', null, id),
        '. Nothing happens before you have seen what would be done.',
      ),
      selectField(actions, form, 'from', 'Donor', [['', BEST_DONOR], ...sources]),
      selectField(actions, form, 'method', 'Copy method', METHODS),
      inputField(actions, form, 'throttle', 'Limit in MiB/s (0: no limit; empty: as configured)', {
        type: 'number',
        min: 0,
        max: 1_000_000,
        step: 1,
      }),
      checkField(actions, form, 'force', 'Even if too few other nodes are healthy'),
    ],
    buttons: actions.next('Show what would be done (dry run)', preview),
  };
}

/**
 * @param {Actions} actions
 * @param {string} id
 * @param {RebuildBody} body
 * @param {Done} plan
 * @returns {StepView}
 */
function planView(actions, id, body, plan) {
  const position = actions.cluster().nodes.find((one) => one.id === id)?.position;
  const begin = () =>
    actions.send('Beginning the rebuild…', rebuildPath(id), { method: 'POST', body, changes: true }, (change, answer) =>
      followJob(actions, id, change, answer),
    );
  return {
    content: [
      request({
        Donor: body.from ?? BEST_DONOR,
        'Copy method': new Map(METHODS).get(body.method ?? '') ?? '',
        Limit: limitWords(body.throttle_mib_s),
        'Even if too few other nodes are healthy': body.force ? 'yes' : 'no',
      }),
      h('h3', null, 'What would be done'),
      h('p', { class: 'said' }, plan.message),
      h(
        'p',
        { class: 'note warn' },
        h('strong', null, 'The consequence: '),
        `${id} is down until the copy is there. Its own data is removed once it replicates again; `,
        'its errant transactions are quarantined.',
        position && ` Its position is ${position}.`,
      ),
      actions.typedName(id),
    ],
    buttons: [actions.back(), actions.confirm(`Replace the data of ${id}`, begin, { disabled: !actions.isTyped(id) })],
  };
}

/** @param {RebuildBody['throttle_mib_s']} limit */
function limitWords(limit) {
  if (limit === 0) return 'none';
  return limit ? `${limit} MiB/s` : 'as configured';
}

/**
 * @param {Actions} actions
 * @param {string} id
 * @param {Change} change
 * @param {unknown} answer
 */
function followJob(actions, id, change, answer) {
  const begunAt = performance.now();
  const job = () => {
    const node = actions.cluster().nodes.find((one) => one.id === id);
    // A status from before the answer has the node's previous job.
    return node?.answers && actions.askedAt() > begunAt ? node.status.job : null;
  };
  const end = () => {
    const now = job();
    if (!now || isActive(now)) return null;
    if (now.state === 'done') return done(`${id} is rebuilt.`);
    return failed(now.state === 'cancelled' ? 'The rebuild was cancelled.' : `The rebuild has failed: ${now.last_error}`);
  };
  follow(change, answer, end, () => {
    const now = job();
    return [waiting('The rebuild has begun. It continues if you close this dialog.'), now && jobBar(now)];
  });
}

/** @param {string} node */
function rebuildPath(node) {
  return `api/v1/nodes/${encodeURIComponent(node)}/rebuild`;
}

/** @param {Form} form */
function rebuildBody({ from, method, throttle, force }) {
  /** @type {RebuildBody} */
  const body = { force };
  if (from !== '') body.from = from;
  if (method !== '') body.method = method;
  if (throttle !== '') body.throttle_mib_s = Number(throttle);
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
