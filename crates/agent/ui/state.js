// What the page knows; all of it is forgotten when somebody logs out.

import { derive } from './model.js';

/** @import { ReportHead, RollingWork } from 'xenon-api' */
/** @import { Problem } from './api.js' */
/** @import { Entry, Filter } from './events.js' */
/** @import { FeedState } from './live.js' */
/** @import { Cluster, CurrentOutage, Known } from './model.js' */
/** @import { KeptHistory } from './trends.js' */

/** @typedef {{ level: 'ok' | 'bad', text: string, key: string }} Notice */
/**
 * The connection to the agent: when the last answer was asked for, on the browser's own clock, how long it took, and what went
 * wrong since.
 * @typedef {{ at: number | null, tookMs: number, problem: Problem | null }} Link
 */
/**
 * @typedef {object} State
 * @property {Map<string, Known>} known           the nodes' own answers, by node
 * @property {import('xenon-api').ClusterHealth | null} health   the asked agent's verdict
 * @property {CurrentOutage | null} outage        null: there is none, or none is known
 * @property {RollingWork | null} rolling         work on all servers in turn, of the asked node
 * @property {Map<string, KeptHistory>} histories  the last hours of each node's server
 * @property {Link} link
 * @property {string | null} role                 of the login, `read`, `switchover` or `operate`; null: not known
 * @property {string | null} asked                the node that answers this page; null: not known
 * @property {Cluster} cluster                    derived from `known` whenever the page is drawn
 * @property {Entry[]} events                     newest first
 * @property {Entry[] | null} held                what is shown instead while somebody reads
 * @property {FeedState} feed
 * @property {boolean} gap                        whether events were lost before the page saw them
 * @property {Filter} filter                      of the events
 * @property {ReportHead[] | null} reports        null: not answered yet
 * @property {string[]} reportsUnanswered         the nodes whose reports are missing
 * @property {Problem | null} reportsProblem
 * @property {Notice[]} notices
 * @property {{ primary?: string | null, states?: string }} announced    to screen readers
 */

/** @returns {State} */
export function emptyState() {
  return {
    known: new Map(),
    health: null,
    outage: null,
    rolling: null,
    histories: new Map(),
    link: { at: null, tookMs: 0, problem: null },
    role: null,
    asked: null,
    cluster: derive(new Map(), 0),
    events: [],
    held: null,
    feed: 'waiting',
    gap: false,
    filter: { kind: '', node: '', text: '', steps: false },
    reports: null,
    reportsUnanswered: [],
    reportsProblem: null,
    notices: [],
    announced: {},
  };
}
