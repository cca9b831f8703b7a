// Tests the status page of a real cluster in a browser. Set SCREENSHOTS=DIR to save a screenshot of each
// layout there.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { close, open, press, textOf, waitFor } from "./browser.mjs";
import { put, restart, startCluster } from "./cluster.mjs";

const MARKUP = `<img src=x onerror="document.title='owned'">&amp;`;
after(close);

const { address, pids } = await startCluster(3);
const { page, errors } = await open(address);
const requests = [];
page.on("request", (request) => requests.push(`${request.method()} ${new URL(request.url()).origin}`));
page.on("console", (message) => message.text().includes("Content Security Policy") && errors.push(message.text()));
await page.reload();

const focused = () => page.evaluate(() => document.activeElement.id);
// Check the ring rather than the badge, which also depends on this machine's disk.
const allAnswer = () => page.waitForFunction(() => document.querySelectorAll("#ring g:not(.silent)").length === 3, { timeout: 120_000 });
const ground = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);

async function checkLayouts(name) {
  for (const theme of ["dark", "light"]) {
    for (const width of [390, 900, 1440]) {
      await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
      await page.setViewport({ width, height: 900 });
      await press(page, "Shift");
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, "the page is wider than its window");
      assert.equal(await ground(), theme === "dark" ? "rgb(20, 23, 27)" : "rgb(255, 255, 255)");
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${theme}-${width}.png`, fullPage: true });
    }
  }
}

test("the keyboard reaches every control, and an update keeps the focus", async () => {
  await allAnswer();
  await press(page, "Tab", "Enter");
  assert.equal(await page.$eval("#pause", (button) => button.ariaPressed), "true");
  await press(page, "Enter", "Tab", "Enter");
  assert.equal(await ground(), "rgb(20, 23, 27)");
  await page.evaluate(() => delete document.documentElement.dataset.theme);
  await press(page, "Tab", "Tab", "Space");
  assert.equal(await focused(), "member-n2");
  assert.deepEqual(await page.$$eval("#ring g:not(.dim)", (all) => all.map((node) => node.textContent)), ["n2"]);
  await press(page, "Space", "Tab", "Tab");
  assert.equal(await focused(), "bucket");
});

test("user keys and values are shown as text", async () => {
  assert.equal(await put(MARKUP, MARKUP, "?w=all"), 204);
  await page.keyboard.type("carts");
  await press(page, "Tab");
  await page.keyboard.type(`${MARKUP}\n`);
  assert.ok((await waitFor(page, "#verdict", "All homes agree.")).includes(`carts/${MARKUP}`));
  assert.ok((await textOf(page, "#versions")).includes(MARKUP));
  assert.equal(await page.$$eval("img", (all) => all.length), 0);
});

test("a node that hangs and is killed has hints, slow requests and no answer", async () => {
  process.kill(pids.n3, "SIGSTOP");
  await put(MARKUP, "eggs", "?w=all&timeout=1000").finally(() => process.kill(pids.n3, "SIGKILL"));
  assert.match(await waitFor(page, "#slow", MARKUP), /write to n3: [\d,]+ ms, no answer/);
  await waitFor(page, "#problems", "n3 does not answer");
  await waitFor(page, "#hints", "n3");
  await waitFor(page, "#members", "down");
  assert.equal(await textOf(page, "#ring .silent"), "n3");
  await press(page, "Enter");
  await waitFor(page, "#verdict", "No answer: n3.");
  assert.equal(await page.$$eval("img", (all) => all.length), 0);
  await checkLayouts("killed");
});

test("the node returns, and gets its hints", async () => {
  restart("n3");
  await allAnswer();
  await waitFor(page, "#hints", "None.");
  await press(page, "Enter");
  await waitFor(page, "#verdict", "All homes agree.");
  await checkLayouts("returned");
});

test("the page says when its own node is gone, and has only read from that node", async () => {
  process.kill(pids.n1, "SIGKILL");
  await waitFor(page, "#badge", "out of date");
  assert.deepEqual([...new Set(requests)].filter((request) => request !== "GET null"), [`GET ${new URL(address).origin}`]);
  assert.deepEqual(errors, []);
});
