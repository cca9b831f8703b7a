// Tests "What if": the README's failures turn green, and the page follows the reader's changes even if the
// server's replies are late and out of order.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { after, test } from "node:test";
import { cartwheel, close, explore, open, press, settle, textOf, waitFor, work } from "./browser.mjs";

/** @import { Page } from "puppeteer-core" */

after(close);
const lesson = await explore("lesson-hints");

/** Holds back the replies to the page's requests, until `release` delivers them. @param {Page} page */
function holdReplies(page) {
  return page.evaluate(() => {
    const fetchNow = fetch;
    window.held = [];
    window.fetch = (...request) => {
      const reply = fetchNow(...request);
      return new Promise((deliver) => window.held.push(() => reply.then(deliver)));
    };
  });
}

/** Delivers replies until the page asks for no more. @param {Page} page @param {"newest" | "oldest"} first */
async function release(page, first = "newest") {
  while (await page.evaluate(async (end) => window.held[end]()?.().then(() => true), first === "newest" ? "pop" : "shift")) {
    await page.evaluate(() => new Promise((read) => setTimeout(read, 100)));
  }
  await settle(page);
}

/** Returns the changes that the page says B has. @param {Page} page */
const changesShown = (page) => page.$$eval("#results > ul li", (lines) => lines.map((line) => line.textContent));

/** @param {Page} page @param {string} setting @param {string} value */
async function set(page, setting, value) {
  await page.select("#setting", setting);
  await page.click("#value", { count: 3 });
  await page.keyboard.type(`${value}\n`);
}

/** Returns the report of the run that the page has saved. @param {Page} page */
async function replaySaved(page) {
  await waitFor(page, "#status", "saved as");
  const [, ...args] = (await textOf(page, "#status code")).split(" ");
  return JSON.parse(cartwheel(...args, "--json"));
}

/** @param {string} name @param {(page: Page) => Promise<void>} play */
function withSlowServer(name, play) {
  test(name, async () => {
    const { page, errors } = await open(`${lesson}#time=1`);
    await page.emulateMediaFeatures([{ name: "prefers-reduced-motion", value: "reduce" }]);
    await holdReplies(page);
    await play(page);
    assert.deepEqual(errors, []);
    await page.close();
  });
}

for (const first of ["newest", "oldest"]) {
  withSlowServer(`quick changes add up, if the ${first} reply comes first`, async (page) => {
    await page.select("#quorum-w", "3");
    await page.select("#quorum-r", "1");
    await page.click("[aria-label='Crash n2']");
    await press(page, "x");
    await release(page, first);
    const changes = ["R = 1", "W = 3", "n2 crashes at 1.000 s for 1s", "without “n3 crashes” at 0.900 s"];
    assert.deepEqual(await changesShown(page), changes);
    assert.equal(await textOf(page, "#ring-run"), `B · ${changes.join("; ")}`);
  });
}

withSlowServer("the previous B is neither shown nor saved while the next one runs", async (page) => {
  await page.select("#quorum-w", "3");
  await release(page);
  const files = readdirSync(work).length;
  await page.click("[aria-label='Crash n2']");
  await page.click("#save", { count: 2 });
  assert.match(await textOf(page, "#badges"), /B is running…$/);
  assert.equal(await textOf(page, "#results"), "");

  await release(page);
  assert.match(String(await changesShown(page)), /^W = 3,n2 crashes at [\d.]+ s for 1s$/);
  assert.ok((await textOf(page, "#results")).endsWith((await replaySaved(page)).trace_digest.slice(0, 8)));
  assert.equal(readdirSync(work).length, files + 1);
});

withSlowServer("a late reply to Save names the changes in the file", async (page) => {
  await page.select("#quorum-w", "3");
  await page.click("#save");
  await page.select("#quorum-r", "1");
  await release(page);
  assert.match(await textOf(page, "#status"), /The earlier B \(W = 3\) is saved/);
});

withSlowServer("a double click adds one crash, also while the ring plays", async (page) => {
  await press(page, "p");
  await page.click("[aria-label='Crash n2']");
  await press(page, "Shift", "Shift");
  await page.click("[aria-label='Crash n2']");
  await release(page);
  assert.equal((await changesShown(page)).length, 1);
});

withSlowServer("each undo takes back one change", async (page) => {
  await page.select("#quorum-w", "3");
  await release(page);
  await page.select("#quorum-w", "1");
  await page.click("[aria-label='Crash n2']");
  await page.click("#undo");
  await release(page);
  assert.deepEqual(await changesShown(page), ["W = 1"]);

  await page.click("#undo");
  await page.select("#quorum-r", "1");
  await release(page);
  assert.deepEqual(await changesShown(page), ["R = 1", "W = 3"]);

  await page.click("#undo");
  await page.click("#undo");
  await release(page);
  assert.doesNotMatch(await textOf(page, "#badges"), /B /);
  assert.doesNotMatch(page.url(), /changes/);
  assert.equal(await textOf(page, "#quorum-w :checked"), "2");
});

withSlowServer("a refused change is dropped, and those around it stay", async (page) => {
  await page.select("#quorum-w", "3");
  await set(page, "network.loss", "2");
  await page.click("[aria-label='Crash n2']");
  await release(page);
  assert.deepEqual(await changesShown(page), ["W = 3", "n2 crashes at 1.000 s for 1s"]);
  assert.match(await textOf(page, "#status .red"), /network\.loss/);
});

withSlowServer("without its server, the page goes back to the run that it has", async (page) => {
  await page.select("#quorum-w", "3");
  await release(page);
  await page.evaluate(() => void (window.fetch = () => Promise.reject(new TypeError())));
  await page.select("#quorum-w", "1");
  await settle(page);
  assert.deepEqual([await changesShown(page), await textOf(page, "#quorum-w :checked")], [["W = 3"], "3"]);
  assert.equal(await textOf(page, "#status code"), "cartwheel explore");
});

withSlowServer("the timeline has lanes for the reader's client, and for more nodes", async (page) => {
  await page.click("#send-put");
  await set(page, "cluster.nodes", "5");
  await release(page);
  await press(page, "v", "0", "Escape", "Escape");
  assert.equal(await page.$eval("#diagram-b", (diagram) => diagram.ariaDescription), "Lanes: c1, c2, n1, n2, n3, n4, n5");
});

test("the README's planted bug turns green without the bug", async () => {
  const { page, errors } = await open(await explore("amnesia-reuses-actor", "--flaw", "amnesia-reuses-actor"));
  await page.select("#setting", "flaw");
  await page.click("#reset");
  await settle(page);
  assert.match(await textOf(page, "#badges"), /^A ✗.*B ✓/);
  await page.click("#save");
  assert.deepEqual([(await replaySaved(page)).verdict, errors], ["green", []]);
  await page.close();
});

test("the README's cart turns green without last-write-wins, and its file expects no loss", async () => {
  const { page, errors } = await open(await explore("shopping-cart-lww", "--seed", "42"));
  assert.doesNotMatch(await page.evaluate(() => document.body.innerText), /`/);
  assert.ok(await page.$("[label='Named in the cause'] [value='cluster.last_write_wins']"));
  await set(page, "cluster.last_write_wins", "false");
  await settle(page);
  assert.match(await textOf(page, "#badges"), /^A ✗.*B ✓/);

  await page.click("#save");
  const { verdict, expectations_hold, scenario } = await replaySaved(page);
  assert.deepEqual([verdict, expectations_hold, errors], ["green", true, []]);
  assert.doesNotMatch(readFileSync(`${work}/${scenario}.toml`, "utf8"), /^\[expect/m);
  await page.close();
});
