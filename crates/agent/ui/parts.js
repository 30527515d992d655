// Pieces that several parts of the page are made of.

import { h } from './dom.js';
import { cut } from './format.js';

/** @import { Content } from './dom.js' */

/** So much of a GTID set is shown, characters; fragmented ones have no end. */
const SET_MAX = 20_000;

/**
 * The items of a list.
 * @param {string[]} texts
 */
export function items(texts) {
  return texts.map((text, at) => h('li', { key: `${at}` }, text));
}

/**
 * A name and its value, for a list of such pairs.
 * @param {string} name
 * @param {Content[]} value
 */
export function pair(name, ...value) {
  return h('div', { key: name }, h('dt', null, name), h('dd', null, ...value));
}

/**
 * The values that a preview was made for, and that its button sends.
 * @param {Record<string, string>} values    by their labels
 */
export function request(values) {
  const pairs = Object.entries(values).map(([label, value]) => pair(label, value));
  return h('dl', { class: 'pairs request' }, pairs);
}

/**
 * A GTID set that is shown when it is asked for, a source a line. `names` says whose a source is, by its UUID.
 * @param {string | undefined} text
 * @param {Map<string, string>} names
 */
export function gtids(text, names = new Map()) {
  if (!text) return 'none';
  const line = (/** @type {string} */ source) => {
    const name = names.get(source.split(':')[0]);
    return name ? `${source}   (${name})` : source;
  };
  const whole = text.split(',').map(line).join('\n');
  return h(
    'details',
    { class: 'gtids' },
    h('summary', null, 'show the set'),
    h('pre', { tabindex: '0', 'aria-label': 'GTID set' }, cut(whole, SET_MAX)),
    whole.length > SET_MAX && h('p', { class: 'aside' }, 'The rest is left out here: xenoncli cluster gtid shows it.'),
  );
}
