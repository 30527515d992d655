// A majority is gone for good, and those that are left go on. Nothing else on this page can lose what clients were told is
// safe, so it wants the name typed of the node that goes on.

import { h } from './dom.js';
import { done, follow, waiting } from './outcome.js';
import { items } from './parts.js';

/** @import { Majority, MajorityBody } from 'xenon-api' */
/** @import { Actions, StepView } from './actions.js' */
/** @import { Content } from './dom.js' */
/** @import { Cluster } from './model.js' */

const PATH = 'api/v1/force-majority';

/**
 * What to do while too few voters answer to elect a leader.
 * @param {Cluster} cluster
 * @param {Content} button
 */
export function majorityNote(cluster, button) {
  const need = Math.floor(cluster.voters / 2) + 1;
  if (cluster.id === null || cluster.leader || cluster.votersUp === 0 || cluster.votersUp >= need) return null;
  const text = `Nobody can be elected: ${cluster.votersUp} of ${cluster.voters} voters answer. Start the missing agents, or repair the network. Only if they are gone for good:`;
  return h('div', { key: 'majority', class: 'note bad planned' }, h('p', null, text), button);
}

/** @param {Actions} actions */
export function forceMajority(actions) {
  const ask = () => actions.preview(PATH, {}, (/** @type {Majority} */ plan) => planView(actions, plan));
  actions.begin('Go on without the lost nodes', () => ({
    content: h(
      'p',
      null,
      'Use this only if a majority of the nodes and their disks are permanently lost. Nothing happens before you have seen what every node has, and what may be lost.',
    ),
    buttons: actions.next('Show what may be lost (dry run)', ask),
  }));
}

/**
 * @param {Actions} actions
 * @param {Majority} plan
 * @returns {StepView}
 */
function planView(actions, { keep, lost, nodes, losses }) {
  const end = () => {
    const { primary } = actions.cluster();
    return primary && done(`${primary.id} is the primary. Add nodes: xenoncli cluster add`);
  };
  const confirm = () => {
    /** @type {MajorityBody} */
    const body = { confirm: keep, lost };
    actions.send(`${keep} goes on…`, PATH, { method: 'POST', body, changes: true }, (change, answer) =>
      follow(change, answer, end, () => waiting(`${change.result}. Waiting to see a primary…`)),
    );
  };
  return {
    content: [
      h('h3', null, 'What every node has'),
      h(
        'ul',
        { class: 'lines' },
        nodes.map((node) =>
          h(
            'li',
            { key: node.node },
            h('strong', null, node.node),
            ` ${node.is_lost ? 'is lost' : 'is left'}: ${node.text}`,
          ),
        ),
      ),
      h('h3', null, 'What may be lost'),
      h('ul', { class: 'lines' }, items(losses.length > 0 ? losses : ['nothing: this cluster has never had a primary'])),
      h(
        'p',
        { class: 'note bad' },
        h('strong', null, 'The consequence: '),
        `${lost.join(', ')} ${lost.length === 1 ? 'is' : 'are'} removed from the cluster. Switch off what still runs there: a node that runs with its old data and cannot reach ${keep} can accept writes that this cluster never receives (split brain).`,
      ),
      actions.typedName(keep),
    ],
    buttons: [
      actions.back(),
      actions.confirm(`Go on with ${keep}`, confirm, { disabled: !actions.isTyped(keep) }),
    ],
  };
}
