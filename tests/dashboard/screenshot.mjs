// Captures the dashboard of a healthy cluster for scripts/screenshot: node screenshot.mjs LOGIN_URL FILE
import { launch } from './driver.mjs';

const [url, path] = process.argv.slice(2);
const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1400, height: 1030 }, reducedMotion: 'reduce' });
await page.goto(url);
await page.getByText('HEALTHY', { exact: true }).first().waitFor();
await page.locator('#events li').first().waitFor();
// Commit rates need several updates.
await page.waitForTimeout(5000);
await page.screenshot({ path });
await browser.close();
