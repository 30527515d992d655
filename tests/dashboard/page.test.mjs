// The page before a stand-in for an agent: states that a real cluster gets into once a year, and answers that it never gives.

import assert from 'node:assert/strict';
import test from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { barriers, launch, logIn, openPage } from './driver.mjs';
import { proxy } from './proxy.mjs';
import {
  healthy,
  hostile,
  ids,
  majorityLost,
  named,
  outage,
  PAUSE,
  promote,
  rebuilding,
  recovered,
  rolling,
  sites,
  status,
  takeOut,
  troubled,
  warn,
  witness,
} from './scenes.mjs';
import { standIn } from './standin.mjs';

/** Of what takes long, all of it. */
const LONG = process.env.XENON_TEST_LONG === '1';

let browser;
const stories = [];
const story = (name, run) => stories.push([name, run]);

/** A page that shows a scene, until the test ends; whatever went wrong on it fails the test. */
async function shown(t, scene, { login, ...options } = {}) {
  const server = await standIn(scene);
  const page = await openPage(browser, server.url, options).catch((error) => {
    // A listening server would keep the script from ending.
    server.close();
    throw error;
  });
  t.after(async () => {
    const { mistakes } = page;
    await page.context().close();
    server.close();
    assert.deepEqual(mistakes, []);
  });
  if (login !== null) {
    if (login) await login(page);
    else await logIn(page);
    await page.locator('#topology .card').first().waitFor();
  }
  return { page, server, scene };
}

const card = (page, id) => page.locator(`#topology [data-node="${id}"]`);
const until = async (what, check, ms = 10_000) => {
  const end = Date.now() + ms;
  for (;;) {
    const found = await check();
    if (found) return found;
    if (Date.now() > end) assert.fail(`not within ${ms} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
};

story('login: a wrong one is told, a right one is kept in memory only, and logging out leaves nothing', async (t) => {
  const { page } = await shown(t, healthy(), { login: null });
  await logIn(page, { user: 'root', password: 'wrong' });
  await page.getByRole('alert').getByText('Wrong user or password.').waitFor();
  await logIn(page);
  await card(page, ids()[0]).getByText('PRIMARY').waitFor();
  const kept = await page.evaluate(() =>
    JSON.stringify({ ...sessionStorage, ...localStorage, cookie: document.cookie }),
  );
  assert.ok(!/Basic|pass/.test(kept), kept);
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
  assert.ok(!(await page.locator('body').textContent()).includes(ids()[0]));
  await page.getByLabel('Keep it in this tab').check();
  await logIn(page);
  await card(page, ids()[0]).waitFor();
  await page.reload();
  await card(page, ids()[0]).waitFor();
});

story('a link may bring a login, which does not stay in the address', async (t) => {
  // Open the link directly: Chromium logs a CORS error if a late image request is made from about:blank.
  const { page } = await shown(t, healthy(), { login: null, hash: '#token=reading-token-0123' });
  await page.getByText('read-only login').waitFor();
  assert.ok(!page.url().includes('token'), page.url());
});

story('a login that is refused later asks for another', async (t) => {
  const { page, scene } = await shown(t, healthy());
  scene.noLogin = true;
  await page.getByText('does not accept this login any more').waitFor();
  assert.equal(await page.locator('#topology .card').count(), 0);
});

story('topology, table and node: who follows whom, how far behind, and what is wrong', async (t) => {
  const { page } = await shown(t, troubled());
  const [first, second, third, fourth, fifth] = ids(5);
  const tree = page.getByRole('list', { name: 'Who replicates from whom' });
  await card(page, first).getByText('PRIMARY').waitFor();
  assert.equal(await tree.locator(`.root > .branch > .below [data-node="${second}"]`).count(), 1);
  await card(page, second).getByText('3203 trx').waitFor();
  await card(page, third).getByText('INVALID', { exact: true }).waitFor();
  await card(page, fourth).getByRole('progressbar').waitFor();
  await card(page, fifth).getByText('NODE DOWN', { exact: true }).waitFor();
  for (const word of ['DEGRADED', 'NODE DOWN', 'INVALID', 'ATTENTION'])
    await page.locator('#states').getByText(word, { exact: true }).waitFor();
  await page
    .locator('#nodes')
    .getByRole('row', { name: new RegExp(third) })
    .getByText('✕ stopped / ✕ stopped')
    .waitFor();
  await card(page, third).getByRole('button', { name: third }).click();
  const sheet = page.locator('#sheet');
  await sheet.getByText('with mysqlbinlog, then: xenoncli rebuild').waitFor();
  await sheet.getByText('Why it may lead').waitFor();
  const errant = sheet.locator('.pairs > div', { hasText: 'Errant' });
  await errant.getByText('3 trx').waitFor();
  await errant.getByText('show the set').click();
  await errant.locator('pre', { hasText: ':1-3' }).waitFor();
  // What was opened stays open while the numbers move on.
  await page.waitForResponse((response) => response.url().endsWith('/api/v1/cluster'));
  await page.waitForResponse((response) => response.url().endsWith('/api/v1/cluster'));
  assert.ok(await errant.locator('pre').isVisible());
});

story('a witness is no trouble, and a node without a cluster is told what to do', async (t) => {
  const { page, scene } = await shown(t, witness());
  await card(page, ids()[2]).getByText('WITNESS').waitFor();
  await page.locator('#states').getByText('HEALTHY').waitFor();
  const alone = status(0, 1);
  Object.assign(alone, { cluster: null, members: [], state: 'FOLLOWER', view_id: 0, leader: null });
  scene.cluster = { nodes: [{ id: alone.id, error: null, status: alone }] };
  await page.locator('#states').getByText('NO CLUSTER', { exact: true }).waitFor();
});

story('whatever servers say is shown, and none of it is run', async (t) => {
  const text = '"><img src=x onerror="alert(1)"><script>alert(2)</script>{{7*7}}';
  const { page } = await shown(t, hostile(text));
  await page.locator('#events li').first().getByText(text).first().waitFor();
  for (const name of ['10.0.0.1:8801', text]) {
    await page.locator('#nodes').getByRole('button', { name, exact: true }).click();
    await page.locator('#sheet .sheet-body').waitFor();
    await page.keyboard.press('Escape');
  }
  await page.locator('#reports button').first().click();
  await page.getByText('Step timings and votes').click();
  await page.locator('#sheet .timeline').waitFor();
  assert.ok((await page.locator('#sheet').textContent()).includes(text));
  await page.keyboard.press('Escape');
  const found = await page.evaluate(() => document.querySelectorAll('img[src="x"], body script, [onerror]').length);
  assert.equal(found, 0);
});

story('events: live, bounded, filtered, held, and none twice after a break', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  const rows = page.locator('#events li');
  await page.locator('#events .feed', { hasText: 'live' }).waitFor();
  server.happen('trouble', 'the disk is nearly full');
  await rows.first().getByText('the disk is nearly full').waitFor();
  for (let at = 0; at < 3_000; at += 1) server.happen('step', `step ${at}`);
  server.happen('mysqld', 'mysqld has died');
  await rows.first().getByText('mysqld has died').waitFor();
  await rows.nth(1).getByText('the disk is nearly full').waitFor();
  await page.locator('#events').getByLabel('Steps').check();
  await rows.nth(1).getByText('step 2999', { exact: true }).waitFor();
  const steps = page.locator('#events li.step');
  await until('no more than 500 of them', async () => (await steps.count()) === 500);
  server.cutStreams();
  server.happen('election', 'campaign while nobody listens');
  await rows.first().getByText('campaign while nobody listens').waitFor();
  const texts = await rows.allTextContents();
  assert.equal(new Set(texts).size, texts.length, 'one is there twice');
  await page.locator('#events').getByLabel('Kind').selectOption('election');
  const others = page.locator('#events li:not(.election)');
  await until('only elections', async () => (await others.count()) === 0 && (await rows.count()) > 0);
  await page.locator('#events').getByLabel('Text').fill('nothing of that kind');
  await page.getByText('No event matches the filter.').waitFor();
  await page.locator('#events').getByLabel('Text').fill('');
  await page.locator('#events').getByLabel('Kind').selectOption('');
  await page.getByRole('button', { name: 'Hold' }).click();
  server.happen('step', 'unseen for now');
  await page.getByRole('button', { name: 'Go on (1 new)' }).click();
  await rows.first().getByText('unseen for now').waitFor();
  // The agent starts anew, and goes on counting.
  scene.agentStarted += 1;
  server.cutStreams();
  server.happen('agent', 'the same log');
  await rows.first().getByText('the same log').waitFor();
  const again = await rows.allTextContents();
  assert.equal(new Set(again).size, again.length, 'one is there twice');
  // It has lost its events, and counts anew.
  scene.agentStarted += 1;
  scene.events = [{ seq: 1, unix_ms: Date.now(), node: ids()[0], kind: 'agent', text: 'a new agent' }];
  server.cutStreams();
  await rows.first().getByText('a new agent').waitFor();
});

story('events of the other nodes are among them, by time', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  server.happen('trouble', 'seen by this node');
  const there = (seq, text) => ({ seq, unix_ms: Date.now() + seq, node: ids()[1], kind: 'election', text });
  scene.others = [there(1, 'campaign in term 9'), there(2, 'open for writes')];
  const texts = async () => (await page.locator('#events li p').allTextContents()).slice(0, 3);
  await until('all three are there, the newest first', async () =>
    isDeepStrictEqual(await texts(), ['open for writes', 'campaign in term 9', 'seen by this node']),
  );
  await page.locator('#events').getByLabel('Node').selectOption(ids()[1]);
  const where = async () => new Set(await page.locator('#events li .where').allTextContents());
  await until('only its own', async () => isDeepStrictEqual(await where(), new Set([ids()[1]])));
});

story('an outage: a clock from its first second, the dead primary, and the way to it; later its report', async (t) => {
  const { page, scene } = await shown(t, healthy());
  const states = page.locator('#states');
  const top = async () => (await page.locator('#topology').boundingBox()).y;
  const before = await top();
  assert.equal(await states.getByRole('timer').count(), 0);
  scene.cluster = outage(400).cluster;
  await states.getByRole('timer').getByText('No writes for 0 s').waitFor();
  assert.equal(await top(), before, 'the page does not move under the pointer');
  await card(page, ids()[0]).getByText('replica (was primary)').waitFor();
  await card(page, ids()[0]).getByText('down', { exact: true }).waitFor();
  await card(page, ids()[0]).getByText('193327 trx').waitFor();
  assert.equal(await page.locator('.wire.broken', { hasText: 'source is down' }).count(), 2);
  // It goes on while no answer comes.
  scene.delayMs = 3_000;
  await states.getByRole('timer').getByText(/No writes for [3-9] s/).waitFor();
  scene.delayMs = 0;
  assert.deepEqual(await barriers(page), []);
  await states.getByRole('button', { name: /^NO PRIMARY/ }).click();
  await page.locator('#sheet h2', { hasText: ids()[0] }).waitFor();
  await page.locator('#sheet').getByText('killed by signal 9').first().waitFor();
  await page.keyboard.press('Escape');

  const { cluster, reports } = recovered();
  Object.assign(scene, { cluster, reports });
  await states.getByRole('timer').waitFor({ state: 'detached' });
  const past = page.locator('#topology .past');
  // The list of reports is fetched every half minute, and soon after events of a failover.
  await past.getByRole('button', { name: '11.6 s (10 min ago)' }).click({ timeout: 40_000 });
  await page.locator('#sheet').getByText('for at most 11.6 s').waitFor();
  await page.locator('#sheet').getByText('10.0.0.3:8801, given up after 10.9 s: 10.0.0.1:8801 cannot serve any more').waitFor();
  await page.keyboard.press('Escape');
  const rows = page.locator('#reports tbody tr');
  await rows.first().getByText('10.0.0.1:8801 cannot serve any more: mysqld has died').waitFor();
  assert.equal(await rows.count(), 3, 'one outage is one row');
});

story('the primary shows the expected failover time and the throttling', async (t) => {
  const scene = healthy();
  const flow = { enabled: true, target_ms: 1000, expected_failover_ms: 640, stalled: false, delay_us: 22_000 };
  scene.cluster.nodes[0].status.flow_control = flow;
  const { page } = await shown(t, scene);
  await card(page, ids()[0]).getByText('election + 0.6 s of backlog').waitFor();
  await card(page, ids()[0]).getByText('commits wait 22.0 ms').waitFor();
});

story('the primary names the paced accounts as text', async (t) => {
  const scene = healthy();
  const paced = [{ user: '<b>batch</b>', client: '10.0.0.9' }];
  const flow = { enabled: true, target_ms: 1000, stalled: false, delay_us: 100_000, held_percent: 20, paced };
  scene.cluster.nodes[0].status.flow_control = flow;
  const { page } = await shown(t, scene);
  await card(page, ids()[0]).getByText('<b>batch</b> from 10.0.0.9').waitFor();
  await card(page, ids()[0]).getByText('commits are held 20 % of the time').waitFor();
});

story('the last hours are small lines in each card', async (t) => {
  const { page } = await shown(t, healthy());
  const lines = (id) => card(page, id).getByRole('img');
  await lines(ids()[0]).first().waitFor();
  const names = async (id) =>
    (await lines(id).evaluateAll((all) => all.map((one) => one.getAttribute('aria-label')))).map((label) =>
      label.replace(/\d+(?= at|,| ms|$)/g, 'N'),
    );
  assert.deepEqual(await names(ids()[0]), [
    'Commits/s over the last 3 h: now N, at most N',
    'Connections over the last 3 h: now N, at most N',
  ]);
  assert.match((await names(ids()[1]))[0], /^Lag over the last 3 h: now N ms, at most 4.2 s$/);
  const drawn = await lines(ids()[1]).evaluateAll((all) => all.map((one) => one.firstChild.getBBox().width));
  assert.ok(
    drawn.every((width) => width > 350),
    `${drawn}`,
  );
});

story('on a phone every button is whole', async (t) => {
  /** The names of buttons that are broken into lines or cut off. */
  const broken = (page) =>
    page.locator('button:visible:not(.linklike, .name, .state-line)').evaluateAll((all) =>
      all
        .filter((one) => {
          const text = document.createRange();
          text.selectNodeContents(one);
          const lines = new Set([...text.getClientRects()].map((line) => Math.round(line.top)));
          const { left, right } = one.getBoundingClientRect();
          return lines.size > 1 || one.scrollWidth > one.clientWidth || left < 0 || right > innerWidth;
        })
        .map((one) => one.textContent),
    );
  const { page } = await shown(t, recovered(), { width: 360, height: 740 });
  await page.locator('#topology .past button').first().waitFor();
  assert.deepEqual(await broken(page), []);
  await page.locator('#topology .past button').first().click();
  await page.getByText('Step timings and votes').click();
  await page.locator('#sheet .timeline').waitFor();
  assert.deepEqual(await broken(page), [], 'a report');
  await page.keyboard.press('Escape');
  await page.getByRole('button', { name: 'Switch over…' }).click();
  await page.getByRole('button', { name: /dry run/ }).click();
  await page.locator('#action .plan').waitFor();
  assert.deepEqual(await broken(page), [], 'a switchover');
  await page.keyboard.press('Escape');
  for (const name of ['Restart servers…', 'Set variables…', 'Pause…']) {
    await page.getByRole('button', { name }).click();
    assert.deepEqual(await broken(page), [], name);
    await page.keyboard.press('Escape');
  }
  // Whatever is scrolled to, the state of the cluster is in sight.
  await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
  const { y } = await page.locator('#states').boundingBox();
  assert.ok(y >= 0 && y < 50, `${y}`);
});

story('without a stream the events are asked for', async (t) => {
  const { page, server } = await shown(t, { ...healthy(), stream: false });
  await page.locator('#events .feed', { hasText: 'polled every 2 s' }).waitFor();
  server.happen('trouble', 'seen all the same');
  await page.locator('#events li').first().getByText('seen all the same').waitFor();
});

story('an agent that is down or slow: nothing stale looks fresh, and no questions pile up', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  await page.locator('#link').getByText('up to date').waitFor();
  scene.down = true;
  server.cutStreams();
  await page
    .getByText(/Not current: the last answer came \d+ s ago/)
    .first()
    .waitFor();
  await page.locator('#states').getByText('NOT CURRENT').waitFor();
  assert.equal(await page.locator('#states').getByText('HEALTHY').count(), 0);
  await card(page, ids()[0]).getByText('was PRIMARY').waitFor();
  assert.ok(await page.getByRole('button', { name: 'Switch over…' }).isDisabled());
  assert.equal(await page.getByRole('link', { name: `http://10.0.0.2:${new URL(server.url).port}/` }).count(), 1);
  assert.match(await page.title(), /^NOT CURRENT/);
  await page.getByRole('button', { name: 'Try now' }).click();
  scene.down = false;
  // After some failures it asks every 10 s at worst.
  await page.locator('#states').getByText('HEALTHY').waitFor({ timeout: 20_000 });
  // Slow is not stale: an answer is nearly 6 s old before the next one comes.
  scene.delayMs = 2_000;
  server.asked.length = 0;
  const began = Date.now();
  await page.getByText(/answers take/).waitFor();
  const looks = () => server.asked.filter((one) => one.path === '/api/v1/cluster').length;
  await until(
    'two slow answers',
    async () => {
      assert.doesNotMatch(await page.title(), /NOT CURRENT/);
      assert.ok(await page.getByRole('button', { name: 'Switch over…' }).isEnabled());
      return looks() >= 3;
    },
    30_000,
  );
  assert.ok(Date.now() - began > 6_000, `${looks()} questions to an agent that takes 2 s`);
});

story('the tab and the heading name the cluster and the node', async (t) => {
  const { page, scene } = await shown(t, healthy());
  await page.locator('#cluster').getByText('seen by 10.0.0.1:8801').waitFor();
  assert.equal(await page.title(), 'HEALTHY · Xenon');
  for (const [at, node] of scene.cluster.nodes.entries()) {
    Object.assign(node.status, { name: `db${at + 1}`, cluster_name: 'shop' });
  }
  await page.locator('#cluster').getByText('cluster shop · term 4 · seen by db1').waitFor();
  assert.equal(await page.title(), 'HEALTHY · shop · db1');
});

story('a page in the background stays current, and its title tells what happens', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  await page.locator('#link').getByText('up to date').waitFor();
  await page.evaluate(() => {
    Object.defineProperty(document, 'hidden', { configurable: true, get: () => true });
    document.dispatchEvent(new Event('visibilitychange'));
  });
  const last = () => server.asked.filter((one) => one.path === '/api/v1/cluster').length;
  // The last question of the foreground has been asked; from now on it is every 10 s.
  let asked = -1;
  const quiet = async () => {
    const before = asked;
    asked = last();
    await new Promise((resolve) => setTimeout(resolve, 3_000));
    return before === last();
  };
  await until('seldom questions', quiet, 20_000);
  for (let steps = 0; steps < 5; steps += 1) {
    server.happen('step', `step ${steps}`);
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    assert.match(await page.title(), /^HEALTHY/);
  }
  warn(scene.cluster.nodes[1].status, ['disk-pressure', 'the disk is nearly full']);
  server.happen('trouble', 'the disk is nearly full');
  await until('the title tells of it', async () => /^ATTENTION/.test(await page.title()), 5_000);
});

story('what changes is said to screen readers, once', async (t) => {
  const { page, scene } = await shown(t, healthy());
  const announcer = page.locator('#announcer[aria-live=polite]');
  // Unseen, but not hidden: a hidden one is not read out.
  assert.notEqual(await announcer.evaluate((one) => getComputedStyle(one).display), 'none');
  assert.equal(await announcer.textContent(), '');
  const [first, second] = scene.cluster.nodes;
  const { replication } = second.status.mysql;
  Object.assign(first.status, { state: 'FOLLOWER', mysql: { ...first.status.mysql, writable: false, replication } });
  Object.assign(second.status, { state: 'LEADER', mysql: { ...second.status.mysql, writable: true, replication: null } });
  await until('said', async () => (await announcer.textContent()).startsWith(`${ids()[1]} is the primary now.`));
});

story('answers that make no sense are told, and the page goes on', async (t) => {
  const { page, scene } = await shown(t, healthy());
  scene.garbage = true;
  await page.locator('.note.lost', { hasText: 'The answer is not JSON' }).waitFor();
  scene.garbage = false;
  await page.locator('#states').getByText('HEALTHY').waitFor({ timeout: 15_000 });
});

story('switchover: the plan first, then a button that names it; a refusal is told with its cure', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  scene.plan.hindrances = ['session 12 has changed 1 row(s) for 40 s; wait for it, or: KILL 12'];
  scene.plan.notes = ['this primary also replicates from 10.9.0.1:3306, and 10.0.0.2:8801 will not'];
  scene.refusal = {
    title: 'Refused',
    status: 409,
    detail: 'session 12 has changed 1 row(s)',
    cure: 'wait for it, or KILL 12',
    ask: '10.0.0.3:8801',
  };
  await page.getByRole('button', { name: 'Switch over…' }).click();
  const dialog = page.locator('#action');
  await dialog.getByLabel(ids()[1]).check();
  await dialog.getByLabel(/^Seconds to wait/).fill('3');
  const changes = () => server.asked.filter((one) => one.method !== 'GET' && !one.body?.dry_run);
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByText('KILL 12').waitFor();
  await dialog.getByText('also replicates from 10.9.0.1:3306').waitFor();
  await dialog.getByText('Sessions of applications on 10.0.0.1:8801 are ended').waitFor();
  assert.equal(changes().length, 0, 'nothing is done before it is confirmed');
  await dialog.getByRole('button', { name: 'Make 10.0.0.2:8801 the primary' }).click();
  const alert = dialog.getByRole('alert');
  await alert.getByText('What to try:').waitFor();
  assert.match(await alert.textContent(), /has changed 1 row.*KILL 12.*10\.0\.0\.3:8801/s);
  assert.deepEqual(changes()[0].body, { target: '10.0.0.2:8801', wait_ms: 3_000 });
  scene.refusal = null;
  scene.onChange = () => {
    const [first, second] = scene.cluster.nodes;
    Object.assign(first.status, {
      state: 'FOLLOWER',
      mysql: {
        ...first.status.mysql,
        writable: false,
        replication: { ...second.status.mysql.replication, source: '10.0.0.2:3306' },
      },
    });
    Object.assign(second.status, {
      state: 'LEADER',
      mysql: { ...second.status.mysql, writable: true, replication: null },
    });
    scene.reports.unshift({
      ...scene.reports[1],
      id: '5-10-0-0-2-8801',
      began_unix_ms: Date.now(),
      outage_at_most_ms: 180,
    });
  };
  await dialog.getByRole('button', { name: 'Make 10.0.0.2:8801 the primary' }).click();
  await dialog.getByText('Done.').waitFor();
  await dialog.getByText('10.0.0.2:8801 is the primary.').waitFor();
  await dialog.getByText('Clients could not write for 180 ms.').waitFor();
  assert.equal(changes().length, 2);
});

story('a switchover that is given up says so', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  const dialog = page.locator('#action');
  await page.getByRole('button', { name: 'Switch over…' }).click();
  await dialog.getByLabel(ids()[1]).check();
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByRole('button', { name: 'Make 10.0.0.2:8801 the primary' }).click();
  await dialog.getByText('It has begun').waitFor();
  const head = { id: '4-10-0-0-1-8801-given-up', node: ids()[0], outcome: 'given_up', began_unix_ms: Date.now() };
  scene.reports.unshift({ ...scene.reports[1], ...head });
  server.happen('handover', 'handover to 10.0.0.2:8801 given up: it took too long');
  await dialog.getByRole('alert').getByText('given up, and 10.0.0.1:8801 stays the primary').waitFor();
});

story('a switchover for later: planned in the dialog, shown, and called off', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  const changes = () => server.asked.filter((one) => one.method !== 'GET' && !one.body?.dry_run);
  scene.onChange = (path, method, body) => {
    scene.cluster.nodes[0].status.planned_switchover =
      method === 'DELETE'
        ? undefined
        : { at_unix_ms: Date.parse(body.at), target: body.target, wait_ms: body.wait_ms, by: 'root', begun: false };
  };
  await page.getByRole('button', { name: 'Switch over…' }).click();
  const dialog = page.locator('#action');
  const soon = new Date(Date.now() + 3 * 3_600_000);
  soon.setSeconds(0, 0);
  const text = new Date(soon - soon.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  await dialog.getByLabel(ids()[1]).check();
  // Half a time is none, and none would be now.
  await dialog.getByLabel(/^When/).focus();
  await page.keyboard.type('12');
  await dialog.getByRole('button', { name: /dry run/ }).click();
  assert.equal(server.asked.filter((one) => one.method !== 'GET').length, 0);
  await dialog.getByLabel(/^When/).fill(text);
  await dialog.getByLabel(/^Seconds to wait/).fill('600');
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByRole('button', { name: `Schedule it for ${text.replace('T', ' ')}` }).click();
  await dialog.getByText('Done.').waitFor();
  assert.deepEqual(changes()[0].body, { target: ids()[1], wait_ms: 600_000, at: soon.toISOString() });
  await page.keyboard.press('Escape');
  const note = page.locator('#topology .planned');
  await note.getByText(/to 10\.0\.0\.2:8801, scheduled for .* by root, starts in 2 h/).waitFor();
  assert.deepEqual(await barriers(page), []);
  await note.getByRole('button', { name: 'Call it off…' }).click();
  await dialog.getByRole('button', { name: 'Call it off' }).click();
  await dialog.getByText('Done.').waitFor();
  assert.equal(changes()[1].method, 'DELETE');
  await page.keyboard.press('Escape');
  await note.waitFor({ state: 'detached' });
});

story('rebuild and pause: named, confirmed, done', async (t) => {
  const { page, server, scene } = await shown(t, healthy());
  const changes = () => server.asked.filter((one) => one.method !== 'GET' && !one.body?.dry_run);
  await card(page, ids()[2]).getByRole('button', { name: ids()[2] }).click();
  await page.getByRole('button', { name: 'Rebuild…' }).click();
  const dialog = page.locator('#action');
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByText('would copy 1.2 GiB').waitFor();
  const go = dialog.getByRole('button', { name: 'Replace the data of 10.0.0.3:8801' });
  await dialog.getByLabel(/Type/).fill('10.0.0.2:8801');
  assert.ok(await go.isDisabled());
  await dialog.getByLabel(/Type/).press('Enter');
  assert.equal(changes().length, 0);
  await dialog.getByLabel(/Type/).fill('10.0.0.3:8801');
  await go.click();
  await dialog.getByText('The rebuild has begun').waitFor();
  assert.deepEqual(
    changes().map((one) => [one.method, one.path, one.body]),
    [['POST', '/api/v1/nodes/10.0.0.3%3A8801/rebuild', { force: false }]],
  );
  await page.keyboard.press('Escape');
  await page.keyboard.press('Escape');
  await page.getByRole('button', { name: 'Pause…' }).click();
  await dialog.getByText('there is no failover').waitFor();
  scene.onChange = () => warn(scene.cluster.nodes[0].status, PAUSE);
  await dialog.getByRole('button', { name: /Pause/ }).click();
  await dialog.getByText('Done.').waitFor();
  await dialog.getByRole('button', { name: 'Close' }).click();
  await page.locator('#states').getByText('PAUSED', { exact: true }).waitFor();
  await page.getByRole('button', { name: 'Resume…' }).waitFor();
});

story('nodes are called by their names, and found by them', async (t) => {
  const scene = named(troubled());
  const { page } = await shown(t, scene);
  const [, , third] = ids(5);
  await card(page, third).getByRole('button', { name: 'db3', exact: true }).waitFor();
  // The endpoint stands below the name, and in no sentence.
  await card(page, third).getByText(third, { exact: true }).waitFor();
  await page.locator('#states').getByText('NODE DOWN db5: no answer').waitFor();
  assert.ok(!(await page.locator('#states').textContent()).includes(':8801'));
  await page.locator('#events').getByText('mysqld has died: db1 is told to campaign').waitFor();
  await page.getByLabel('Text', { exact: true }).fill('db1 is told');
  await page.locator('#events li').nth(1).waitFor({ state: 'detached' });
  await card(page, third).getByRole('button', { name: 'db3' }).click();
  await page.getByRole('button', { name: 'Rebuild…' }).click();
  await page.getByRole('button', { name: /dry run/ }).click();
  await page.getByLabel('Type db3 to go on').fill('db3');
  assert.ok(await page.getByRole('button', { name: 'Replace the data of db3' }).isEnabled());
  // Two nodes of one name: neither is called by it.
  for (const { status: one } of scene.cluster.nodes) if (one) one.members[1].name = 'DB3';
  await card(page, third).getByRole('button', { name: third }).waitFor();
});

story('all servers restart in turn: the steps, how far it is, and its end', async (t) => {
  const { page, server, scene } = await shown(t, named());
  const dialog = page.locator('#action');
  await page.getByRole('button', { name: 'Restart servers…' }).click();
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByText('mysqld restarts on db2, then db3, then db1').waitFor();
  const { rolling: work } = rolling().cluster;
  scene.onChange = () => {
    scene.cluster.rolling = work;
  };
  const go = dialog.getByRole('button', { name: 'Restart in this order' });
  // The pointer may be there already: a button keeps its colours then, and so its words.
  const colour = () => go.evaluate((one) => getComputedStyle(one).backgroundColor);
  await page.mouse.move(0, 0);
  const before = await colour();
  await go.hover();
  assert.equal(await colour(), before);
  await go.click();
  await dialog.getByText('db2: mysqld restarts').waitFor();
  const [change] = server.asked.filter((one) => one.method === 'POST' && !one.body.dry_run);
  assert.deepEqual([change.path, change.body], ['/api/v1/rolling/restart', {}]);
  await dialog.getByRole('button', { name: 'Close' }).click();
  await page.locator('#topology').getByText('rolling restart, asked by ann').waitFor();
  await page.getByRole('button', { name: 'Stop it…' }).waitFor();
  const ended = { ok: false, unix_ms: Date.now(), message: 'mysqld of 10.0.0.2:8801 does not come up', cure: 'see to that', done: [], left: ids() };
  scene.cluster.rolling = { ...work, ended };
  await page.locator('#banner').getByText('rolling restart has stopped: mysqld of db2 does not come up').waitFor();
  assert.equal(await page.getByRole('button', { name: 'Stop it…' }).count(), 0);

  scene.onChange = null;
  await page.getByRole('button', { name: 'Set variables…' }).click();
  await dialog.getByLabel(/^Variables/).fill(' max_connections=500  x=1 ');
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByRole('button', { name: 'Set on all nodes' }).click();
  await dialog.getByText('It has begun').waitFor();
  const last = server.asked.filter((one) => one.method === 'POST').at(-1);
  assert.deepEqual(last.body, { settings: ['max_connections=500', 'x=1'], restart: false });
});

story('a node is taken out until a time, and back before it', async (t) => {
  const { page, server, scene } = await shown(t, named());
  const dialog = page.locator('#action');
  const sent = () => server.asked.filter((one) => one.method !== 'GET').at(-1);
  await card(page, ids()[0]).getByRole('button', { name: 'db1' }).click();
  await page.getByRole('button', { name: 'Maintenance…' }).click();
  await dialog.getByLabel('For how long').selectOption('4 hours');
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByText('db2 becomes the primary in place of db1').waitFor();
  await dialog.getByRole('button', { name: /^Take db1 out until/ }).click();
  await dialog.getByText('Done.').waitFor();
  assert.equal(sent().path, '/api/v1/nodes/10.0.0.1%3A8801/maintenance');
  const hours = (Date.parse(sent().body.until) - Date.now()) / 3_600_000;
  assert.ok(hours > 3.9 && hours <= 4, `${hours}`);
  await page.keyboard.press('Escape');
  await page.keyboard.press('Escape');
  scene.cluster = rolling().cluster;
  await card(page, ids()[1]).getByText('MAINTENANCE').waitFor();
  await card(page, ids()[1]).getByRole('button', { name: 'db2' }).click();
  await page.getByRole('button', { name: 'End maintenance…' }).click();
  await dialog.getByRole('button', { name: 'End it' }).click();
  await dialog.getByText('Done.').waitFor();
  assert.deepEqual([sent().method, sent().path], ['DELETE', '/api/v1/nodes/10.0.0.2%3A8801/maintenance']);
});

story('a majority that is gone for good is given up when the name of the node is typed that goes on', async (t) => {
  const { page, server, scene } = await shown(t, majorityLost());
  const dialog = page.locator('#action');
  await page.getByText('1 of 3 voters answer').first().waitFor();
  await page.getByRole('button', { name: 'Go on without them…' }).click();
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.getByText('What may be lost', { exact: true }).waitFor();
  const go = dialog.getByRole('button', { name: 'Go on with db3' });
  for (const wrong of ['', 'db1', 'yes']) {
    await dialog.getByLabel('Type db3 to go on').fill(wrong);
    assert.ok(await go.isDisabled(), wrong);
  }
  await dialog.getByLabel('Type db3 to go on').fill('db3');
  scene.onChange = () => {
    scene.cluster.nodes[0].status.state = 'LEADER';
    scene.cluster.nodes[0].status.mysql.writable = true;
  };
  await go.click();
  await dialog.getByText('db3 is the primary').waitFor();
  const sent = server.asked.filter((one) => one.method === 'POST').at(-1);
  assert.deepEqual([sent.path, sent.body], ['/api/v1/force-majority', { confirm: ids()[2], lost: ids().slice(0, 2) }]);
  assert.equal(await page.getByRole('button', { name: 'Go on without them…' }).count(), 0);
});

story('a change without an answer is not said to have failed', async (t) => {
  const { page, scene } = await shown(t, healthy());
  await page.getByRole('button', { name: 'Pause…' }).click();
  scene.down = true;
  await page.locator('#action').getByRole('button', { name: /Pause/ }).click();
  await page.locator('#action').getByText('may still have been applied').waitFor();
});

story('a login that may only look sees no actions, or learns so at its first try', async (t) => {
  const byToken = async (page) => {
    await page.getByLabel('Token', { exact: true }).check();
    await page.locator('[name=token]').fill('reading-token-0123');
    await page.getByRole('button', { name: 'Log in' }).click();
  };
  const { page } = await shown(t, healthy(), { login: byToken });
  await page.getByText('read-only login').waitFor();
  assert.equal(await page.getByRole('button', { name: /Switch over|Pause|Restart|Set variables/ }).count(), 0);
  const other = await shown(t, { ...healthy(), session: false }, { login: byToken });
  await other.page.getByRole('button', { name: 'Pause…' }).click();
  await other.page.locator('#action').getByRole('button', { name: /Pause/ }).click();
  await other.page.locator('#action').getByText('this login may only read').waitFor();
  await other.page.keyboard.press('Escape');
  await other.page.getByText('read-only login').waitFor();
});

story('a report is a timeline, with votes, positions, and what to do; its address can be passed on', async (t) => {
  const { page, server } = await shown(t, healthy());
  await page.locator('#reports button').first().click();
  const sheet = page.locator('#sheet');
  await sheet.getByText('What to do now').waitFor();
  assert.equal(await sheet.locator('.timeline').isVisible(), false, 'the summary comes first');
  await sheet.getByText('Step timings and votes').click();
  assert.equal(await sheet.locator('.timeline tbody tr').count(), 7);
  const widths = await sheet
    .locator('.timeline .bar')
    .evaluateAll((bars) => bars.map((bar) => bar.getBoundingClientRect().width));
  assert.ok(
    widths.every((width) => width > 0) && Math.max(...widths) === widths[2],
    `the longest phase has the longest bar: ${widths}`,
  );
  await sheet.getByText('denied: its position is not known').waitFor();
  const vote = sheet.getByRole('region', { name: 'Votes' }).getByRole('row', { name: /^10.0.0.1/ });
  await vote.getByText('show the set').click();
  await vote.getByText(':1-170000').waitFor();
  assert.match(page.url(), /#\/report\/4-10-0-0-1-8801$/);
  await page.keyboard.press('Escape');
  await page.goto(`${server.url}#/report/nowhere`);
  await sheet.getByText('No node that answers has this report').waitFor();
  // Browsers tell a dialog's end a little later, and somebody may have asked for another report by then.
  await page.evaluate(() => {
    document.getElementById('sheet').close();
    location.hash = '#/report/4-10-0-0-1-8801';
  });
  await sheet.getByText('What to do now').waitFor();
  await page.evaluate(() => document.getElementById('sheet').close());
  await page.waitForFunction(() => location.hash === '');
});

story('by keyboard alone: everything is reached, dialogs keep the focus and give it back', async (t) => {
  const { page } = await shown(t, healthy());
  const focused = () => page.evaluate(() => document.activeElement?.textContent?.trim() ?? '');
  const tabTo = async (text) => {
    for (let steps = 0; steps < 60; steps += 1) {
      await page.keyboard.press('Tab');
      if ((await focused()) === text) return;
    }
    assert.fail(`no way to "${text}" by the Tab key`);
  };
  await tabTo('Switch over…');
  const outline = await page.evaluate(() => getComputedStyle(document.activeElement).outlineStyle);
  assert.notEqual(outline, 'none', 'the focus is seen');
  await page.keyboard.press('Enter');
  await page.locator('#action[open]').waitFor();
  await tabTo('Show the plan (dry run)');
  await page.keyboard.press('Enter');
  await page.locator('#action .plan').waitFor();
  for (let steps = 0; steps < 12; steps += 1) {
    await page.keyboard.press('Tab');
    assert.ok(
      await page.evaluate(
        () =>
          document.activeElement === document.body ||
          document.querySelector('#action').contains(document.activeElement),
      ),
      'the focus stays in the dialog',
    );
  }
  await page.keyboard.press('Escape');
  await until('the focus is back', async () => (await focused()) === 'Switch over…');
  await tabTo(ids()[1]);
  await page.keyboard.press('Enter');
  await page.locator('#sheet[open] .pairs').first().waitFor();
  await page.keyboard.press('Escape');
  await until('the focus is back', async () => (await focused()) === ids()[1]);
});

story('no barriers in light, dark, on a phone, in dialogs, or when all is lost', async (t) => {
  const found = [];
  const look = async (name, page) => found.push(...(await barriers(page)).map((one) => `${name}: ${one}`));
  const ways = [
    ['light', troubled(), {}],
    ['phone', troubled(), { width: 360, height: 740 }],
    ['dark', troubled(), { dark: true }],
  ];
  for (const [name, scene, options] of ways) {
    const { page, scene: live, server } = await shown(t, scene, options);
    await page.locator('#events li').first().waitFor();
    const wide = await page.evaluate(() => document.scrollingElement.scrollWidth - innerWidth);
    assert.ok(wide <= 0, `${name} is ${wide} px too wide`);
    if (name === 'phone' && !LONG) continue;
    await look(name, page);
    if (!LONG) continue;
    await page.locator('#topology').getByRole('button', { name: '10.0.0.3:8801' }).click();
    await page.locator('#sheet .pairs').first().waitFor();
    await look(`${name}, node`, page);
    await page.getByRole('button', { name: 'Rebuild…' }).click();
    await page.getByRole('button', { name: /dry run/ }).click();
    await page.locator('#action .said').waitFor();
    await look(`${name}, rebuild`, page);
    await page.keyboard.press('Escape');
    await page.keyboard.press('Escape');
    await page.locator('#reports button').first().click();
    await page.getByText('Step timings and votes').click();
    await page.locator('#sheet .timeline').waitFor();
    await look(`${name}, report`, page);
    await page.keyboard.press('Escape');
    live.down = true;
    server.cutStreams();
    await page.locator('.note.lost').waitFor();
    await look(`${name}, stale`, page);
  }
  const { page } = await shown(t, healthy(), { login: null });
  await look('login', page);
  assert.deepEqual(found, []);
});

const changesOf = (server) => server.asked.filter((one) => one.method !== 'GET' && !one.body?.dry_run);
const press = (within, name) => within.getByRole('button', { name }).click();
const overflow = (page) => page.evaluate(() => document.scrollingElement.scrollWidth - innerWidth);
/** Waits until the page has drawn an answer that was made after this call. */
async function redrawn(page) {
  await page.waitForRequest((request) => request.url().endsWith('/api/v1/cluster'));
  await page.waitForRequest((request) => request.url().endsWith('/api/v1/cluster'));
}

story('a link logs in a tab that shows the page, and a reload does not undo Log out', async (t) => {
  const { page, server } = await shown(t, healthy(), { login: null });
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
  await page.goto(`${server.url}#token=reading-token-0123`);
  await page.getByText('read-only login').waitFor();
  assert.equal(page.url(), server.url);
  await press(page, 'Log out');
  await page.reload();
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
  // It also replaces another login.
  await logIn(page);
  await page.getByRole('button', { name: 'Pause…' }).waitFor();
  await page.goto(`${server.url}#token=reading-token-0123`);
  await page.getByText('read-only login').waitFor();
});

story('a removed token costs one failed login, in a link and in the tab', async (t) => {
  const { page, server, scene } = await shown(t, healthy(), { login: null, hash: '#token=removed-token-0123' });
  const refused = page.getByText('does not accept this login');
  await refused.waitFor();
  assert.equal(server.asked.length, 1);
  await page.goto(`${server.url}#token=reading-token-0123`);
  await page.getByText('read-only login').waitFor();
  await page.goto(`${server.url}ui/favicon.svg`);
  scene.noLogin = true;
  server.asked.length = 0;
  await page.goto(server.url);
  await refused.waitFor();
  assert.equal(server.asked.length, 1);
});

story('the primary shows every restorable window exactly and with its zone, and what the drills have proved', async (t) => {
  const scene = healthy();
  const noon = Date.UTC(2026, 5, 15, 12);
  const backups = {
    windows: [
      { from_unix_ms: noon + 59_250, until_unix_ms: noon + 120_000 },
      { from_unix_ms: noon + 3_600_000, until_unix_ms: noon + 7_200_000 },
    ],
    gaps: 2,
    last_backup: { id: 'b', unix_ms: noon, bytes: 1 << 20 },
  };
  scene.cluster.nodes[0].status.backups = backups;
  const { page } = await shown(t, scene, { timezoneId: 'Asia/Kolkata' });
  const primary = card(page, ids()[0]);
  for (const text of [
    '2026-06-15 17:30:59.250 +05:30 to 2026-06-15 17:32:00.000 +05:30',
    '2026-06-15 18:30:00.000 +05:30 to 2026-06-15 19:30:00.000 +05:30',
    '2 gaps',
    'Last backup',
    'No scheduled drill has proved a restore.',
  ])
    await primary.getByText(text).waitFor();
  backups.last_drill = { node: ids()[1], unix_ms: noon, duration_ms: 9, error: 'damaged' };
  await primary.getByText(/^FAILED .* Last proved restore: never/).waitFor();
});

story('the list of failovers names the nodes that it lacks, and an open report follows the recovery', async (t) => {
  const { page, scene } = await shown(t, named());
  const [report] = scene.reports;
  report.todo = ['10.0.0.2:8801 is still down'];
  await page.locator('#reports button').first().click();
  await page.locator('#sheet').getByText('db2 is still down').waitFor();
  report.todo = [];
  await page.locator('#sheet').getByText('Nothing to do.').waitFor();
  await page.keyboard.press('Escape');
  const warning = page.locator('#reports').getByText('the reports of db2 are missing');
  const [, second] = scene.cluster.nodes;
  const { status: before } = second;
  Object.assign(second, { status: null, error: 'no answer within 1 s' });
  await warning.waitFor();
  Object.assign(second, { status: before, error: null });
  await warning.waitFor({ state: 'detached' });
});

story('after Back, a second preview wants the name typed again', async (t) => {
  const { page } = await shown(t, majorityLost());
  const dialog = page.locator('#action');
  const [name, go] = [dialog.getByLabel('Type db3 to go on'), dialog.getByRole('button', { name: 'Go on with db3' })];
  await press(page, 'Go on without them…');
  await press(dialog, /dry run/);
  await name.fill('db3');
  assert.ok(await go.isEnabled());
  await press(dialog, 'Back');
  await press(dialog, /dry run/);
  assert.equal(await name.inputValue(), '');
  assert.ok(await go.isDisabled());
});

story('a dialog sends the values that its preview names, and Back shows them again', async (t) => {
  const { page, server } = await shown(t, healthy());
  const dialog = page.locator('#action');
  const field = dialog.getByLabel(/^Variables/);
  await press(page, 'Set variables…');
  await field.fill('max_connections=333');
  await press(dialog, /dry run/);
  await press(dialog, 'Back');
  assert.equal(await field.inputValue(), 'max_connections=333');
  // What is typed while the dry run is on its way has not been previewed.
  const held = new Promise((resolve) => page.route('**/rolling/set', resolve, { times: 1 }));
  await press(dialog, /dry run/);
  await field.fill('max_connections=1');
  await (await held).continue();
  await dialog.locator('.request').getByText('max_connections=333').waitFor();
  await press(dialog, 'Set on all nodes');
  await dialog.getByText('It has begun').waitFor();
  assert.deepEqual(changesOf(server)[0].body, { settings: ['max_connections=333'], restart: false });
});

story('a rebuild refuses a negative limit, keeps its donor in sight, and shows its progress and its true end', async (t) => {
  const { page, server, scene } = await shown(t, named());
  const dialog = page.locator('#action');
  const [, donor, node] = scene.cluster.nodes;
  const { job } = rebuilding().cluster.nodes[2].status;
  node.status.job = { ...job, state: 'done' };
  await press(card(page, node.id), 'db3');
  await press(page, 'Rebuild…');
  await dialog.getByLabel('Donor').selectOption(donor.id);
  Object.assign(donor, { status: null, error: 'no answer within 1 s' });
  await dialog.locator('option:checked', { hasText: 'db2 (no longer available)' }).waitFor({ state: 'attached' });
  await dialog.getByLabel(/^Limit/).fill('-5');
  await press(dialog, /dry run/);
  await dialog.getByLabel(/^Limit/).fill('5');
  await press(dialog, /dry run/);
  await dialog.locator('.request').getByText('5 MiB/s').waitFor();
  await dialog.getByLabel(/^Type/).fill('db3');
  scene.onChange = () => {
    node.status.job = job;
  };
  await press(dialog, /^Replace the data/);
  await dialog.getByText('41 %').waitFor();
  const body = { force: false, from: donor.id, throttle_mib_s: 5 };
  const sent = server.asked.filter((one) => one.method === 'POST').map((one) => one.body);
  assert.deepEqual(sent, [{ ...body, dry_run: true }, body]);
  node.status.job = { ...job, state: 'cancelled' };
  await dialog.getByRole('alert').getByText('The rebuild was cancelled.').waitFor();
  assert.equal(await dialog.getByText('Done.').count(), 0);
});

story('a failover outdates a preview, and does not undo a switchover that is done', async (t) => {
  const { page, scene } = await shown(t, named());
  const dialog = page.locator('#action');
  const go = dialog.getByRole('button', { name: 'Make db2 the primary' });
  await press(page, 'Switch over…');
  await press(dialog, /dry run/);
  await go.waitFor();
  promote(scene, 2);
  await dialog.getByText('The leader has changed since this preview').waitFor();
  assert.ok(await go.isDisabled());
  await press(dialog, 'Back');
  await press(dialog, /dry run/);
  scene.onChange = () => promote(scene, 1);
  await go.click();
  await dialog.getByText('Done.').waitFor();
  promote(scene, 0);
  await redrawn(page);
  assert.match(await dialog.textContent(), /Done\. db2 is the primary/);
});

story('a maintenance is not green, offers no switchover, wraps its headline, and is answered in local time', async (t) => {
  const scene = takeOut(named(), 2);
  Object.assign(scene.cluster.nodes[0].status, { state_uptime_s: 60 }).last_promotion.outage_ms = 11_640;
  const { page, server } = await shown(t, scene, { timezoneId: 'Asia/Kolkata' });
  const headline = page.locator('#states .state-line', { hasText: 'could not write for 11.6 s' });
  assert.ok(await headline.evaluate((one) => one.scrollWidth <= one.clientWidth), 'the headline is cut');
  assert.ok((await overflow(page)) <= 0);
  await card(page, ids()[2]).locator('.mark.off', { hasText: 'out of service' }).waitFor();
  await card(page, ids()[2]).getByText('2099-01-01 05:30 +05:30').waitFor();
  const dialog = page.locator('#action');
  await press(page, 'Switch over…');
  assert.ok(await dialog.getByLabel('db3 it is in maintenance').isDisabled());
  await page.keyboard.press('Escape');
  await press(page, 'Pause…');
  await dialog.getByLabel('For how long').selectOption('1 hour');
  await press(dialog, /^Pause/);
  const [, day, time] = /paused until (\S+) (\S+) \+05:30/.exec(await dialog.locator('.note.ok').textContent());
  assert.equal(Date.parse(changesOf(server)[0].body.until), Date.parse(`${day}T${time}+05:30`));
});

story('the rolling restart of another agent shows its step, and can be stopped', async (t) => {
  const scene = named();
  const claim = { id: 7, operation: 'rolling', by: 'ann', renewals: 3, progress: '10.0.0.2:8801 restarts' };
  const set = (value) => scene.cluster.nodes.forEach((node) => Object.assign(node.status, { claim: value }));
  set(claim);
  const { page, server } = await shown(t, scene);
  await page.locator('#topology').getByText('rolling operation, asked by ann: db2 restarts').waitFor();
  scene.onChange = () => set(undefined);
  await press(page, 'Stop it…');
  await press(page.locator('#action'), 'Stop it');
  await page.locator('#action').getByText('It has stopped.').waitFor();
  assert.deepEqual(changesOf(server).map((one) => [one.method, one.path]), [['DELETE', '/api/v1/rolling']]);
});

story('sites: each is described, and neither a standby node nor a witness is offered as the primary', async (t) => {
  const { page, scene } = await shown(t, sites());
  await page.locator('#states').getByText('HEALTHY').waitFor();
  await page.locator('#nodes .site', { hasText: /^Site west: .*2/ }).waitFor();
  await page.locator('#nodes').getByRole('row', { name: 'db4 standby · site west' }).waitFor();
  await card(page, ids(5)[3]).getByText('site west').waitFor();
  const dialog = page.locator('#action');
  await press(page, 'Switch over…');
  assert.ok(await dialog.getByLabel('db4 its site is not active').isDisabled());
  assert.ok(await dialog.getByLabel('db2 0 trx behind, lag 0 s').isEnabled());
  scene.cluster = named(witness()).cluster;
  await until('only the best one and db2', async () => (await dialog.getByRole('radio').count()) === 2);
  await page.keyboard.press('Escape');
  await press(card(page, ids()[2]), 'db3');
  await page.locator('#sheet').getByText('No warnings.').waitFor();
  assert.equal(await page.locator('#sheet .buttons button').count(), 0);
});

story('long names fit into the page and its dialogs', async (t) => {
  const prefix = 'productiondatabasefrankfurtrack17server';
  const { page } = await shown(t, named(troubled(), prefix));
  const fits = (selector) => page.locator(selector).evaluate((one) => one.scrollWidth <= one.clientWidth);
  for (const width of [1280, 360]) {
    await page.setViewportSize({ width, height: 800 });
    await press(page, 'Switch over…');
    await press(page, /dry run/);
    await page.locator('#action .plan').waitFor();
    assert.ok(await fits('#action'), `the dialog at ${width} px`);
    await page.keyboard.press('Escape');
    await press(page.locator('#nodes'), `${prefix}3`);
    await page.locator('#sheet .pairs').first().waitFor();
    assert.ok(await fits('#sheet'), `the sheet at ${width} px`);
    await page.keyboard.press('Escape');
    assert.ok((await overflow(page)) <= 0, `the page at ${width} px`);
  }
});

story('below the prefix of a proxy, a link logs in and no link leads past the proxy', async (t) => {
  const scene = healthy();
  const server = await standIn(scene);
  const front = await proxy(server.url);
  const page = await openPage(browser, front.url, { hash: '#token=reading-token-0123' });
  t.after(async () => {
    await page.context().close();
    front.close();
    server.close();
  });
  await page.locator('#events .feed', { hasText: 'live' }).waitFor();
  await press(card(page, ids()[1]), ids()[1]);
  await page.locator('#sheet').getByText('Why it may lead').waitFor();
  await page.keyboard.press('Escape');
  await page.waitForURL(front.url);
  scene.down = true;
  await page.locator('.note.lost').waitFor();
  assert.equal(await page.locator('#banner a').count(), 0);
  assert.deepEqual(page.mistakes, []);
});

// They mostly wait, so some go on at a time.
test('the page', { concurrency: 4 }, async (t) => {
  browser = await launch();
  t.after(() => browser.close());
  const wanted = new RegExp(process.env.XENON_TEST_ONLY ?? '');
  await Promise.all(stories.filter(([name]) => wanted.test(name)).map(([name, run]) => t.test(name, run)));
});
