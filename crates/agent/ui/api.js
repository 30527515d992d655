// What is asked of the agent, and how: with a login, a deadline, and an error that says what to try. Paths are relative to the
// page, because a reverse proxy may serve it below a prefix.

/** An answer is waited for so long, milliseconds, unless said otherwise. */
const ANSWER_TIMEOUT_MS = 5_000;
/** The key in the tab's storage. */
const LOGIN_KEY = 'xenon-login';

/** An error as it is shown. `status` is that of HTTP, 0 when nothing answered; `ask` names the node to ask instead. */
export class Problem extends Error {
  /**
   * @param {{
   *   title: string, detail?: string, hint?: string, ask?: string | null, status?: number, retryAfterMs?: number | null
   * }} fields
   */
  constructor({ title, detail = '', hint = '', ask = null, status = 0, retryAfterMs = null }) {
    super(detail || title);
    this.title = title;
    this.detail = detail;
    this.hint = hint;
    this.ask = ask;
    this.status = status;
    this.retryAfterMs = retryAfterMs;
  }

  /**
   * Whatever was thrown. What is no problem yet comes from an answer that the page cannot read.
   * @param {unknown} error
   */
  static from(error) {
    if (error instanceof Problem) return error;
    const detail = error instanceof Error ? error.message : String(error);
    return new Problem({ title: 'Unexpected answer', detail });
  }
}

/**
 * What a request may say beside its path.
 * @typedef {object} Options
 * @property {string} [method]
 * @property {object} [body]                 sent as JSON
 * @property {Record<string, string>} [headers]
 * @property {number | null} [timeoutMs]     null: none
 * @property {string} [login]                instead of the one that is set
 * @property {AbortSignal} [signal]
 */

/** @type {string | null} */
let authorization = null;
let onLoginRefused = () => {};

/** Returns the login that the page's address brings (`#token=…`, which is sent to no server), and removes it from there. */
export function takeLinkedLogin() {
  const token = /^#token=([\x21-\x7e]+)$/.exec(location.hash)?.[1];
  if (token === undefined) return null;
  history.replaceState(null, '', location.pathname + location.search);
  return `Bearer ${token}`;
}

/** Returns the login that this tab has kept. */
export function keptLogin() {
  try {
    return sessionStorage.getItem(LOGIN_KEY);
  } catch {
    return null;
  }
}

/**
 * @param {string} user
 * @param {string} password
 */
export function basic(user, password) {
  let binary = '';
  for (const byte of new TextEncoder().encode(`${user}:${password}`)) binary += String.fromCharCode(byte);
  return `Basic ${btoa(binary)}`;
}

/**
 * @param {string | null} header
 * @param {boolean} keep
 */
export function setLogin(header, keep) {
  authorization = header;
  try {
    if (keep && header !== null) sessionStorage.setItem(LOGIN_KEY, header);
    else sessionStorage.removeItem(LOGIN_KEY);
  } catch {
    // Then it is in memory only.
  }
}

/**
 * Called when a login that was good is refused.
 * @param {() => void} callback
 */
export function whenLoginRefused(callback) {
  onLoginRefused = callback;
}

/**
 * GET without `method`; JSON in, JSON out. The value is what the agent sent, unchecked. `role` is that of the login.
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<{ value: unknown, role: string | null }>}
 * @throws {Problem}
 */
export async function ask(path, { timeoutMs = ANSWER_TIMEOUT_MS, ...options } = {}) {
  const response = await request(path, { ...options, timeoutMs });
  try {
    return { value: await response.json(), role: response.headers.get('xenon-role') };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw noAnswer(error, timeoutMs);
    throw new Problem({
      title: 'Unexpected answer',
      detail: 'The answer is not JSON, so it is not an agent’s.',
      hint: 'check what listens at this address, and any proxy on the way to the agent',
    });
  }
}

/**
 * The answer's body as it comes; without a deadline, ended by `signal`.
 * @param {string} path
 * @param {Options} options
 */
export async function open(path, { headers, signal }) {
  return request(path, { headers, signal, timeoutMs: null });
}

/**
 * @param {string} path
 * @param {Options} options
 */
async function request(path, { method = 'GET', body, headers = {}, timeoutMs = null, login, signal }) {
  const header = login ?? authorization;
  /** @type {Record<string, string>} */
  const all = { ...headers, 'Xenon-Gtids': 'native' };
  if (header !== null) all.Authorization = header;
  if (method !== 'GET') all['Content-Type'] = 'application/json';
  const signals = [signal, timeoutMs === null ? undefined : AbortSignal.timeout(timeoutMs)];
  let response;
  try {
    response = await fetch(path, {
      method,
      headers: all,
      body: method === 'GET' || body === undefined ? undefined : JSON.stringify(body),
      // The login is in the header. Nothing of the browser's own goes along, and it asks for no password in a window of its own.
      credentials: 'omit',
      cache: 'no-store',
      redirect: 'error',
      signal: either(signals.filter((one) => one !== undefined)),
    });
  } catch (error) {
    throw noAnswer(error, timeoutMs);
  }
  if (response.ok) return response;
  const problem = await problemOf(response);
  if (problem.status === 401 && login === undefined && header === authorization) onLoginRefused();
  throw problem;
}

/** @param {AbortSignal[]} signals */
function either(signals) {
  if (signals.length < 2) return signals[0];
  const controller = new AbortController();
  for (const signal of signals) {
    if (signal.aborted) controller.abort(signal.reason);
    signal.addEventListener('abort', () => controller.abort(signal.reason), { once: true });
  }
  return controller.signal;
}

/**
 * Why there is no answer, or no whole one.
 * @param {unknown} error
 * @param {number | null} timeoutMs
 */
function noAnswer(error, timeoutMs) {
  if (error instanceof Problem) return error;
  const name = error instanceof Error ? error.name : '';
  if (name === 'TimeoutError' && timeoutMs !== null) {
    return new Problem({
      title: 'No answer',
      detail: `The agent did not answer within ${timeoutMs / 1000} s.`,
      hint: 'check its log and its disk',
    });
  }
  if (name === 'AbortError') return new Problem({ title: 'Cancelled', detail: 'The request was cancelled.' });
  return new Problem({
    title: 'No answer',
    detail: 'The agent cannot be reached.',
    hint: 'check that it runs on its host, or open the dashboard of another node',
  });
}

/**
 * What the agent says of a request that it has refused.
 * @param {Response} response
 */
async function problemOf(response) {
  const retry = Number(response.headers.get('retry-after'));
  const known = { status: response.status, retryAfterMs: retry > 0 ? Math.min(retry, 60) * 1000 : null };
  try {
    // A proxy on the way may answer with anything.
    const answer = /** @type {Record<string, unknown>} */ (await response.json());
    const text = (/** @type {string} */ name) => (typeof answer[name] === 'string' ? answer[name] : '');
    return new Problem({
      ...known,
      title: text('title') || `HTTP ${response.status}`,
      detail: text('detail'),
      hint: text('cure'),
      ask: text('ask') || null,
    });
  } catch {
    return new Problem({
      ...known,
      title: `HTTP ${response.status}`,
      detail: `The agent answered with HTTP ${response.status}.`,
    });
  }
}
