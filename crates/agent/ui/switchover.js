// A switchover: the new primary, the plan, and the blockers.

import { h } from './dom.js';
import { inputField } from './fields.js';
import { duration, isNumber } from './format.js';
import { isWitness } from './model.js';
import { done, failed, finishAs, follow, waiting } from './outcome.js';
import { items, request } from './parts.js';
import { laterTime, timeField } from './planned.js';

/** @import { SwitchoverBody, SwitchoverPlan } from 'xenon-api' */
/** @import { Actions, Change, StepView } from './actions.js' */
/** @import { ClusterNode } from './model.js' */

/**
 * The choices: the new primary, empty for the best one; how long to wait for blockers, seconds; and the time.
 * @typedef {{ target: string, wait: string, at: string }} Form
 */

const PATH = 'api/v1/switchover';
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
  const others = cluster.nodes.filter((node) => node !== cluster.primary && !isWitness(node));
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
          const blocker = node.row.cannot_lead;
          return choice(actions, form, node.id, node.id, blocker ?? describe(node), Boolean(blocker));
        }),
      ),
      timeField(actions, form),
      inputField(actions, form, 'wait', 'Seconds to wait for blockers to end', {
        type: 'number',
        min: 0,
        max: laterTime(form.at) ? WAIT_LATER_MAX_S : WAIT_MAX_S,
        step: 1,
        inputmode: 'numeric',
      }),
    ],
    buttons: actions.next('Show the plan (dry run)', () => askForPlan(actions, { ...form })),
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
      on: { change: () => actions.edit(form, 'target', value) },
    }),
    h('span', null, h('strong', null, label), ' ', h('span', { class: 'aside' }, why)),
  );
}

/**
 * @param {Actions} actions
 * @param {Form} form
 */
function askForPlan(actions, form) {
  const old = actions.cluster().primary?.id ?? 'the old primary';
  actions.preview(PATH, chosen(form), (/** @type {SwitchoverPlan} */ plan) => planView(actions, form, old, plan));
}

/**
 * @param {Actions} actions
 * @param {Form} form
 * @param {string} old    the primary when the preview was made
 * @param {SwitchoverPlan} plan
 * @returns {StepView}
 */
function planView(actions, form, old, plan) {
  const later = laterTime(form.at);
  return {
    content: [
      request({
        'New primary': later && form.target === '' ? 'the best one at that time' : plan.target,
        When: later?.words ?? 'now',
        'Wait for blockers': `${waitS(form)} s`,
      }),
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
        ? actions.confirm(`Schedule it for ${later.words}`, () => beginLater(actions, form, later))
        : actions.confirm(`Make ${plan.target} the primary`, () => beginNow(actions, form, old, plan.target)),
    ],
  };
}

/**
 * @param {Actions} actions
 * @param {Form} form
 * @param {string} old
 * @param {string} target   the one that was shown, even if "the best one" would be another by now
 */
function beginNow(actions, form, old, target) {
  const waitMs = waitS(form) * 1000;
  /** @type {SwitchoverBody} */
  const body = { target, wait_ms: waitMs };
  const reportIds = () => new Set(actions.reports().map((report) => report.id));
  const reported = reportIds();
  const promotion = () =>
    actions.reports().find((one) => one.node === target && one.outcome === 'promoted' && !reported.has(one.id));
  let wasPrimary = false;
  /** @param {Set<string>} earlier   the reports when it began: it may have given handovers up while it waited */
  const end = (earlier) => {
    const primary = actions.cluster().primary?.id;
    wasPrimary ||= primary === target;
    const report = promotion();
    if (report) {
      const took = report.outage_at_most_ms;
      const outage = isNumber(took) && h('p', { role: 'status' }, `Clients could not write for ${duration(took)}.`);
      return [done(`${target} is the primary.`), outage];
    }
    if (wasPrimary || primary === undefined) return null;
    if (primary !== old) return failed(`${primary} has become the primary instead. Its report says why.`);
    const isGivenUp = actions.reports().some((one) => !earlier.has(one.id) && one.node === old && one.outcome === 'given_up');
    return isGivenUp && failed(`The handover was given up, and ${old} stays the primary. Its report says why.`);
  };
  // The report comes a moment after the new primary.
  const progress = () =>
    wasPrimary ? done(`${target} is the primary.`) : waiting(`It has begun: waiting to see ${target} as the primary…`);
  const then = (/** @type {Change} */ change, /** @type {unknown} */ answer) => {
    const earlier = reportIds();
    follow(change, answer, () => end(earlier), progress);
  };
  actions.send(`Switching over to ${target}…`, PATH, { method: 'POST', body, waitMs, changes: true }, then);
}

/**
 * @param {Actions} actions
 * @param {Form} form
 * @param {{ iso: string, words: string }} later
 */
function beginLater(actions, form, later) {
  // Without a target the agents choose the best one, at that time.
  /** @type {SwitchoverBody} */
  const body = { ...chosen(form), wait_ms: waitS(form) * 1000, at: later.iso };
  const then = finishAs(`The switchover is scheduled for ${later.words}.`);
  actions.send('Scheduling it…', PATH, { method: 'POST', body, changes: true }, then);
}

/** @param {Form} form */
function chosen({ target }) {
  return target === '' ? {} : { target };
}

/** @param {Form} form */
function waitS(form) {
  return Number(form.wait);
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

/** @param {ClusterNode} node */
function describe({ row }) {
  const behind = row.behind_text ? `${row.behind_text} trx behind` : 'position unknown';
  return row.lag ? `${behind}, lag ${row.lag}` : behind;
}
