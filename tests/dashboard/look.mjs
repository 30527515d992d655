// Takes pictures of the page in many states, to be looked at by a person: node look.mjs FOLDER [BEGINNING OF NAMES]
// (with XENON_BROWSER).
import { mkdirSync } from 'node:fs';
import { launch, logIn } from './driver.mjs';
import {
  healthy,
  hostile,
  majorityLost,
  named,
  outage,
  paused,
  rebuilding,
  recovered,
  rolling,
  sites,
  troubled,
  witness,
} from './scenes.mjs';
import { standIn } from './standin.mjs';

const folder = process.argv[2] ?? 'pictures';
mkdirSync(folder, { recursive: true });
const browser = await launch();

async function shoot(
  name,
  scene,
  { dark = false, width = 1440, height = 1000, then = async () => {}, full = true } = {},
) {
  const server = await standIn(scene);
  const context = await browser.newContext({
    viewport: { width, height },
    colorScheme: dark ? 'dark' : 'light',
    reducedMotion: 'reduce',
  });
  const page = await context.newPage();
  page.on('console', (message) => ['error', 'warning'].includes(message.type()) && console.log(name, message.text()));
  page.on('pageerror', (error) => console.log(name, error.stack));
  await page.goto(server.url);
  await logIn(page);
  await page.locator('#topology .card').first().waitFor();
  await page.locator('#events li').first().waitFor();
  await then(page, server, scene);
  await page.screenshot({ path: `${folder}/${name}.png`, fullPage: full });
  await context.close();
  server.close();
}

function planned() {
  const scene = healthy();
  const at = Date.now() + 5 * 3_600_000;
  scene.cluster.nodes[0].status.planned_switchover = { at_unix_ms: at, target: '10.0.0.2:8801', by: 'root@db1' };
  return scene;
}

async function chooseTime(page) {
  await page.getByRole('button', { name: 'Switch over…' }).click();
  const text = new Date(Date.now() + 26 * 3_600_000).toISOString().slice(0, 16);
  await page.locator('#action').getByLabel(/^When/).fill(text);
}

async function planLater(page) {
  await chooseTime(page);
  await page.getByRole('button', { name: /dry run/ }).click();
  await page.locator('.plan').waitFor();
}

/** What somebody sees who is called at night: a wide screen and a phone, light and dark. */
const NIGHT = { healthy, outage, recovered, rebuilding, paused };
const PHONE = { width: 390, height: 844 };
const night = Object.entries(NIGHT).flatMap(([name, scene]) => [
  [`night-${name}`, () => shoot(`night-${name}`, scene())],
  [`night-${name}-dark`, () => shoot(`night-${name}-dark`, scene(), { dark: true })],
  [`night-${name}-phone`, () => shoot(`night-${name}-phone`, scene(), PHONE)],
  [`night-${name}-phone-dark`, () => shoot(`night-${name}-phone-dark`, scene(), { ...PHONE, dark: true })],
]);

/** What is done from here with all nodes, or with one, on a wide screen and on a phone. */
const press = (name) => async (page) => {
  await page.getByRole('button', { name }).click();
  if (name === 'Set variables…') await page.getByLabel(/^Variables/).fill('max_connections=500');
  await page.getByRole('button', { name: /dry run/ }).click();
  await page.locator('#action .lines, #action .note').first().waitFor();
};
const takeOut = async (page) => {
  await page.locator('#topology').getByRole('button', { name: 'db1' }).click();
  await press('Maintenance…')(page);
};
const whole = Object.entries({
  named: [named, async () => {}],
  rolling: [rolling, async () => {}],
  'rolling-plan': [named, press('Restart servers…')],
  'set-plan': [named, press('Set variables…')],
  maintenance: [named, takeOut],
  'majority-lost': [majorityLost, async () => {}],
  'majority-plan': [majorityLost, press('Go on without them…')],
}).flatMap(([name, [scene, then]]) => [
  [`whole-${name}`, () => shoot(`whole-${name}`, scene(), { then, full: false })],
  [`whole-${name}-phone`, () => shoot(`whole-${name}-phone`, scene(), { ...PHONE, then, full: false })],
]);

const only = process.argv[3];
const all = {
  ...Object.fromEntries(night),
  ...Object.fromEntries(whole),
  light: () => shoot('light', healthy()),
  dark: () => shoot('dark', healthy(), { dark: true }),
  troubled: () => shoot('troubled', troubled()),
  'troubled-dark': () => shoot('troubled-dark', troubled(), { dark: true }),
  phone: () => shoot('phone', troubled(), { width: 360, height: 740 }),
  nine: () => shoot('nine', healthy(9)),
  five: () => shoot('five', healthy(5)),
  'phone-nine': () => shoot('phone-nine', healthy(9), { width: 360, height: 740 }),
  sites: () => shoot('sites', sites()),
  'long-names': () => shoot('long-names', named(troubled(), 'productiondatabasefrankfurtrack17server')),
  witness: () => shoot('witness', witness(), { width: 1000 }),
  hostile: () => shoot('hostile', hostile('<img src=x onerror=alert(1)>"\'&')),
  stale: () =>
    shoot('stale', healthy(), {
      then: async (page, server, scene) => {
        scene.down = true;
        server.cutStreams();
        await page.locator('.note.lost').waitFor({ timeout: 20_000 });
      },
    }),
  report: () =>
    shoot('report', healthy(), {
      full: false,
      then: async (page) => {
        await page.locator('#reports button').first().click();
        await page.getByText('Step timings and votes').click();
        await page.locator('.timeline').waitFor();
      },
    }),
  node: () =>
    shoot('node', troubled(), {
      full: false,
      height: 1600,
      then: async (page) => {
        await page.getByRole('button', { name: '10.0.0.3:8801' }).first().click();
        await page.locator('.pairs').first().waitFor();
      },
    }),
  'phone-node': () =>
    shoot('phone-node', healthy(), {
      full: false,
      width: 360,
      height: 740,
      dark: true,
      then: async (page) => {
        await page.getByRole('button', { name: '10.0.0.1:8801' }).first().click();
        await page.locator('.pairs').first().waitFor();
      },
    }),
  switchover: () =>
    shoot('switchover', healthy(), {
      full: false,
      then: async (page) => {
        await page.getByRole('button', { name: 'Switch over…' }).click();
        await page.getByRole('button', { name: /dry run/ }).click();
        await page.locator('.plan').waitFor();
      },
    }),
  later: () => shoot('later', planned(), { then: planLater }),
  'later-dark': () => shoot('later-dark', planned(), { dark: true, full: false }),
  'later-phone': () => shoot('later-phone', planned(), { width: 360, height: 740, dark: true, full: false }),
  'later-form-phone': () =>
    shoot('later-form-phone', planned(), { width: 360, height: 740, dark: true, full: false, then: chooseTime }),
  rebuild: () =>
    shoot('rebuild', troubled(), {
      full: false,
      dark: true,
      then: async (page) => {
        await page.getByRole('button', { name: '10.0.0.3:8801' }).first().click();
        await page.getByRole('button', { name: 'Rebuild…' }).click();
        await page.getByRole('button', { name: /dry run/ }).click();
        await page.locator('.said').waitFor();
      },
    }),
};
for (const [name, run] of Object.entries(all)) if (!only || name.startsWith(only)) await run();
await browser.close();
