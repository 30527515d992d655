// One node, whole: what is wrong and what to do, why it may lead, and every number that there is.

import { h } from './dom.js';
import { bytes, counted, isNumber, lag, number, span } from './format.js';
import { isActive, isWitness } from './model.js';
import { gtids, items, pair } from './parts.js';
import { promotionPhases, timeline } from './timeline.js';
import { endpointLine, jobBar, mark, roleClass, roleWord } from './topology.js';

/** @import { Explanation, JobStatus, NodeExplanation, NodeStatus, ReplicationStatus, ServiceAddressStatus } from 'xenon-api' */
/** @import { Content } from './dom.js' */
/** @import { Cluster, ClusterNode } from './model.js' */
/**
 * What the asked agent says of a node, and of the whole cluster.
 * @typedef {NodeExplanation & Pick<Explanation, 'next' | 'cluster'>} Explained
 */

/** @param {ClusterNode} node */
export function nodeTitle(node) {
  return [
    mark(node),
    ' ',
    node.id,
    ' ',
    h('span', { class: `role ${roleClass(node)}` }, roleWord(node)),
  ];
}

/**
 * `explained` is what the asked agent says of this node, `buttons` what can be done with it.
 * @param {ClusterNode} node
 * @param {Cluster} cluster
 * @param {Explained | undefined} explained
 * @param {Content} buttons
 */
export function nodeBody(node, cluster, explained, buttons) {
  const { status } = node;
  return [
    endpointLine(node.id),
    !node.answers &&
      h(
        'p',
        { class: 'note bad' },
        `It does not answer (${node.error}).`,
        status ? ` Everything below is as it was ${span((node.ageMs ?? 0) / 1000)} ago.` : '',
      ),
    h('div', { class: 'buttons' }, buttons),
    h('h3', null, 'Warnings, and what to do'),
    node.findings.length === 0
      ? h('p', { class: 'note ok' }, '✓ No warnings.')
      : h(
          'ul',
          { class: 'findings whole' },
          node.findings.map((finding, at) => h('li', { key: `${at}`, class: finding.level }, finding.text)),
        ),
    status &&
      status.doing.length > 0 && [
        h('h3', null, 'What its agent is doing'),
        h('ul', { class: 'lines' }, items(status.doing)),
      ],
    lead(node, explained),
    status?.job && job(status.job),
    status && h('div', { class: node.current ? null : 'old' }, details(node, status, sourceNames(cluster))),
  ];
}

/**
 * @param {ClusterNode} node
 * @param {Explained | undefined} explained
 */
function lead(node, explained) {
  const heard = explained?.heard_ms_ago;
  const title = explained
    ? explained.leads
      ? 'Why it leads'
      : explained.may_lead
        ? 'Why it may lead'
        : 'Why it may not lead now'
    : 'Whether it may lead';
  const why = explained?.why.length
    ? explained.why
    : [node.status?.unfit ?? (node.status ? 'nothing prevents it' : 'not known')];
  return [
    h('h3', null, title),
    h(
      'ul',
      { class: 'lines' },
      items(why),
      explained?.leads && explained.next && h('li', { key: 'next' }, `Failover: ${explained.next}`),
      explained?.leads && (explained.cluster ?? []).map((text, at) => h('li', { key: `cluster-${at}` }, text)),
      isNumber(heard) && h('li', { key: 'heard' }, `heard ${number(heard)} ms ago by the agent that this page asks`),
    ),
  ];
}

/** @param {JobStatus} of */
function job(of) {
  const lines = of.lines ?? [];
  return [
    h('h3', null, isActive(of) ? 'The job under way' : 'The last job'),
    isActive(of) ? jobBar(of) : h('p', null, `${of.kind}: ${of.state} in phase “${of.phase}”`),
    h(
      'dl',
      { class: 'pairs' },
      pair('Requested by', of.by || '–'),
      pair('Donor', of.donor ?? '–'),
      pair('Attempts', number(of.tries)),
      of.last_error && pair('Last error', of.last_error),
    ),
    lines.length > 0 &&
      h(
        'details',
        null,
        h('summary', null, `What was done (${number(lines.length + (of.lines_before ?? 0))} steps)`),
        h('ol', { class: 'lines', start: (of.lines_before ?? 0) + 1 }, items(lines)),
      ),
  ];
}

/**
 * Every number that there is. `names` says whose the sources of GTID sets are.
 * @param {ClusterNode} node
 * @param {NodeStatus} status
 * @param {Map<string, string>} names
 */
function details(node, status, names) {
  const hasServer = !isWitness(node);
  const promotion = status.last_promotion;
  return [
    hasServer && position(node, status, names),
    status.mysql.replication && replication(node, status.mysql.replication),
    hasServer && server(node, status),
    hasServer && binlogs(status),
    serviceAddresses(status.service_address ?? []),
    promotion && [
      h('h3', null, `Its last promotion, in term ${number(promotion.term)}`),
      h('p', null, promotion.cause),
      timeline(promotionPhases(promotion), 0),
    ],
    agent(node, status),
  ];
}

/**
 * @param {string} title
 * @param {Content[]} pairs
 */
function group(title, ...pairs) {
  return [h('h3', null, title), h('dl', { class: 'pairs' }, pairs)];
}

/**
 * @param {ClusterNode} node
 * @param {NodeStatus} status
 * @param {Map<string, string>} names
 */
function position({ row, position: last }, { mysql, errant }, names) {
  return group(
    'Position',
    pair('Executed', last || '–', mysql.executed && gtids(mysql.executed, names)),
    row.behind_text && pair('Behind the primary', `${row.behind_text} trx`),
    mysql.replication && pair('Retrieved', gtids(mysql.replication.retrieved, names)),
    pair('Errant', row.errant && `${row.errant} trx`, gtids(errant, names)),
    pair('Purged', gtids(mysql.purged, names)),
    pair('Newest term marker', number(mysql.marker)),
  );
}

/**
 * @param {ClusterNode} node
 * @param {ReplicationStatus} status
 */
function replication(node, status) {
  return group(
    'Replication',
    pair('Source', status.source, node.source ? ` (${node.source.id})` : ''),
    pair('Receiver', status.io_running ? '✓ runs' : '✕ stopped'),
    pair('Applier', status.sql_running ? '✓ runs' : '✕ stopped'),
    pair('Lag', node.row.lag || 'unknown', isNumber(status.lag_us) && ` (measured: ${lag(status.lag_us / 1e6)})`),
    pair('Read up to', `${status.source_log_file}:${status.read_source_log_pos}`),
    status.last_error && pair('Last error', status.last_error),
  );
}

/**
 * @param {ClusterNode} node
 * @param {NodeStatus} status
 */
function server(node, { mysql, mysqld, gives }) {
  return group(
    'Server',
    pair('Version', mysql.version || '–'),
    pair('Address', mysql.address || '–'),
    pair('UUID', mysql.server_uuid || '–'),
    pair('Writes', mysql.writable ? 'accepted' : 'refused (read-only)'),
    pair('Semi-sync', node.row.semi_sync || '–'),
    pair('Process', mysqld.running ? `runs, pid ${mysqld.pid ?? '–'}` : 'does not run'),
    pair(
      'Restarted by the agent',
      mysqld.monitor ? 'yes' : 'no: its monitor is off',
      ` (started ${counted(mysqld.starts, 'time')})`,
    ),
    gives &&
      pair(
        'Serves a copy',
        `to ${gives.to} by ${gives.logical ? 'logical' : gives.method}, ${bytes(gives.bytes_done)} of ${bytes(gives.bytes_total)}, ${bytes(gives.bytes_per_s ?? 0)}/s`,
      ),
    mysqld.last_error && pair('Last exit', mysqld.last_error),
    mysql.last_error && pair('Last error', mysql.last_error),
  );
}

/** @param {NodeStatus} status */
function binlogs({ mysql, purge, holds_binlogs: held }) {
  return group(
    'Binary logs',
    pair('Current file', mysql.binlog_file ? `${mysql.binlog_file}:${mysql.binlog_position}` : '–'),
    pair(
      'Files',
      `${number(purge?.files ?? 0)}, ${bytes(purge?.bytes ?? 0)}`,
      purge?.oldest ? `, from ${purge.oldest}` : '',
    ),
    pair('Purged by the agent', purge?.on ? `yes, ${counted(purge.purged_files, 'file')} so far` : 'no'),
    purge?.waits && pair('Purging waits', purge.waits),
    (purge?.held_by ?? []).map((hold, at) =>
      h(
        'div',
        { key: `hold-${at}` },
        h('dt', null, `Kept for ${hold.node}`),
        h('dd', null, `${hold.why}, for ${span(hold.for_s)}`),
      ),
    ),
    held && pair('Purging waits on all nodes', held),
  );
}

/** @param {ServiceAddressStatus[]} addresses */
function serviceAddresses(addresses) {
  const pairs = addresses.map((one) =>
    pair(
      one.address,
      `${one.state}${one.interface ? `, on ${one.interface}` : ''}`,
      one.last_error && `: ${one.last_error}`,
    ),
  );
  return pairs.length > 0 && group('Service addresses', ...pairs);
}

/**
 * @param {ClusterNode} node
 * @param {NodeStatus} status
 */
function agent(node, status) {
  const { counters } = status;
  const { member } = node.row;
  return group(
    'Agent and elections',
    pair('State', `${status.state} for ${span(status.state_uptime_s)}`),
    pair('Term', number(status.view_id)),
    pair('Member list', `version ${number(status.epoch_id)}`),
    pair(
      'Membership',
      member ? `${member.standing}, priority ${number(member.priority)}` : 'member of no cluster',
      member?.priority === 0 && ' (last resort)',
    ),
    pair('Leader', status.leader ?? 'unknown'),
    pair('A node that cannot rejoin', status.rejoin === 'ask' ? 'waits for an operator' : 'is rebuilt automatically'),
    pair('Became leader, stepped down', `${number(counters.leader_promotes)}, ${number(counters.leader_degrades)}`),
    pair('Campaigns, given up', `${number(counters.candidate_promotes)}, ${number(counters.candidate_degrades)}`),
    pair('Version', `${status.version}, up ${span(status.uptime_s)}, pid ${status.pid}`),
    pair('Config', status.config_path),
  );
}

/**
 * Whose the sources of GTID sets are: a node's server's, or the cluster's.
 * @param {Cluster} cluster
 */
function sourceNames(cluster) {
  /** @type {Map<string, string>} */
  const names = new Map();
  for (const { id, status } of cluster.nodes) if (status?.mysql.server_uuid) names.set(status.mysql.server_uuid, id);
  if (cluster.id) names.set(cluster.id, 'term markers');
  return names;
}
