// The dialog for everything that changes something: first what would happen, then a button that names it, then what came of it.
// A preview keeps the values that it was made for, and its button sends those.

import { ask, Problem } from './api.js';
import { h, show } from './dom.js';
import { EXACT_TEXT, inputField } from './fields.js';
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
 * @property {string} leadership       the leader and term for which the preview was made
 * @property {string} typed            the name that confirms the preview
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
   *   askedAt: () => number,
   *   isCurrent: () => boolean,
   *   onChanged: () => void,
   *   onNotice: (level: 'ok' | 'bad', text: string) => void,
   *   onReadOnly: () => void,
   * }} options    `askedAt`: when the cluster's state was asked for, on the browser's own clock
   */
  constructor(dialog, { cluster, reports, rolling, askedAt, isCurrent, onChanged, onNotice, onReadOnly }) {
    this.dialog = dialog;
    this.cluster = cluster;
    this.reports = reports;
    this.rolling = rolling;
    this.askedAt = askedAt;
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
    const empty = { leadership: '', typed: '', working: '', problem: null, result: '' };
    this.change = { title, step: 'form', form, view: form, ...empty };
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
        this.isOutdated() &&
          h('p', { class: 'note bad', role: 'alert' }, 'The leader has changed since this preview. Go back, and preview again.'),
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
   * @template {string} Name
   * @template Value
   * @param {Record<NoInfer<Name>, Value>} form
   * @param {Name} name
   * @param {Value} value
   */
  edit(form, name, value) {
    form[name] = value;
    this.render();
  }

  /**
   * Sends `body` as a dry run, and shows the answer as the next step.
   * @template Plan
   * @param {string} path
   * @param {object} body
   * @param {(plan: Plan) => StepView} view
   */
  preview(path, body, view) {
    const leadership = this.leadership();
    const request = { method: 'POST', body: { ...body, dry_run: true } };
    this.send('Asking what would be done…', path, request, (change, answer) => {
      change.step = 'plan';
      change.leadership = leadership;
      change.typed = '';
      change.view = () => view(/** @type {Plan} */ (answer));
    });
  }

  leadership() {
    const { leader } = this.cluster();
    return leader ? `${leader.id} in term ${leader.status?.view_id}` : '';
  }

  /** The change itself may move the leader, so a preview is not outdated while its change is under way. */
  isOutdated() {
    const { change } = this;
    return change?.step === 'plan' && !change.working && change.leadership !== this.leadership();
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
   */
  typedName(id) {
    const attributes = { ...EXACT_TEXT, maxlength: 300 };
    return this.change && inputField(this, this.change, 'typed', `Type ${id} to go on`, attributes);
  }

  /** @param {string} id */
  isTyped(id) {
    return isNamed(this.change?.typed ?? '', id);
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
    const isBlocked = disabled || !this.isCurrent() || this.isOutdated();
    return this.button('confirm', danger ? 'danger' : 'primary', label, run, isBlocked);
  }

  /**
   * The button that asks what would be done.
   * @param {string} label
   * @param {() => void} run
   */
  next(label, run) {
    // An invalid number or half a time reads as an empty field, which means something else.
    const checked = () => {
      if (this.dialog.querySelector('form')?.reportValidity()) run();
    };
    return this.button('next', 'primary', label, checked, !this.isCurrent());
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
