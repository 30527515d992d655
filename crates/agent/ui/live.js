// Keeps asking without piling requests up: the next one goes out when the last one is answered, later and later while
// nothing answers.

import { ask, open, Problem } from './api.js';

/** @import { Event, Events } from 'xenon-api' */
/**
 * When an answer was asked for, on the browser's own clock, how long it took, and what the login may do.
 * @typedef {{ at: number, tookMs: number, role: string | null }} Received
 */

/** While the page is in the background it is enough to ask now and then. */
const HIDDEN_INTERVAL_MS = 10_000;
const BACKOFF_MAX_MS = 10_000;
/** After something has happened. However much does, an agent is not asked more often. */
const HURRY_MS = 200;
/** An answer older than this is no longer shown as current, once a later request has failed. */
const FAILED_AGE_MAX_MS = 5_000;
/** Without a failure: two requests that are answered in their last moment, and the pause between them. */
const SLOW_AGE_MAX_MS = 14_000;
/** A page in the background asks seldom, and browsers wake it once a minute at worst. */
const HIDDEN_AGE_MAX_MS = 75_000;
/** The answer to a request for a stream begins within this. */
const STREAM_TIMEOUT_MS = 10_000;
/** An agent sends something every 5 s. A stream that is silent for so long is opened again: a dead network closes nothing. */
const SILENCE_TIMEOUT_MS = 16_000;
/** One line of a stream, characters; what sends more is no event stream of ours. */
const LINE_MAX = 1_000_000;
/** Events in one answer, and answers in a row. */
const PAGE_EVENTS = 500;
const PAGES_MAX = 20;

/**
 * The pause after so many failures in a row: doubled each time, and spread, so that many pages do not come at once.
 * @param {number} failures
 */
export function backoff(failures, random = Math.random()) {
  const whole = Math.min(BACKOFF_MAX_MS, 500 * 2 ** Math.min(failures, 10));
  return whole / 2 + (whole / 2) * random;
}

/**
 * Whether an answer of this age is still current. An agent that answers slowly is asked less often, and a page in the
 * background asks seldom: neither makes the last answer wrong, a request that failed does.
 * @param {number} ageMs
 * @param {{ failed: boolean, hidden: boolean }} circumstances
 */
export function isFresh(ageMs, { failed, hidden }) {
  return ageMs < (failed ? FAILED_AGE_MAX_MS : hidden ? HIDDEN_AGE_MAX_MS : SLOW_AGE_MAX_MS);
}

/**
 * Asks one address for ever.
 * @template Answer
 */
export class Poller {
  failures = 0;
  running = false;
  busy = false;
  /** It is to ask again soon after the answer. */
  again = false;
  /** When it asks next, on the browser's own clock; null while a request is under way. @type {number | null} */
  nextAt = null;
  /** Counts starts and stops, so that an answer to a request of before is not taken. */
  round = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  timer = undefined;

  /**
   * @param {string} path
   * @param {{
   *   everyMs: number,
   *   timeoutMs: number,
   *   onAnswer: (answer: Answer, received: Received) => void,
   *   onProblem: (problem: Problem) => void,
   * }} options
   */
  constructor(path, { everyMs, timeoutMs, onAnswer, onProblem }) {
    this.path = path;
    this.everyMs = everyMs;
    this.timeoutMs = timeoutMs;
    this.onAnswer = onAnswer;
    this.onProblem = onProblem;
  }

  start() {
    this.running = true;
    // A request of before that is still on its way is nobody's any more, and must not keep this one from being sent.
    this.round += 1;
    this.busy = false;
    this.kick();
  }

  stop() {
    this.running = false;
    this.round += 1;
    clearTimeout(this.timer);
  }

  /** Asks now, unless a request is on its way. */
  kick() {
    if (!this.running || this.busy) return;
    clearTimeout(this.timer);
    this.once();
  }

  /** Something has happened: asks in a moment, and again if the answer that is on its way may be from before. */
  hurry() {
    if (!this.running) return;
    this.again = this.busy;
    const soon = performance.now() + HURRY_MS;
    if (this.busy || (this.nextAt !== null && this.nextAt <= soon)) return;
    clearTimeout(this.timer);
    this.nextAt = soon;
    this.timer = setTimeout(() => this.once(), HURRY_MS);
  }

  async once() {
    const round = this.round;
    this.busy = true;
    this.again = false;
    this.nextAt = null;
    const began = performance.now();
    let pause;
    try {
      const { value, role } = await ask(this.path, { timeoutMs: this.timeoutMs });
      if (round !== this.round) return;
      this.failures = 0;
      const tookMs = performance.now() - began;
      // When it was asked, not when the answer came: what a slow agent sends is as old as the request.
      this.onAnswer(/** @type {Answer} */ (value), { at: began, tookMs, role });
      // A slow agent is asked less often.
      pause = this.again ? HURRY_MS : Math.max(this.everyMs, tookMs);
    } catch (error) {
      if (round !== this.round) return;
      this.failures += 1;
      const problem = Problem.from(error);
      this.onProblem(problem);
      pause = Math.max(problem.retryAfterMs ?? 0, backoff(this.failures));
    } finally {
      if (round === this.round) this.busy = false;
    }
    if (!this.running || round !== this.round) return;
    if (document.hidden) pause = Math.max(pause, HIDDEN_INTERVAL_MS);
    this.nextAt = performance.now() + pause;
    this.timer = setTimeout(() => this.once(), pause);
  }
}

/**
 * How the events come: as they happen, by requests every 2 s, or not at all.
 * @typedef {'live' | 'polling' | 'waiting'} FeedState
 */

/**
 * The events of the asked agent, as they happen: its stream, and plain requests where a stream does not come through (a
 * proxy that collects answers, an agent that has too many of them). Those of another `node` come through the asked one, by
 * requests only.
 */
export class EventFeed {
  /** The number of the last event that has come. */
  after = 0;
  /** When the agent that counts them was started. @type {number | null} */
  agent = null;
  round = 0;
  /** @type {AbortController | null} */
  controller = null;

  /**
   * @param {{
   *   onEvents: (events: Event[], more: { gap: boolean }) => void,
   *   onState: (state: FeedState) => void,
   *   node?: string | null,
   * }} options
   */
  constructor({ onEvents, onState, node = null }) {
    this.onEvents = onEvents;
    this.onState = onState;
    this.node = node;
  }

  /** From the first event on. */
  restart() {
    this.after = 0;
    this.agent = null;
    this.start();
  }

  start() {
    this.round += 1;
    this.loop(this.round);
  }

  stop() {
    this.round += 1;
    this.controller?.abort();
  }

  /** @param {number} round */
  async loop(round) {
    let failures = 0;
    while (round === this.round) {
      let streamed = false;
      try {
        await this.page(round);
        if (round !== this.round) return;
        streamed = await this.stream(round);
        if (round !== this.round) return;
        failures = 0;
        if (!streamed) this.onState('polling');
      } catch (error) {
        if (round !== this.round || Problem.from(error).status === 401) return;
        failures += 1;
        this.onState('waiting');
      }
      const pause = failures > 0 ? backoff(failures) : streamed ? 500 : 2_000;
      await new Promise((resolve) =>
        setTimeout(resolve, document.hidden ? Math.max(pause, HIDDEN_INTERVAL_MS) : pause),
      );
    }
  }

  /**
   * What there is, and what a stream has missed. A restarted agent may count its events from 1 again, so it is asked for all of
   * them.
   * @param {number} round
   */
  async page(round) {
    const of = this.node === null ? '' : `&node=${encodeURIComponent(this.node)}`;
    for (let pages = 0; pages < PAGES_MAX; pages += 1) {
      const answer = await ask(`api/v1/events?after=${this.after}&limit=${PAGE_EVENTS}${of}`);
      if (round !== this.round) return;
      const value = /** @type {Events} */ (answer.value);
      const restarted = this.agent !== null && this.agent !== value.agent_started_unix_ms;
      this.agent = value.agent_started_unix_ms;
      if (restarted && this.after > 0) {
        this.after = 0;
        continue;
      }
      this.take(value.events, Boolean(value.gap) && this.after > 0);
      if (value.events.length < PAGE_EVENTS) return;
    }
  }

  /** @param {Event[]} events */
  take(events, gap = false) {
    const fresh = events.filter((event) => Number.isSafeInteger(event?.seq) && event.seq > this.after);
    if (fresh.length > 0) this.after = fresh[fresh.length - 1].seq;
    if (fresh.length > 0 || gap) this.onEvents(fresh, { gap });
  }

  /**
   * True when it was a stream that ended, false when there is none to be had.
   * @param {number} round
   */
  async stream(round) {
    if (this.node !== null) return false;
    const controller = new AbortController();
    this.controller = controller;
    const abort = () => controller.abort();
    let response;
    try {
      const headers = { Accept: 'text/event-stream', 'Last-Event-ID': String(this.after) };
      const answer = open('api/v1/events/stream', { headers, signal: controller.signal });
      response = await within(answer, STREAM_TIMEOUT_MS, abort);
    } catch (error) {
      if (error instanceof Problem && [0, 401].includes(error.status)) throw error;
      return false;
    }
    if (!response.body || !response.headers.get('content-type')?.startsWith('text/event-stream')) {
      abort();
      return false;
    }
    this.onState('live');
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    const parser = new StreamParser();
    try {
      for (;;) {
        const { done, value } = await within(reader.read(), SILENCE_TIMEOUT_MS, abort);
        if (done || round !== this.round) return true;
        this.take(parser.push(value));
      }
    } finally {
      abort();
    }
  }
}

/**
 * @template T
 * @param {Promise<T>} promise
 * @param {number} ms
 * @param {() => void} otherwise    called when it takes longer
 */
async function within(promise, ms, otherwise) {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  /** @type {Promise<never>} */
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => {
      otherwise();
      reject(new Problem({ title: 'No answer', detail: 'The stream of events is silent.' }));
    }, ms);
  });
  // What is given up may still fail, and nothing waits for it then.
  promise.catch(() => {});
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Takes a stream of server-sent events apart; gives the JSON of whole ones. */
export class StreamParser {
  rest = '';
  /** @type {string[]} */
  data = [];

  /**
   * @param {string} text
   * @returns {Event[]}
   */
  push(text) {
    const lines = (this.rest + text).split(/\r\n|\n|\r(?!$)/);
    this.rest = lines.pop() ?? '';
    if (this.rest.length > LINE_MAX)
      throw new Problem({ title: 'Unexpected answer', detail: 'a line of the event stream has no end' });
    const events = [];
    for (const line of lines) {
      if (line === '') {
        const event = whole(this.data.join('\n'));
        if (event) events.push(event);
        this.data = [];
      } else if (line.startsWith('data:')) {
        this.data.push(line.slice(5).replace(/^ /, ''));
      }
    }
    return events;
  }
}

/**
 * @param {string} data
 * @returns {Event | null}
 */
function whole(data) {
  if (data === '') return null;
  try {
    return JSON.parse(data);
  } catch {
    return null;
  }
}
