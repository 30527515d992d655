// The fields of dialogs. Each is bound to one property of its form in both directions, so that a form holds no value that its
// fields do not show, also when they are made anew after Back.

import { h } from './dom.js';

/** @import { Actions } from './actions.js' */
/** @import { Attributes } from './dom.js' */
/** @typedef {[value: string, words: string]} Choice */

/** The attributes of a field for names and other text that a browser must not correct. */
export const EXACT_TEXT = { type: 'text', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' };

/**
 * How long something may last, minutes.
 * @type {Choice[]}
 */
export const SPANS = [
  ['30', '30 minutes'],
  ['60', '1 hour'],
  ['120', '2 hours'],
  ['240', '4 hours'],
  ['480', '8 hours'],
  ['1440', '1 day'],
  ['10080', '1 week'],
];

/**
 * The end of a span that begins now. It is a whole minute, because that is what a button names.
 * @param {string} minutes
 */
export function endOfSpan(minutes) {
  return (Math.floor(Date.now() / 60_000) + Number(minutes)) * 60_000;
}

/**
 * @template {string} Name
 * @param {Actions} actions
 * @param {Record<NoInfer<Name>, string>} form
 * @param {Name} name
 * @param {string} label
 * @param {Attributes} attributes
 */
export function inputField(actions, form, name, label, attributes) {
  const input = h('input', {
    ...attributes,
    value: form[name],
    on: { input: (event) => actions.edit(form, name, event.currentTarget.value) },
  });
  return h('label', { class: 'field', key: name }, h('span', null, label), input);
}

/**
 * @template {string} Name
 * @param {Actions} actions
 * @param {Record<NoInfer<Name>, string>} form
 * @param {Name} name
 * @param {string} label
 * @param {Choice[]} choices
 */
export function selectField(actions, form, name, label, choices) {
  const chosen = form[name];
  // Without its option, the browser would show the first one in place of a node that has gone meanwhile.
  const gone = choices.some(([value]) => value === chosen) ? [] : [[chosen, `${chosen} (no longer available)`]];
  const select = h(
    'select',
    { on: { change: (event) => actions.edit(form, name, event.currentTarget.value) } },
    [...choices, ...gone].map(([value, words]) =>
      h('option', { value, key: `:${value}`, selected: value === chosen }, words),
    ),
  );
  return h('label', { class: 'field', key: name }, h('span', null, label), select);
}

/**
 * @template {string} Name
 * @param {Actions} actions
 * @param {Record<NoInfer<Name>, boolean>} form
 * @param {Name} name
 * @param {string} label
 */
export function checkField(actions, form, name, label) {
  const input = h('input', {
    type: 'checkbox',
    checked: form[name],
    on: { change: (event) => actions.edit(form, name, event.currentTarget.checked) },
  });
  return h('label', { class: 'choice', key: name }, input, h('span', null, label));
}
