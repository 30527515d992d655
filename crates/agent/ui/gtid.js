// GTID sets as the servers print them: count, subtract, show. Numbers are BigInt, for they may go up to 2^63.

/** @typedef {[from: bigint, to: bigint]} Interval */
/**
 * Sorted, joined intervals by their source (`uuid` or `uuid:tag`).
 * @typedef {Map<string, Interval[]>} GtidSet
 */

/** The UUID that stands for a MariaDB server: its domain in two parts, and its `server_id`. */
const MARIADB = /^6d617269-6164-6200-([0-9a-f]{4})-([0-9a-f]{4})([0-9a-f]{8})$/;
/** The bits of a MariaDB sequence number below its term. */
const TERM_SHIFT = 40n;
/** Longer texts are not taken apart: a page must stay quick whatever a server says. Characters. */
const TEXT_MAX = 2_000_000;

/**
 * Parses `uuid:1-3:5:tag:1,uuid:…`. Null for what is no such set.
 * @param {unknown} text
 * @returns {GtidSet | null}
 */
export function parse(text) {
  if (typeof text !== 'string' || text.length > TEXT_MAX) return null;
  /** @type {GtidSet} */
  const set = new Map();
  for (const part of text.split(',')) {
    const [uuid, ...fields] = part.split(':').map((field) => field.trim().toLowerCase());
    if (uuid === '' && fields.length === 0) continue;
    if (!/^[0-9a-f-]{1,36}$/.test(uuid) || fields.length === 0) return null;
    let source = uuid;
    for (const field of fields) {
      const numbers = /^(\d{1,19})(?:-(\d{1,19}))?$/.exec(field);
      if (numbers) {
        const from = BigInt(numbers[1]);
        add(set, source, [from, numbers[2] === undefined ? from : BigInt(numbers[2])]);
      } else if (/^[a-z_][a-z0-9_]{0,31}$/.test(field)) {
        source = `${uuid}:${field}`;
      } else {
        return null;
      }
    }
  }
  for (const [source, intervals] of set) set.set(source, joined(intervals));
  return set;
}

/**
 * @param {GtidSet} set
 * @param {string} source
 * @param {Interval} interval
 */
function add(set, source, interval) {
  if (interval[1] < interval[0]) return;
  const there = set.get(source);
  if (there) there.push(interval);
  else set.set(source, [interval]);
}

/** @param {Interval[]} intervals */
function joined(intervals) {
  const sorted = intervals.slice().sort((a, b) => (a[0] < b[0] ? -1 : a[0] > b[0] ? 1 : 0));
  /** @type {Interval[]} */
  const out = [];
  for (const [from, to] of sorted) {
    const last = out[out.length - 1];
    if (last && from <= last[1] + 1n) {
      if (to > last[1]) last[1] = to;
    } else {
      out.push([from, to]);
    }
  }
  return out;
}

/**
 * How many transactions. MariaDB's numbers jump with each term, so a range counts from the start of its last term, and the
 * terms' markers beside the ranges do not count.
 * @param {GtidSet} set
 */
export function count(set) {
  const hasPositions = isOfMariadb(set);
  let sum = 0n;
  for (const [source, intervals] of set) {
    if (hasPositions && !MARIADB.test(source)) continue;
    for (const [from, to] of intervals) {
      const termStart = hasPositions ? (to >> TERM_SHIFT) << TERM_SHIFT : 0n;
      sum += to - (from > termStart ? from : termStart) + 1n;
    }
  }
  return sum;
}

/**
 * The lower bound of MariaDB's errant transactions as text; null for MySQL. Most numbers in a replica's range are its
 * primary's, so only one transaction of each server is certain.
 * @param {GtidSet} set
 */
export function errantBound(set) {
  const servers = [...set.keys()].filter((source) => MARIADB.test(source));
  return servers.length > 0 ? `at least ${servers.length}` : null;
}

/**
 * MariaDB records only the last transaction of each server, so such a set does not give their total.
 * @param {GtidSet} set
 */
export function isOfMariadb(set) {
  return [...set.keys()].some((source) => MARIADB.test(source));
}

/**
 * What is in `a` and not in `b`.
 * @param {GtidSet} a
 * @param {GtidSet} b
 */
export function subtract(a, b) {
  /** @type {GtidSet} */
  const out = new Map();
  for (const [source, intervals] of a) {
    const rest = subtractIntervals(intervals, b.get(source) ?? []);
    if (rest.length > 0) out.set(source, rest);
  }
  return out;
}

/**
 * @param {Interval[]} intervals
 * @param {Interval[]} without
 */
function subtractIntervals(intervals, without) {
  /** @type {Interval[]} */
  const out = [];
  let next = 0;
  for (const [from, to] of intervals) {
    let start = from;
    while (next < without.length && without[next][1] < start) next += 1;
    let at = next;
    while (at < without.length && without[at][0] <= to) {
      if (without[at][0] > start) out.push([start, without[at][0] - 1n]);
      if (without[at][1] >= start) start = without[at][1] + 1n;
      at += 1;
    }
    if (start <= to) out.push([start, to]);
  }
  return out;
}

/**
 * One entry a source: its name and its intervals as text, as in `1-3:5`.
 * @param {GtidSet} set
 */
export function sources(set) {
  return [...set].map(([source, intervals]) => ({
    source,
    intervals: intervals.map(([from, to]) => (from === to ? `${from}` : `${from}-${to}`)).join(':'),
  }));
}

/**
 * Each source of a set as its servers write it: `uuid:1-3:5`, and MariaDB's `0-1-250`. The terms' markers beside those
 * are left out, for MariaDB's numbers have the term.
 * @param {GtidSet} set
 */
export function written(set) {
  const all = sources(set).map(({ source, intervals }) => {
    const server = MARIADB.exec(source);
    return { source, server, text: server ? positions(server, intervals) : `${source}:${intervals}` };
  });
  const hasPositions = all.some(({ server }) => server);
  return all.filter(({ server }) => server || !hasPositions).map(({ source, text }) => ({ source, text }));
}

/**
 * @param {RegExpExecArray} server
 * @param {string} intervals
 */
function positions([, high, low, id], intervals) {
  const start = `${parseInt(high + low, 16)}-${parseInt(id, 16)}`;
  const position = (/** @type {string} */ interval) => {
    const [from, to = from] = interval.split('-');
    return from === '1' || from === to ? `${start}-${to}` : `${start}-${from} to ${start}-${to}`;
  };
  return intervals.split(':').map(position).join(', ');
}
