// The sheet over the page: one node or one report whole, as the page's address says, so that it can be passed on.

import { h, show } from './dom.js';
import { span } from './format.js';
import { Poller } from './live.js';
import { nodeBody, nodeTitle } from './node.js';
import { problemLine } from './outcome.js';
import { reportBody, reportTitle } from './reports.js';

/** @import { Explanation, Report, ReportHead } from 'xenon-api' */
/** @import { Problem } from './api.js' */
/** @import { Content } from './dom.js' */
/** @import { Cluster, ClusterNode } from './model.js' */
/** @import { Explained } from './node.js' */

const EXPLAIN_INTERVAL_MS = 3_000;
const EXPLAIN_TIMEOUT_MS = 4_000;
/** The agent adds to a report while the old primary recovers. */
const REPORT_INTERVAL_MS = 2_000;
const REPORT_TIMEOUT_MS = 10_000;

/** @param {string} id */
export function openNode(id) {
  location.hash = `#/node/${encodeURIComponent(id)}`;
}

/** @param {string} id */
export function openReport(id) {
  location.hash = `#/report/${encodeURIComponent(id)}`;
}

/** What the address asks for. */
function wanted() {
  const found = /^#\/(node|report)\/(.+)$/.exec(location.hash);
  if (!found) return null;
  try {
    return { isNode: found[1] === 'node', id: decodeURIComponent(found[2]) };
  } catch {
    return null;
  }
}

export class Sheet {
  /** The address whose sheet is open, or was open last. */
  address = '';
  /** The report that is open. @type {{ answer: Report | null, problem: Problem | null, poller: Poller<Report> } | null} */
  report = null;
  /** What the asked agent says of each node, while one is open. @type {Map<string, Explained>} */
  explained = new Map();

  /**
   * @param {HTMLDialogElement} dialog
   * @param {{
   *   cluster: () => Cluster,
   *   reports: () => ReportHead[],
   *   ageMs: () => number | null,
   *   isCurrent: () => boolean,
   *   buttons: (node: ClusterNode) => Content,
   *   draw: () => void,
   * }} options    `buttons` are for what can be done with a node
   */
  constructor(dialog, { cluster, reports, ageMs, isCurrent, buttons, draw }) {
    this.dialog = dialog;
    this.cluster = cluster;
    this.reports = reports;
    this.ageMs = ageMs;
    this.isCurrent = isCurrent;
    this.buttons = buttons;
    this.draw = draw;
    this.explain = new Poller('api/v1/explain', {
      everyMs: EXPLAIN_INTERVAL_MS,
      timeoutMs: EXPLAIN_TIMEOUT_MS,
      onAnswer: (/** @type {Explanation} */ { nodes, next, cluster: lines }) => {
        this.explained = new Map(nodes.map((node) => [node.node, { ...node, next, cluster: lines }]));
        draw();
      },
      onProblem: () => {
        // Older words about who may lead would be wrong ones.
        this.explained = new Map();
        draw();
      },
    });
    dialog.addEventListener('close', () => this.onClose());
    // A click beside it closes it, as Escape does.
    dialog.addEventListener('click', (event) => {
      if (event.target === dialog) dialog.close();
    });
  }

  /** This comes some time after the sheet has closed. Whoever has asked for another one in between keeps it. */
  onClose() {
    if (this.dialog.open) return;
    if (location.hash === this.address && this.address !== '')
      history.replaceState(null, '', location.pathname + location.search);
    this.stopAsking();
    show(this.dialog);
  }

  stopAsking() {
    this.explain.stop();
    this.report?.poller.stop();
    this.report = null;
  }

  /** Closes it, and forgets what it has shown. */
  close() {
    this.stopAsking();
    this.dialog.close();
    this.explained = new Map();
  }

  /** Opens what the address asks for, or closes. */
  followAddress() {
    const want = wanted();
    if (!want) {
      if (this.dialog.open) this.dialog.close();
      return;
    }
    this.stopAsking();
    if (want.isNode) this.explain.start();
    else this.followReport(want.id);
    this.render();
    this.address = location.hash;
    if (!this.dialog.open) this.dialog.showModal();
    this.dialog.scrollTop = 0;
    document.getElementById('sheet-title')?.focus();
  }

  /** @param {string} id */
  followReport(id) {
    const poller = new Poller(`api/v1/reports/${encodeURIComponent(id)}`, {
      everyMs: REPORT_INTERVAL_MS,
      timeoutMs: REPORT_TIMEOUT_MS,
      onAnswer: (/** @type {Report} */ answer) => {
        this.report = { answer, problem: null, poller };
        this.draw();
      },
      onProblem: (problem) => {
        if (this.report) this.report.problem = problem;
        this.draw();
      },
    });
    this.report = { answer: null, problem: null, poller };
    poller.start();
  }

  render() {
    const want = wanted();
    if (!want) return;
    const { title, body } = want.isNode ? this.node(want.id) : this.wholeReport();
    show(
      this.dialog,
      h(
        'div',
        { class: 'sheet-head' },
        h('h2', { id: 'sheet-title', tabindex: '-1' }, title),
        h('button', { type: 'button', class: 'small', on: { click: () => this.dialog.close() } }, 'Close'),
      ),
      h('div', { key: `${want.isNode ? 'node' : 'report'}-${want.id}`, class: 'sheet-body' }, body),
    );
  }

  /**
   * @param {string} id
   * @returns {{ title: Content, body: Content }}
   */
  node(id) {
    const cluster = this.cluster();
    const age = this.ageMs();
    const old =
      !this.isCurrent() &&
      h('p', { class: 'note bad' }, `Not current: the last answer came ${span((age ?? 0) / 1000)} ago.`);
    const node = cluster.nodes.find((one) => one.id === id);
    if (node)
      return {
        title: nodeTitle(node),
        body: [old, nodeBody(node, cluster, this.explained.get(id), this.buttons(node))],
      };
    const why = age === null ? 'Asking the agent…' : 'No member of the cluster has this name.';
    return { title: id, body: [old, h('p', { class: 'empty' }, why)] };
  }

  /** @returns {{ title: Content, body: Content }} */
  wholeReport() {
    const { answer = null, problem = null } = this.report ?? {};
    if (answer) {
      const parts = this.reports().filter((head) => head.part_of === answer.id);
      const old = problem && h('p', { class: 'note warn' }, `Not current: ${problem.message}`);
      return { title: reportTitle(answer), body: [old, reportBody(answer, parts)] };
    }
    if (problem?.status === 404) {
      const why = 'No node that answers has this report. It may be too old, or its node is down.';
      return { title: 'Report', body: h('p', { class: 'note warn' }, why) };
    }
    const body = problem
      ? h('p', { class: 'note bad' }, problemLine(problem))
      : h('p', { class: 'empty' }, 'Loading…');
    return { title: 'Report', body };
  }
}
