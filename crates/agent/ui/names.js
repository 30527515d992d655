// Nodes are called by their names wherever somebody reads of them. The agents' own words, and what this page asks them, have
// their endpoints.

/** @import { NodeRow } from 'xenon-api' */

/** What may stand before and after an endpoint that is no part of something longer, such as an address. */
const BEFORE = '(?<![\\p{L}\\p{N}\\-_./@\\[])';
const AFTER = '(?![\\p{L}\\p{N}/])';

/** @type {Map<string, string>} */
let names = new Map();
/** @type {RegExp | null} */
let endpoints = null;
/** Rises whenever a node is called differently. */
let edition = 0;

/**
 * Takes up what the nodes are called.
 * @param {NodeRow[]} rows
 */
export function learn(rows) {
  const now = new Map(rows.flatMap(({ node, name }) => (name ? [[node, name]] : [])));
  if (JSON.stringify([...now]) === JSON.stringify([...names])) return;
  names = now;
  const escaped = [...now.keys()].map((id) => id.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'));
  endpoints = escaped.length > 0 ? new RegExp(`${BEFORE}(?:${escaped.join('|')})${AFTER}`, 'gu') : null;
  edition += 1;
}

/**
 * A text with names instead of endpoints.
 * @param {string} text
 */
export function tell(text) {
  return endpoints === null ? text : text.replace(endpoints, (id) => names.get(id) ?? id);
}

/** Changes when texts have to be told again. */
export function currentEdition() {
  return edition;
}

/**
 * Whether somebody has typed this node's name, or its endpoint.
 * @param {string} typed
 * @param {string} id
 */
export function isNamed(typed, id) {
  const word = typed.trim();
  return word === id || word === names.get(id);
}

/**
 * The endpoint of a node that is called by a name; null where that is all there is.
 * @param {string} id
 */
export function endpointOf(id) {
  return names.has(id) ? id : null;
}
