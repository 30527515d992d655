// The dialog for everything that changes something: first what would happen, then a button that names it, then what came of it.

import { ask, Problem } from './api.js';
import { h, show } from './dom.js';
import { isNamed } from './names.js';
import { problemLine, problemNote } from './outcome.js';

/** @import { ReportHead, RollingWork } from 'xenon-api' */
/** @import { Content } from './dom.js' */
/** @import { Cluster } from './model.js' */

/** A change is answered within this, beside what the agent was asked to wait. */
const CHANGE_TIMEOUT_MS = 30_000;

/** @typedef {{ content: Content, buttons: Content }} StepView */
/**
 * One change on its way through the dialog. Its step is made again whenever the page is drawn.
 * @typedef {object} Change
 * @property {string} title
 * @property {'form' | 'plan' | 'done'} step
 * @property {() => StepView} form     makes the first step, to go back to
 * @property {() => StepView} view     makes the step that is shown
 * @property {string} working          what is waited for; empty: nothing
 * @property {Problem | null} problem
 * @property {string} result           what the agent says that it has done
 */

/** One dialog, in which one thing at a time is done. */
export class Actions {
  /** @type {Change | null} */
  change = null;

  /**
   * @param {HTMLDialogElement} dialog
   * @param {{
   *   cluster: () => Cluster,
   *   reports: () => ReportHead[],
   *   rolling: () => RollingWork | null,
   *   isCurrent: () => boolean,
   *   onChanged: () => void,
   *   onNotice: (level: 'ok' | 'bad', text: string) => void,
   *   onReadOnly: () => void,
   * }} options
   */
  constructor(dialog, { cluster, reports, rolling, isCurrent, onChanged, onNotice, onReadOnly }) {
    this.dialog = dialog;
    this.cluster = cluster;
    this.reports = reports;
    this.rolling = rolling;
    this.isCurrent = isCurrent;
    this.onChanged = onChanged;
    this.onNotice = onNotice;
    this.onReadOnly = onReadOnly;
    dialog.addEventListener('close', () => {
      this.change = null;
      show(dialog);
    });
  }

  /**
   * @param {string} title
   * @param {() => StepView} form
   */
  begin(title, form) {
    this.change = { title, step: 'form', form, view: form, working: '', problem: null, result: '' };
    this.render();
    this.dialog.showModal();
  }

  render() {
    const { change } = this;
    if (!change) return;
    const { content, buttons } = change.view();
    const isDone = change.step === 'done';
    show(
      this.dialog,
      h(
        'form',
        // Enter in a field must not confirm anything.
        { method: 'dialog', class: 'action', key: change.step, on: { submit: (event) => event.preventDefault() } },
        h('h2', { id: 'action-title', tabindex: '-1' }, change.title),
        !this.isCurrent() &&
          !isDone &&
          h('p', { class: 'note bad' }, 'What this page shows is not current: the agent does not answer.'),
        content,
        change.problem && problemNote(change.problem),
        h('p', { class: 'working', role: 'status' }, change.working),
        h(
          'div',
          { class: 'dialog-buttons' },
          buttons,
          h(
            'button',
            { type: 'button', key: 'close', on: { click: () => this.dialog.close() } },
            isDone || change.working ? 'Close' : 'Cancel',
          ),
        ),
      ),
    );
  }

  /**
   * Takes up what was typed or chosen.
   * @template {object} Form
   * @param {Form} form
   * @param {Partial<Form>} values
   */
  edit(form, values) {
    Object.assign(form, values);
    this.render();
  }

  /**
   * Asks the agent, and goes on with its answer. What comes after the dialog was closed is said on the page.
   * @param {string} words       what is waited for
   * @param {string} path
   * @param {{ method: string, body?: object, changes?: boolean, waitMs?: number }} request
   *   `changes`: it is no dry run; `waitMs`: what the agent was asked to wait
   * @param {(change: Change, answer: unknown) => void} then
   */
  async send(words, path, { changes = false, waitMs = 0, ...request }, then) {
    const { change } = this;
    if (!change) return;
    change.working = words;
    change.problem = null;
    this.render();
    try {
      const { value } = await ask(path, { ...request, timeoutMs: CHANGE_TIMEOUT_MS + waitMs });
      change.working = '';
      then(change, value);
      if (this.change !== change && change.step === 'done') this.onNotice('ok', `${change.title}: ${change.result}`);
    } catch (error) {
      change.working = '';
      change.problem = Problem.from(error);
      // Nobody knows whether it was done: that has to be said, or it is done twice.
      if (change.problem.status === 0 && changes) {
        change.problem = new Problem({
          title: 'No answer',
          detail: `${change.problem.message} The change may still have been applied.`,
          hint: 'check the topology before you try again',
        });
      }
      if (change.problem.status === 403) this.onReadOnly();
      if (this.change !== change) this.onNotice('bad', `${change.title}: ${problemLine(change.problem)}`);
    }
    if (changes) this.onChanged();
    if (this.change === change) {
      this.render();
      this.focus(change.problem ? '.problem' : '#action-title');
    }
  }

  /**
   * The field in which somebody types which node this is about.
   * @param {string} id
   * @param {{ name: string }} typed
   */
  typedName(id, typed) {
    return h(
      'label',
      { class: 'field' },
      h('span', null, `Type ${id} to go on`),
      h('input', {
        type: 'text',
        autocomplete: 'off',
        autocapitalize: 'off',
        spellcheck: 'false',
        maxlength: 300,
        on: { input: (event) => this.edit(typed, { name: event.currentTarget.value }) },
      }),
    );
  }

  /**
   * @param {string} id
   * @param {{ name: string }} typed
   */
  isTyped(id, typed) {
    return isNamed(typed.name, id);
  }

  /** @param {string} selector */
  focus(selector) {
    /** @type {HTMLElement | null} */ (this.dialog.querySelector(selector))?.focus();
  }

  /**
   * The button that does it.
   * @param {string} label
   * @param {() => void} run
   */
  confirm(label, run, { disabled = false, danger = true } = {}) {
    return this.button('confirm', danger ? 'danger' : 'primary', label, run, disabled || !this.isCurrent());
  }

  /**
   * The button that asks what would be done.
   * @param {string} label
   * @param {() => void} run
   */
  next(label, run) {
    return this.button('next', 'primary', label, run, !this.isCurrent());
  }

  back() {
    const run = () => {
      const { change } = this;
      if (!change) return;
      change.step = 'form';
      change.view = change.form;
      change.problem = null;
      this.render();
      this.focus('#action-title');
    };
    return this.button('back', null, 'Back', run, false);
  }

  /**
   * @param {string} key
   * @param {string | null} kind
   * @param {string} label
   * @param {() => void} run
   * @param {boolean} disabled
   */
  button(key, kind, label, run, disabled) {
    const isWorking = Boolean(this.change?.working);
    return h(
      'button',
      { type: 'button', key, class: kind, disabled: disabled || isWorking, on: { click: run } },
      label,
    );
  }
}
