// Failovers and switchovers: the list, and one of them whole.

import { h } from './dom.js';
import { eventRow } from './events.js';
import { ago, clock, day, duration, iso, isNumber, millis, moment, number, zone } from './format.js';
import { gtids, items, pair } from './parts.js';
import { timeline } from './timeline.js';

/** @import { Report, ReportHead, ReportVote } from 'xenon-api' */
/** @import { State } from './state.js' */

const KINDS = { failover: 'Failover', switchover: 'Switchover', start: 'Start' };
const OUTCOMES = { promoted: 'promoted', given_up: 'given up' };
/** More are not listed here; xenoncli failover list shows them all. */
const LISTED_MAX = 50;
/** Events of one report. */
const EVENTS_MAX = 500;
/** An outage stays on the first screen for so long. */
const PAST_MAX_MS = 6 * 3_600_000;
/** So many of them are there at once. */
const PAST_LISTED_MAX = 3;
/** What a switchover takes is no outage, unless it takes longer. */
const SWITCHOVER_MAX_MS = 1_000;

/**
 * The outages of the last hours, newest first, each with a way to its report.
 * @param {ReportHead[]} reports
 * @param {(id: string) => void} onOpen
 */
export function pastOutages(reports, onOpen, now = Date.now()) {
  const ended = (/** @type {ReportHead} */ report) => report.began_unix_ms + report.took_ms;
  const past = reports.filter((report) => {
    const { kind, outage_at_most_ms: ms, part_of: whole } = report;
    return !whole && isNumber(ms) && (kind !== 'switchover' || ms >= SWITCHOVER_MAX_MS) && now - ended(report) < PAST_MAX_MS;
  });
  if (past.length === 0) return null;
  return h(
    'p',
    { key: 'past', class: 'past' },
    'Clients could not write for ',
    past.slice(0, PAST_LISTED_MAX).map((report, at) => [
      at > 0 && ' · ',
      h(
        'button',
        {
          type: 'button',
          key: report.id,
          class: 'linklike',
          'aria-haspopup': 'dialog',
          on: { click: () => onOpen(report.id) },
        },
        `${duration(report.outage_at_most_ms)} (${ago(ended(report), now)})`,
      ),
    ]),
    past.length > PAST_LISTED_MAX && ` · and ${past.length - PAST_LISTED_MAX} times before`,
  );
}

/**
 * @param {State} state
 * @param {{ onOpen: (id: string) => void }} callbacks
 */
export function reportsSection(state, { onOpen }) {
  // One outage is one row; earlier attempts are in its report.
  const reports = (state.reports ?? []).filter((report) => !report.part_of);
  return [
    h(
      'div',
      { class: 'section-head' },
      h('h2', { id: 'reports-title' }, 'Failovers and switchovers'),
      h(
        'p',
        { class: 'aside' },
        reports.length > LISTED_MAX && `the newest ${LISTED_MAX} of ${number(reports.length)} · `,
        `times in ${zone()}`,
      ),
    ),
    state.reports === null && !state.reportsProblem && h('p', { class: 'empty' }, 'Loading…'),
    state.reportsProblem &&
      h('p', { class: 'note warn' }, `The reports cannot be shown: ${state.reportsProblem.detail}`),
    state.reportsUnanswered.length > 0 &&
      h(
        'p',
        { class: 'note warn', key: 'unanswered' },
        `This list may be incomplete: the reports of ${state.reportsUnanswered.join(', ')} are missing, because no answer came.`,
      ),
    state.reports !== null && reports.length === 0 && h('p', { class: 'empty' }, 'None yet.'),
    reports.length > 0 &&
      h(
        'div',
        { class: 'scroll', tabindex: '0', role: 'region', 'aria-labelledby': 'reports-title' },
        h(
          'table',
          { class: 'dense reports' },
          h(
            'thead',
            null,
            h(
              'tr',
              null,
              ['When', 'What', 'From', 'To', 'No writes for', 'Why'].map((name) =>
                h('th', { scope: 'col', key: name, class: name === 'No writes for' ? 'number' : null }, name),
              ),
            ),
          ),
          h(
            'tbody',
            null,
            reports.slice(0, LISTED_MAX).map((report) => reportRow(report, onOpen)),
          ),
        ),
      ),
  ];
}

/**
 * @param {ReportHead} report
 * @param {(id: string) => void} onOpen
 */
function reportRow(report, onOpen) {
  return h(
    'tr',
    { key: report.id },
    h(
      'th',
      { scope: 'row' },
      h(
        'button',
        { type: 'button', class: 'linklike', 'aria-haspopup': 'dialog', on: { click: () => onOpen(report.id) } },
        ago(report.began_unix_ms),
      ),
      h('time', { class: 'aside', datetime: iso(report.began_unix_ms) }, moment(report.began_unix_ms)),
    ),
    h('td', null, outcome(report), report.by && h('span', { class: 'gloss' }, `requested by ${report.by}`)),
    h('td', { class: 'from' }, report.old_primary ?? '–'),
    h('td', { class: 'to' }, report.node),
    h('td', { class: isNumber(report.outage_at_most_ms) ? 'number' : 'number none' }, duration(report.outage_at_most_ms)),
    h('td', { class: 'wide' }, report.outage_cause ?? report.cause),
  );
}

/** @param {ReportHead} report */
function began({ began_unix_ms: unixMs }) {
  return h('time', { datetime: iso(unixMs) }, `${day(unixMs)} ${clock(unixMs)}`);
}

/** @param {ReportHead} report */
function outcome(report) {
  const isOutage = report.kind === 'start' && report.old_primary === report.node;
  const what = isOutage ? 'Outage' : (KINDS[report.kind] ?? report.kind);
  return report.outcome === 'promoted' ? what : `${what}, ${OUTCOMES[report.outcome] ?? report.outcome}`;
}

/** @param {NonNullable<Report['client_transactions']>} counts */
function clientTransactions({ answered = 0, replayed = 0, given_up = 0, unknown = 0 }) {
  const decided = `${number(answered)} answered, ${number(replayed)} replayed, ${number(given_up)} given up`;
  return `${decided}, ${number(unknown)} with an unknown outcome`;
}

/** @param {Report} report */
export function reportTitle(report) {
  const what = outcome(report);
  return report.old_primary && report.old_primary !== report.node
    ? `${what}: ${report.old_primary} → ${report.node}`
    : `${what}: ${report.node}`;
}

/**
 * @param {Report} report
 * @param {ReportHead[]} parts    earlier ones about the same outage, newest first
 */
export function reportBody(report, parts) {
  return [
    h('p', { class: 'lead' }, report.cause),
    todo(report.todo, report.todo_codes),
    h(
      'dl',
      { class: 'pairs' },
      pair('When', began(report), ` ${zone()}, ${ago(report.began_unix_ms)}`),
      pair('Took', millis(report.took_ms)),
      isNumber(report.outage_at_most_ms) &&
        pair('Clients could not write', `for at most ${duration(report.outage_at_most_ms)}`),
      report.client_transactions && pair('Client transactions', clientTransactions(report.client_transactions)),
      pair('Term', number(report.term)),
      pair('Old primary', report.old_primary ?? 'none'),
      pair(report.outcome === 'promoted' ? 'New primary' : 'Candidate', report.node),
      pair('Requested by', report.by ?? 'nobody: the agents decided'),
    ),
    earlier(parts),
    lines('Afterwards', report.aftermath ?? []),
    h('h3', null, 'Data'),
    h(
      'dl',
      { class: 'pairs' },
      pair('Rescued from the old primary', gtids(report.rescued)),
      report.rescue_failed && pair('Rescue failed', report.rescue_failed),
      pair('Quarantined', gtids(report.quarantined)),
    ),
    h(
      'details',
      { key: 'steps' },
      h('summary', null, 'Step timings and votes'),
      h('h3', null, 'Phases'),
      timeline(report.phases, report.took_ms),
      lines('Evidence', report.evidence),
      h('h3', null, 'Votes'),
      votes(report.votes),
    ),
    report.events.length > 0 &&
      h(
        'details',
        null,
        h('summary', null, `Events (${number(report.events.length)})`),
        h(
          'ol',
          { class: 'events' },
          report.events.slice(0, EVENTS_MAX).map((event, at) => eventRow(event, `${at}`)),
        ),
      ),
  ];
}

/** @param {ReportHead[]} parts */
function earlier(parts) {
  const item = (/** @type {ReportHead} */ part) =>
    h(
      'li',
      { key: part.id },
      h('a', { href: `#/report/${encodeURIComponent(part.id)}` }, part.node),
      `, ${OUTCOMES[part.outcome] ?? part.outcome} after ${duration(part.took_ms)}: ${part.cause}`,
    );
  const list = h('ul', { class: 'lines' }, [...parts].reverse().map(item));
  return parts.length > 0 && [h('h3', null, 'Earlier in this outage'), list];
}

/**
 * @param {string[]} texts
 * @param {string[]} codes
 */
function todo(texts, codes = []) {
  if (texts.every((_, at) => codes[at] === 'review-quarantine'))
    return h('p', { class: 'note ok' }, texts.length === 0 ? 'Nothing to do.' : texts.join(' · '));
  return h('div', { class: 'note warn' }, h('h3', null, 'What to do now'), h('ul', null, items(texts)));
}

/**
 * @param {string} title
 * @param {string[]} texts
 */
function lines(title, texts) {
  return texts.length > 0 && [h('h3', null, title), h('ul', { class: 'lines' }, items(texts))];
}

/** @param {ReportVote[]} list */
function votes(list) {
  if (list.length === 0) return h('p', { class: 'empty' }, 'No votes were recorded.');
  return h(
    'div',
    { class: 'scroll', tabindex: '0', role: 'region', 'aria-label': 'Votes' },
    h(
      'table',
      { class: 'dense' },
      h(
        'thead',
        null,
        h(
          'tr',
          null,
          h('th', { scope: 'col' }, 'Node'),
          h('th', { scope: 'col', class: 'number' }, 'Term'),
          h('th', { scope: 'col' }, 'Vote'),
          h('th', { scope: 'col' }, 'Received'),
        ),
      ),
      h('tbody', null, list.map(voteRow)),
    ),
  );
}

/**
 * @param {ReportVote} vote
 * @param {number} at
 */
function voteRow(vote, at) {
  return h(
    'tr',
    { key: `${at}` },
    h('th', { scope: 'row' }, vote.node),
    h('td', { class: 'number' }, number(vote.term)),
    h('td', { class: 'wide' }, vote.granted ? '✓ granted' : `✕ denied: ${vote.why}`),
    h('td', null, typeof vote.received === 'string' ? gtids(vote.received) : 'unknown'),
  );
}
