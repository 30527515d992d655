// What came of a change: a problem with what to try, or what was done.

import { h } from './dom.js';

/** @import { Done } from 'xenon-api' */
/** @import { Change } from './actions.js' */
/** @import { Problem } from './api.js' */
/** @import { Content } from './dom.js' */

/**
 * A problem in one line.
 * @param {Problem} problem
 */
export function problemLine(problem) {
  return problem.hint ? `${problem.message} What to try: ${problem.hint}` : problem.message;
}

/** @param {Problem} problem */
export function problemNote(problem) {
  return h(
    'div',
    { class: 'note bad problem', role: 'alert', tabindex: '-1' },
    h('p', null, h('strong', null, `${problem.title}: `), problem.message),
    problem.hint && h('p', null, h('strong', null, 'What to try: '), problem.hint),
    problem.ask && h('p', null, h('strong', null, 'Node to ask instead: '), problem.ask),
  );
}

/**
 * The last step of a change: what the agent says that it did.
 * @param {Change} change
 * @param {unknown} answer
 */
export function finish(change, answer) {
  follow(change, answer, () => done(change.result), () => null);
}

/**
 * The same for a change with a time. The agent's message has the time zone of its host, and `result` that of the dialog.
 * @param {string} result
 */
export function finishAs(result) {
  return (/** @type {Change} */ change) => finish(change, { message: result });
}

/**
 * The last step of a change that has only begun when the agent answers. It shows `progress` until `end` returns something, and
 * then keeps that, whatever happens to the cluster later.
 * @param {Change} change
 * @param {unknown} answer
 * @param {() => Content} end
 * @param {() => Content} progress
 */
export function follow(change, answer, end, progress) {
  const message = /** @type {Partial<Done> | null} */ (answer)?.message;
  /** @type {Content} */
  let ended = null;
  change.step = 'done';
  change.result = typeof message === 'string' ? message : 'The agent has done it.';
  change.view = () => {
    ended ||= end();
    return { content: ended || progress(), buttons: [] };
  };
}

/** @param {Content[]} words */
export function waiting(...words) {
  return h('p', { key: 'waiting', class: 'note', role: 'status' }, ...words);
}

/** @param {Content[]} words */
export function failed(...words) {
  return h('p', { key: 'failed', class: 'note bad', role: 'alert' }, ...words);
}

/** @param {Content[]} words */
export function done(...words) {
  return h('p', { key: 'done', class: 'note ok' }, h('strong', null, '✓ Done. '), ...words);
}
