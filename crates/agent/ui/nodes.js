// All nodes as one dense table, to compare them by eye.

import { h } from './dom.js';
import { bytes, counted, number, span } from './format.js';
import { mark, roleWord, serverWords } from './topology.js';

/** @import { MysqlStatus, PurgeStatus } from 'xenon-api' */
/** @import { Cluster, ClusterNode } from './model.js' */

const COLUMNS = [
  'Node',
  'Role',
  'Raft',
  'Server',
  'Position',
  'Behind',
  'Lag',
  'Receiver / applier',
  'Semi-sync',
  'Errant',
  'Binlogs',
  'Agent',
];
const NUMBERS = new Set(['Position', 'Behind', 'Lag', 'Errant']);

/**
 * @param {Cluster} cluster
 * @param {{ onOpen: (id: string) => void }} callbacks
 */
export function nodesTable(cluster, { onOpen }) {
  return [
    h(
      'div',
      { class: 'section-head' },
      h('h2', { id: 'nodes-title' }, 'Nodes'),
      h(
        'p',
        { class: 'aside' },
        `${cluster.votersUp} of ${cluster.voters} voters ${cluster.nodes.some((node) => node.current) ? 'answer' : 'answered'}`,
      ),
    ),
    cluster.sites.map((site) =>
      h('p', { key: site.name, class: 'site' }, h('strong', null, `Site ${site.name}:`), ' ', site.text),
    ),
    h(
      'div',
      { class: 'scroll', tabindex: '0', role: 'region', 'aria-labelledby': 'nodes-title' },
      h(
        'table',
        { class: 'dense' },
        h(
          'thead',
          null,
          h(
            'tr',
            null,
            COLUMNS.map((name) =>
              h('th', { scope: 'col', key: name, class: NUMBERS.has(name) ? 'number' : null }, name),
            ),
          ),
        ),
        h(
          'tbody',
          null,
          cluster.nodes.map((node) => row(node, cluster, onOpen)),
        ),
      ),
    ),
  ];
}

/**
 * @param {ClusterNode} node
 * @param {Cluster} cluster
 * @param {(id: string) => void} onOpen
 */
function row(node, cluster, onOpen) {
  const cells = cellsOf(node, cluster).map((cell) => cell || '–');
  const { member, site } = node.row;
  return h(
    'tr',
    { key: node.id, class: node.current ? null : 'old' },
    h(
      'th',
      { scope: 'row' },
      mark(node),
      ' ',
      h(
        'button',
        { type: 'button', class: 'linklike', 'aria-haspopup': 'dialog', on: { click: () => onOpen(node.id) } },
        node.id,
      ),
    ),
    h(
      'td',
      null,
      roleWord(node),
      member && member.standing !== 'voter' && !member.standby && ` · ${member.standing}`,
      site && ` · site ${site}`,
      member?.priority === 0 && !member.witness && ' · last resort',
    ),
    cells.map((cell, at) => h('td', { class: NUMBERS.has(COLUMNS[at + 2]) ? 'number' : null }, cell)),
  );
}

/**
 * What is beside a node's name and role; a cell is empty where nothing is known.
 * @param {ClusterNode} node
 * @param {Cluster} cluster
 */
function cellsOf(node, cluster) {
  const { row, status } = node;
  const term = status?.view_id === cluster.term ? '' : ` · term ${number(status?.view_id)}`;
  return [
    status && `${status.state} · ${span(status.state_uptime_s)}${term}`,
    serverWords(node),
    row.position,
    row.behind_text,
    row.lag,
    threads(status?.mysql.replication),
    row.semi_sync,
    row.errant,
    status && binlogs(status.mysql, status.purge),
    status && `${status.version} · up ${span(status.uptime_s)}`,
  ];
}

/**
 * The receiver and the applier.
 * @param {MysqlStatus['replication']} replication
 */
function threads(replication) {
  if (!replication) return '';
  const word = (/** @type {boolean} */ on) => (on ? '✓ runs' : '✕ stopped');
  return `${word(replication.io_running)} / ${word(replication.sql_running)}`;
}

/**
 * @param {MysqlStatus} mysql
 * @param {PurgeStatus | undefined} purge
 */
function binlogs(mysql, purge) {
  const newest = mysql.binlog_file || '–';
  return purge && purge.files > 0 ? `${newest} · ${counted(purge.files, 'file')} · ${bytes(purge.bytes)}` : newest;
}
