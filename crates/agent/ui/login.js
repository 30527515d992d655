// The login: kept in memory, or in the tab's own storage when asked for.

import { ask, basic, Problem, setLogin } from './api.js';
import { h, show } from './dom.js';
import { problemLine } from './outcome.js';

/** @typedef {'password' | 'token'} Way */

/** @type {{ way: Way, problem: string | null, working: boolean }} */
const state = { way: 'password', problem: null, working: false };

/**
 * Shows the form; `onDone` is called after the agent has accepted a login. `why` says why it is asked for again.
 * @param {Element} parent
 * @param {{ onDone: () => void, why: string | null }} options
 */
export function showLogin(parent, { onDone, why }) {
  state.problem = why;
  state.working = false;
  render(parent, onDone);
  firstInput(parent, ':not([type=radio])')?.focus();
}

/**
 * @param {Element} parent
 * @param {string} which
 * @returns {HTMLInputElement | null}
 */
function firstInput(parent, which) {
  return parent.querySelector(`input${which}`);
}

/** @param {Element} parent */
export function hideLogin(parent) {
  show(parent);
}

/**
 * @param {Element} parent
 * @param {() => void} onDone
 */
function render(parent, onDone) {
  const byPassword = state.way === 'password';
  const way = (/** @type {Way} */ value, /** @type {string} */ label) =>
    h(
      'label',
      { class: 'choice' },
      h('input', {
        type: 'radio',
        name: 'way',
        value,
        checked: state.way === value,
        on: {
          change: () => {
            state.way = value;
            render(parent, onDone);
          },
        },
      }),
      h('span', null, label),
    );
  show(
    parent,
    h(
      'form',
      { class: 'login', 'aria-labelledby': 'login-title', on: { submit: (event) => submit(event, parent, onDone) } },
      h('h2', { id: 'login-title' }, 'Log in'),
      h(
        'fieldset',
        { class: 'row' },
        h('legend', { class: 'unseen' }, 'With what'),
        way('password', 'User and password'),
        way('token', 'Token'),
      ),
      byPassword
        ? [field('user', 'User', 'text', 'username'), field('password', 'Password', 'password', 'current-password')]
        : field('token', 'Token', 'password', 'off'),
      h(
        'p',
        { class: 'aside', key: 'hint' },
        byPassword
          ? 'The agents’ own MySQL account: mysql.admin and mysql.passwd of xenon.json.'
          : 'A token from the agent’s server.api-tokens-file.',
      ),
      h(
        'label',
        { class: 'choice', key: 'keep' },
        h('input', { type: 'checkbox', name: 'keep' }),
        h('span', null, 'Keep it in this tab until it is closed'),
      ),
      !isSafe() &&
        h(
          'p',
          { class: 'note warn', key: 'plain' },
          'This connection is not encrypted: anybody on the network path can read the login.',
        ),
      h('div', { role: 'alert', key: 'problem' }, state.problem && h('p', { class: 'note bad' }, state.problem)),
      h(
        'button',
        { type: 'submit', class: 'primary', key: 'go', disabled: state.working },
        state.working ? 'Asking…' : 'Log in',
      ),
    ),
  );
}

/**
 * @param {string} name
 * @param {string} label
 * @param {string} type
 * @param {string} autocomplete
 */
function field(name, label, type, autocomplete) {
  return h(
    'label',
    { class: 'field', key: name },
    h('span', null, label),
    h('input', {
      name,
      type,
      autocomplete,
      required: true,
      maxlength: 1000,
      autocapitalize: 'off',
      spellcheck: 'false',
    }),
  );
}

/** Whether nobody on the way can read the login. */
function isSafe() {
  return window.isSecureContext || /^(127\.|localhost$|\[::1\]$)/.test(location.hostname);
}

/**
 * @param {Event & { currentTarget: HTMLFormElement }} event
 * @param {Element} parent
 * @param {() => void} onDone
 */
async function submit(event, parent, onDone) {
  event.preventDefault();
  if (state.working) return;
  const data = new FormData(event.currentTarget);
  const text = (/** @type {string} */ name) => String(data.get(name) ?? '');
  const token = text('token').trim();
  // A header holds no other signs.
  const header =
    state.way === 'token'
      ? /^[\x21-\x7e]+$/.test(token)
        ? `Bearer ${token}`
        : null
      : basic(text('user'), text('password'));
  if (header === null) {
    state.problem = 'A token has letters, digits and punctuation only, and no spaces.';
    render(parent, onDone);
    return;
  }
  state.working = true;
  state.problem = null;
  render(parent, onDone);
  try {
    await ask('api/v1/status', { login: header });
    setLogin(header, data.get('keep') !== null);
    state.working = false;
    onDone();
  } catch (error) {
    state.working = false;
    state.problem = sentence(error);
    render(parent, onDone);
    firstInput(parent, state.way === 'token' ? '[name=token]' : '[name=password]')?.select();
  }
}

/** @param {unknown} error */
function sentence(error) {
  if (!(error instanceof Problem)) return 'The agent’s answer was not understood.';
  if (error.status === 401) return state.way === 'token' ? 'This token is not known here.' : 'Wrong user or password.';
  if (error.status === 429) return 'Too many attempts: wait a moment, and try again.';
  return problemLine(error);
}
