// The phases of a failover or switchover, as bars over time.

import { h } from './dom.js';
import { millis } from './format.js';

/** @import { ReportPhase, TimingStatus } from 'xenon-api' */

/**
 * What the names of phases stand for, as far as a reader may wonder.
 * @type {Map<string, string>}
 */
const PHASES = new Map([
  ['detected', 'the failure of the old primary was detected'],
  ['frozen', 'the receiver was stopped, and the position read'],
  ['rescued', 'the old primary’s last transactions were fetched'],
  ['elected', 'a majority has voted'],
  ['wait-applied', 'everything received was applied'],
  ['stop-replication', 'replication from the old primary was stopped'],
  ['await-replicas', 'enough replicas are connected to acknowledge commits'],
  ['semi-sync-source-on', 'commits wait for acknowledgements'],
  ['allow-own-writes', 'the agent itself may write, clients may not yet'],
  ['repair-tables', 'tables that are not crash-safe were checked and repaired'],
  ['raise-auto-increments', 'MySQL 5.7: counters that the applier left behind are raised'],
  ['ensure-account', 'the replication account was created or corrected'],
  ['write-marker', 'the marker of the term was committed'],
  ['set-variables', 'the primary’s variables were set'],
  ['open', 'clients can write'],
]);

/**
 * A table, so that it can be read aloud; the bars only repeat its numbers.
 * @param {ReportPhase[]} phases
 * @param {number} tookMs    all of it
 */
export function timeline(phases, tookMs) {
  if (phases.length === 0) return h('p', { class: 'empty' }, 'No phases were recorded.');
  const end = Math.max(tookMs || 0, ...phases.map((phase) => phase.at_ms), 0.001);
  return h(
    'div',
    { class: 'scroll', tabindex: '0', role: 'region', 'aria-label': 'Phases' },
    h(
      'table',
      { class: 'timeline' },
      h(
        'thead',
        null,
        h(
          'tr',
          null,
          h('th', { scope: 'col' }, 'Phase'),
          h('th', { scope: 'col', class: 'number' }, 'Took'),
          h('th', { scope: 'col', class: 'number' }, 'Done at'),
          h(
            'th',
            { scope: 'col', class: 'bars' },
            h('span', { class: 'axis' }, h('span', null, '0'), h('span', null, millis(end))),
          ),
        ),
      ),
      h(
        'tbody',
        null,
        phases.map((phase, at) => phaseRow(phase, at, end)),
      ),
    ),
  );
}

/**
 * @param {ReportPhase} phase
 * @param {number} at
 * @param {number} end    of the axis, milliseconds
 */
function phaseRow(phase, at, end) {
  const width = Math.max(0.6, (phase.took_ms / end) * 100);
  const x = Math.min(100 - width, Math.max(0, ((phase.at_ms - phase.took_ms) / end) * 100));
  const gloss = PHASES.get(phase.name);
  return h(
    'tr',
    { key: `${at}` },
    h('th', { scope: 'row' }, phase.name, gloss && h('span', { class: 'gloss' }, gloss)),
    h('td', { class: 'number' }, millis(phase.took_ms)),
    h('td', { class: 'number' }, millis(phase.at_ms)),
    h(
      'td',
      { class: 'bars' },
      h(
        'svg',
        { viewBox: '0 0 100 10', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
        h('rect', { class: 'rail', x: 0, y: 4.5, width: 100, height: 1 }),
        h('rect', { class: 'bar', x: x.toFixed(3), y: 1, width: width.toFixed(3), height: 8 }),
      ),
    ),
  );
}

/**
 * The phases of a node's last promotion, which are noted by their ends only.
 * @param {TimingStatus} promotion
 * @returns {ReportPhase[]}
 */
export function promotionPhases(promotion) {
  let before = 0;
  return promotion.phases.map(([name, at]) => {
    const phase = { name, at_ms: at, took_ms: Math.max(0, at - before) };
    before = at;
    return phase;
  });
}
