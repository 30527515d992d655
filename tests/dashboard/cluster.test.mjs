// The page before real agents and servers. Standard input says where they are: a line of JSON with `nodes` (id and url, the
// primary's first; the last one speaks HTTPS), `tls` (a certificate and its key), `user`, `password`,
// `pictures`, a folder or null, and `seen`, a file for what the report said.

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { barriers, launch, logIn, openPage } from './driver.mjs';
import { proxy } from './proxy.mjs';

const LONG = process.env.XENON_TEST_LONG === '1';
const { nodes, tls, user, password, pictures, seen } = JSON.parse(readFileSync(0, 'utf8'));
/** A real cluster on a busy machine. */
const PATIENCE = { timeout: 40_000 };
const began = Date.now();
const say = (text) => console.log(`${((Date.now() - began) / 1000).toFixed(1)} s: ${text}`);

const authorization = `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
async function look(node) {
  const response = await fetch(`${node.url}api/v1/status`, { headers: { authorization } });
  assert.equal(response.status, 200);
  return response.json();
}

const front = await proxy(nodes[1].url, tls);
const browser = await launch();
try {
  await story();
} finally {
  await browser.close();
  front.close();
}

async function story() {
  const [primary, asked, third] = nodes;
  const page = await openPage(browser, front.url, { width: 1400, height: 900 });
  const card = (node) => page.locator(`#topology [data-node="${node.id}"]`);
  const state = (word) => page.locator('#states').getByText(word, { exact: true });
  const picture = async (name, of = page, fullPage = false) =>
    pictures && of.screenshot({ path: `${pictures}/${name}.png`, fullPage });

  await logIn(page, { user, password: `${password}x` });
  await page.getByText('Wrong user or password.').waitFor();
  await logIn(page, { user, password });
  await card(primary).getByText('PRIMARY').waitFor(PATIENCE);
  for (const node of [asked, third]) {
    await page
      .locator(`#topology .root > .branch > .below [data-node="${node.id}"]`)
      .getByText('REPLICA')
      .waitFor(PATIENCE);
  }
  await state('HEALTHY').waitFor(PATIENCE);
  await page.locator('#events .feed', { hasText: 'live' }).waitFor(PATIENCE);
  say('the topology is right, and events are live');
  await picture('healthy');

  // Its server dies: seen here without anybody asking anew, told in events, and kept as a report.
  await page.evaluate(() => {
    globalThis.said = [];
    const announcer = document.getElementById('announcer');
    new MutationObserver(() => globalThis.said.push(announcer.textContent)).observe(announcer, { childList: true });
  });
  const { mysqld } = await look(primary);
  process.kill(mysqld.pid, 'SIGKILL');
  const next = await Promise.any(
    [asked, third].map(async (node) => {
      await card(node).getByText('PRIMARY').waitFor(PATIENCE);
      return node;
    }),
  );
  say(`failed over to ${next.id}`);
  const said = (id) => globalThis.said.some((text) => text.includes(`${id} is the primary now.`));
  await page.waitForFunction(said, next.id, PATIENCE);
  await page.locator('#events li.election, #events li.step').first().waitFor(PATIENCE);
  // Told by whoever took over, whichever node's page this is.
  await page.locator('#events li', { hasText: next.id }).getByText('open for writes as the primary').first().waitFor(PATIENCE);
  await state('HEALTHY').waitFor(PATIENCE);
  await card(primary).getByText('REPLICA').waitFor(PATIENCE);
  say('the killed one follows again');
  const past = page.locator('#topology .past').getByRole('button').first();
  await past.waitFor(PATIENCE);
  say(`clients could not write for ${await past.textContent()}`);
  await card(next).getByRole('img', { name: /^Commits/ }).waitFor(PATIENCE);
  await page
    .locator('#reports')
    .getByRole('row', { name: new RegExp(`${primary.id}.*${next.id}`) })
    .getByRole('button')
    .first()
    .click(PATIENCE);
  await page.getByText('Step timings and votes').click(PATIENCE);
  await page.locator('#sheet .timeline .bar').first().waitFor(PATIENCE);
  await page.locator('#sheet').getByRole('heading', { name: 'Votes' }).waitFor();
  await picture('report');
  // Of a phase without what explains its name.
  const texts = (selector) =>
    page.locator(`#sheet ${selector}`).evaluateAll((all) => all.map((one) => one.firstChild.textContent));
  const [cause] = await texts('.lead');
  const report = { cause, phases: await texts('.timeline tbody th'), events: await texts('.events li p') };
  writeFileSync(seen, JSON.stringify(report));
  await page.keyboard.press('Escape');
  say('its report is there');

  // A switchover back, by keyboard alone.
  const focused = () =>
    page.evaluate(() => (document.activeElement?.labels?.[0] ?? document.activeElement)?.textContent?.trim() ?? '');
  const tabTo = async (wanted) => {
    for (let steps = 0; steps < 80; steps += 1) {
      await page.keyboard.press('Tab');
      if (wanted.test(await focused())) return;
    }
    assert.fail(`no way to ${wanted} by the Tab key`);
  };
  await tabTo(/^Switch over…$/);
  await page.keyboard.press('Enter');
  await page.locator('#action[open]').waitFor();
  await tabTo(/^The best one/);
  for (let steps = 0; steps < 4 && !(await focused()).startsWith(primary.id); steps += 1)
    await page.keyboard.press('ArrowDown');
  await tabTo(/^Show the plan/);
  await page.keyboard.press('Enter');
  await page.locator('#action .plan li').first().waitFor(PATIENCE);
  await picture('switchover');
  await tabTo(new RegExp(`^Make ${primary.id} the primary$`));
  await page.keyboard.press('Enter');
  await page.locator('#action').getByText('Done.').waitFor(PATIENCE);
  await page.locator('#action').getByText(`${primary.id} is the primary.`).waitFor(PATIENCE);
  await page.keyboard.press('Escape');
  await state('HEALTHY').waitFor(PATIENCE);
  say('switched over by keyboard');

  await page.locator('#events').getByLabel('Steps').check();
  await card(asked).getByRole('button', { name: asked.id }).click();
  await page.locator('#sheet .pairs > div', { hasText: /^Executed0-\d+-\d+/ }).waitFor(PATIENCE);
  assert.doesNotMatch(await page.locator('body').textContent(), /6d617269/);
  await page.keyboard.press('Escape');
  await page.locator('#events').getByLabel('Steps').uncheck();
  say('positions are written as MariaDB writes them');

  const secure = await openPage(browser, third.url);
  await logIn(secure, { user, password });
  await secure.getByRole('button', { name: 'Set variables…' }).click(PATIENCE);
  await secure.getByLabel(/^Variables/).fill('max_connections=333');
  await secure.getByRole('button', { name: /dry run/ }).click();
  await secure.getByRole('button', { name: 'Set on all nodes' }).click(PATIENCE);
  await secure.locator('#action').getByText('Done. max_connections set on').waitFor(PATIENCE);
  await secure.keyboard.press('Escape');
  await secure.locator('#events .feed', { hasText: 'live' }).waitFor(PATIENCE);
  say('set a variable over the agent’s own TLS');

  // Looked at by people, and shown in the guide.
  await page
    .locator('#reports')
    .getByRole('row', { name: /Switchover/ })
    .waitFor(PATIENCE);
  const caughtUp = () => {
    const { textContent } = document.getElementById('topology');
    return !/lag (?!0 s)\d+ s|Behind\d\d/.test(textContent);
  };
  await page.waitForFunction(caughtUp, null, PATIENCE);
  await page.setViewportSize({ width: 1400, height: 1010 });
  await page.evaluate(() => {
    document.activeElement.blur();
    scrollTo(0, 0);
  });
  await picture('dashboard');

  if (LONG) await nightly(page, { primary, asked, third, secure, card, state, picture });
  assert.deepEqual([...page.mistakes, ...secure.mistakes], []);
}

async function nightly(page, { primary, asked, third, secure, card, state, picture }) {
  // The agent that is asked hangs: what is shown grows old, and says so.
  const { pid } = await look(asked);
  process.kill(pid, 'SIGSTOP');
  try {
    await state('NOT CURRENT').waitFor(PATIENCE);
    await page
      .getByText(/Not current: the last answer came/)
      .first()
      .waitFor(PATIENCE);
    await picture('stale');
  } finally {
    process.kill(pid, 'SIGCONT');
  }
  await state('HEALTHY').waitFor(PATIENCE);
  say('an agent that hung is noticed, and that it is back');

  // The dry run of a rebuild, then a whole one.
  await card(third).getByRole('button', { name: third.id }).click();
  await page.getByRole('button', { name: 'Rebuild…' }).click();
  const dialog = page.locator('#action');
  await dialog.getByLabel('Even if too few other nodes are healthy').check();
  await dialog.getByRole('button', { name: /dry run/ }).click();
  await dialog.locator('.said').waitFor(PATIENCE);
  say(`rebuild, dry run: ${await dialog.locator('.said').textContent()}`);
  await dialog.getByLabel(/Type/).fill(third.id);
  await dialog.getByRole('button', { name: /Replace the data/ }).click();
  await dialog.getByText(`Done. ${third.id} is rebuilt.`).waitFor({ timeout: 120_000 });
  await page.keyboard.press('Escape');
  await page.keyboard.press('Escape');
  await state('HEALTHY').waitFor({ timeout: 120_000 });
  say('rebuilt');

  await page.getByRole('button', { name: 'Pause…' }).click();
  await dialog.getByRole('button', { name: /^Pause/ }).click();
  await dialog.getByText('Done.').waitFor(PATIENCE);
  await page.keyboard.press('Escape');
  await state('PAUSED').waitFor(PATIENCE);
  await page.getByRole('button', { name: 'Resume…' }).click();
  await dialog.getByRole('button', { name: 'Resume', exact: true }).click();
  await dialog.getByText('Done.').waitFor(PATIENCE);
  await page.keyboard.press('Escape');
  await state('HEALTHY').waitFor(PATIENCE);
  await page.locator('#events').getByText(`redirected to ${primary.id}`).first().waitFor(PATIENCE);
  assert.equal(await page.locator('#events').getByText('refused: this node does not lead').count(), 0);
  say('paused and resumed');

  await secure.getByRole('button', { name: 'Restart servers…' }).click();
  await secure.getByRole('button', { name: /dry run/ }).click();
  await secure.getByRole('button', { name: 'Restart in this order' }).click(PATIENCE);
  await page.locator('#topology').getByText(/rolling operation, asked by .* restarts as a replica/).waitFor(PATIENCE);
  await page.getByRole('button', { name: 'Stop it…' }).click();
  await dialog.getByRole('button', { name: 'Stop it' }).click();
  await dialog.getByText('It has stopped.').waitFor(PATIENCE);
  await page.keyboard.press('Escape');
  await secure.locator('#action').getByText(/has stopped it/).waitFor(PATIENCE);
  await state('HEALTHY').waitFor(PATIENCE);
  say('stopped a rolling restart from another node’s page');

  for (const [name, options] of [
    ['dark', { dark: true, width: 1400 }],
    ['phone', { width: 360, height: 740 }],
  ]) {
    const other = await openPage(browser, primary.url, options);
    await logIn(other, { user, password });
    await other.locator('#states').getByText('HEALTHY').waitFor(PATIENCE);
    await other.locator('#events li').first().waitFor(PATIENCE);
    assert.deepEqual(await barriers(other), [], name);
    await picture(name, other, name === 'phone');
    assert.deepEqual(other.mistakes, []);
    await other.context().close();
  }
}
