// A switchover: the new primary, the plan, and the blockers.

import { h } from './dom.js';
import { duration, isNumber, lag } from './format.js';
import { ROLES } from './model.js';
import { done, finish, finishWith } from './outcome.js';
import { items } from './parts.js';
import { laterTime, timeField } from './planned.js';
import { behindWords } from './topology.js';

/** @import { SwitchoverBody, SwitchoverPlan } from 'xenon-api' */
/** @import { Actions, StepView } from './actions.js' */
/** @import { ClusterNode } from './model.js' */

/**
 * The choices: the new primary, empty for the best one; how long to wait for blockers, seconds; and the time.
 * @typedef {{ target: string, wait: string, at: string }} Form
 */

const PATH = '/api/v1/switchover';
/** What an agent lets a switchover wait, seconds; and one for which nobody waits here. */
const WAIT_MAX_S = 20;
const WAIT_LATER_MAX_S = 3_600;

/** @param {Actions} actions */
export function switchOver(actions, target = '') {
  const form = { target, wait: '0', at: '' };
  actions.begin('Switch over to another primary', () => formView(actions, form));
}

/**
 * @param {Actions} actions
 * @param {Form} form
 * @returns {StepView}
 */
function formView(actions, form) {
  const cluster = actions.cluster();
  const others = cluster.nodes.filter((node) => node !== cluster.primary && node.role !== 'witness');
  return {
    content: [
      h(
        'p',
        null,
        'The primary is ',
        h('strong', null, cluster.primary?.id ?? 'unknown'),
        '. Nothing happens before you have seen the plan.',
      ),
      h(
        'fieldset',
        null,
        h('legend', null, 'New primary'),
        choice(actions, form, '', 'The best one', 'as the agents choose', false),
        others.map((node) => {
          const blocker = cannotLead(node);
          return choice(actions, form, node.id, node.id, blocker ?? describe(node), blocker !== null);
        }),
      ),
      timeField(form.at, (at) => actions.edit(form, { at })),
      h(
        'label',
        { class: 'field' },
        h('span', null, 'Seconds to wait for blockers to end'),
        h('input', {
          type: 'number',
          min: 0,
          max: waitMaxS(form),
          step: 1,
          value: form.wait,
          inputmode: 'numeric',
          on: { input: (event) => actions.edit(form, { wait: event.currentTarget.value }) },
        }),
      ),
    ],
    buttons: actions.next('Show the plan (dry run)', () => askForPlan(actions, form)),
  };
}

/**
 * A node to choose.
 * @param {Actions} actions
 * @param {Form} form
 * @param {string} value
 * @param {string} label
 * @param {string} why
 * @param {boolean} disabled
 */
function choice(actions, form, value, label, why, disabled) {
  return h(
    'label',
    { class: 'choice', key: `:${value}` },
    h('input', {
      type: 'radio',
      name: 'target',
      value,
      checked: form.target === value,
      disabled,
      on: { change: () => actions.edit(form, { target: value }) },
    }),
    h('span', null, h('strong', null, label), ' ', h('span', { class: 'aside' }, why)),
  );
}

/**
 * @param {Actions} actions
 * @param {Form} form
 */
function askForPlan(actions, form) {
  /** @type {HTMLInputElement | null} */
  const time = actions.dialog.querySelector('input[type=datetime-local]');
  // Half a time reads as none, which would be now.
  if (!time?.reportValidity()) return;
  /** @type {SwitchoverBody} */
  const body = { ...chosen(form), dry_run: true };
  actions.send('Asking what would be done…', PATH, { method: 'POST', body }, (change, answer) => {
    change.step = 'plan';
    change.view = () => planView(actions, form, /** @type {SwitchoverPlan} */ (answer));
  });
}

/**
 * @param {Actions} actions
 * @param {Form} form
 * @param {SwitchoverPlan} plan
 * @returns {StepView}
 */
function planView(actions, form, plan) {
  const old = actions.cluster().primary?.id ?? 'the old primary';
  const later = laterTime(form.at);
  return {
    content: [
      h('h3', null, 'What would be done'),
      h('ol', { class: 'lines plan' }, items(plan.steps)),
      plan.hindrances.length === 0
        ? h('p', { class: 'note ok' }, '✓ No blockers.')
        : h(
            'div',
            { class: 'note bad' },
            h('h3', null, 'Blockers now'),
            h('ul', null, items(plan.hindrances)),
            h('p', null, patience(later !== null, waitS(form))),
          ),
      plan.notes?.length
        ? h(
            'div',
            { class: 'note warn' },
            h('h3', null, 'What the new primary will not take over'),
            h('ul', null, items(plan.notes)),
          )
        : null,
      later &&
        form.target === '' &&
        h('p', null, `The best node is chosen at that time; now it is ${plan.target}.`),
      h(
        'p',
        { class: 'note warn' },
        h('strong', null, 'The consequence: '),
        `clients can write to ${plan.target} instead of ${old}. Sessions of applications on ${old} are ended, and what they have not committed is rolled back. If it fails, ${old} stays the primary.`,
      ),
    ],
    buttons: [
      actions.back(),
      later
        ? actions.confirm(`Schedule it for ${later.words}`, () => beginLater(actions, form, later.iso))
        : actions.confirm(`Make ${plan.target} the primary`, () => beginNow(actions, form, plan.target)),
    ],
  };
}

/**
 * @param {Actions} actions
 * @param {Form} form
 * @param {string} target   the one that was shown, even if "the best one" would be another by now
 */
function beginNow(actions, form, target) {
  const waitMs = waitS(form) * 1000;
  /** @type {SwitchoverBody} */
  const body = { target, wait_ms: waitMs };
  const reportIds = () => new Set(actions.reports().map((report) => report.id));
  const reported = reportIds();
  /** @param {Set<string>} earlier   the reports when it began: it may have given handovers up while it waited */
  const progress = (earlier) => {
    const primary = actions.cluster().primary?.id;
    if (primary !== target) {
      const later = actions.reports().filter((one) => !earlier.has(one.id));
      if (later.some((one) => one.node === primary && one.outcome === 'given_up')) {
        const text = `The handover was given up, and ${primary} stays the primary. Its report says why.`;
        return h('p', { key: 'given-up', class: 'note bad', role: 'alert' }, text);
      }
      const text = `It has begun: waiting to see ${target} as the primary…`;
      return h('p', { key: 'begun', class: 'note', role: 'status' }, text);
    }
    // Its report comes a moment later.
    const report = actions.reports().find((one) => one.node === target && !reported.has(one.id));
    const took = report?.outage_at_most_ms;
    return [
      done(`${target} is the primary.`),
      isNumber(took) && h('p', { role: 'status' }, `Clients could not write for ${duration(took)}.`),
    ];
  };
  actions.send(
    `Switching over to ${target}…`,
    PATH,
    { method: 'POST', body, waitMs, changes: true },
    (change, answer) => {
      const earlier = reportIds();
      finishWith(change, answer, () => progress(earlier));
    },
  );
}

/**
 * @param {Actions} actions
 * @param {Form} form
 * @param {string} at
 */
function beginLater(actions, form, at) {
  // Without a target the agents choose the best one, at that time.
  /** @type {SwitchoverBody} */
  const body = { ...chosen(form), wait_ms: waitS(form) * 1000, at };
  actions.send('Scheduling it…', PATH, { method: 'POST', body, changes: true }, finish);
}

/** @param {Form} form */
function chosen({ target }) {
  return target === '' ? {} : { target };
}

/** @param {Form} form */
function waitMaxS(form) {
  return laterTime(form.at) ? WAIT_LATER_MAX_S : WAIT_MAX_S;
}

/** @param {Form} form */
function waitS(form) {
  const value = Math.floor(Number(form.wait));
  return Number.isFinite(value) ? Math.min(waitMaxS(form), Math.max(0, value)) : 0;
}

/**
 * What happens about blockers.
 * @param {boolean} isLater
 * @param {number} seconds
 */
function patience(isLater, seconds) {
  if (isLater && seconds > 0) return `The agents check again then, and wait up to ${seconds} s for blockers to end.`;
  if (isLater) return 'The agents check again then. If there are blockers, the switchover is refused.';
  if (seconds > 0) return `The agents wait up to ${seconds} s for them to end, and change nothing if they do not.`;
  return 'The switchover will be refused. Go back to set how long to wait.';
}

/**
 * The plain reasons why a node cannot lead; the agents check the others.
 * @param {ClusterNode} node
 */
export function cannotLead(node) {
  if (!node.answers) return 'does not answer';
  if (node.status.state === 'INVALID') return 'INVALID: it has errant transactions';
  if (node.role !== 'replica' && node.role !== 'leader') return `${ROLES[node.role]}: it cannot lead in this role`;
  if (node.priority === 0) return 'priority 0: it leads only as a last resort';
  return null;
}

/** @param {ClusterNode} node */
function describe(node) {
  const parts = [node.behind ? `behind: ${behindWords(node.behind)}` : 'position unknown'];
  if (node.lagS !== null) parts.push(`lag ${lag(node.lagS)}`);
  return parts.join(', ');
}
