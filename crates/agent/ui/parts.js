// Pieces that several parts of the page are made of.

import { h } from './dom.js';
import { counted, cut } from './format.js';
import { count, isOfMariadb, parse, written } from './gtid.js';

/** @import { Content } from './dom.js' */

/** So much of a GTID set is shown, characters; fragmented ones have no end. */
const SET_MAX = 20_000;
/** And so much of what should be a set and is none. */
const OTHER_TEXT_MAX = 500;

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
 * How many transactions a GTID set has, and which; `none` when it has none.
 * @param {string | undefined} text
 * @param {string} none
 * @param {Map<string, string>} [names]
 */
export function transactions(text = '', none, names) {
  const set = parse(text);
  if (!set) return cut(text, OTHER_TEXT_MAX);
  if (isOfMariadb(set)) return gtids(text, names);
  return count(set) === 0n ? none : [counted(count(set), 'transaction'), gtids(text, names)];
}

/**
 * A GTID set that is shown when it is asked for, a source a line. `names` says whose a source is.
 * @param {string} text
 * @param {Map<string, string>} names
 */
export function gtids(text, names = new Map()) {
  if (!text) return null;
  const set = parse(text);
  const whole = set
    ? written(set)
        .map(({ source, text }) => `${text}${names.has(source) ? `   (${names.get(source)})` : ''}`)
        .join('\n')
    : text;
  return h(
    'details',
    { class: 'gtids' },
    h('summary', null, 'show the set'),
    h('pre', { tabindex: '0', 'aria-label': 'GTID set' }, cut(whole, SET_MAX)),
    whole.length > SET_MAX && h('p', { class: 'aside' }, 'The rest is left out here: xenoncli cluster gtid shows it.'),
  );
}
