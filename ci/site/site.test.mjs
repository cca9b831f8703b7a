// Tests the built site and its playground in a browser. Run `ci/site/build.sh` first. Set SCREENSHOTS=DIR to save a
// screenshot of each lesson in each layout there.

import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { extname, join, resolve } from "node:path";
import { after, test } from "node:test";
import { deflateSync, gzipSync } from "node:zlib";
import { cartwheel, close, open, press, textOf, waitFor, work } from "../pages/browser.mjs";
import { simulatorIn } from "./simulator.mjs";

const SITE = resolve(process.env.CARGO_TARGET_DIR ?? "target", "site");
const TYPES = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };
const BUG = "amnesia-reuses-actor";
const LESSONS = {
  partitioning: /primary 1/,
  quorums: /response \[w1\]/,
  versions: /2 siblings/,
  hints: /hint for n3/,
  merkle: /Merkle hashes/,
  gossip: /gossip/,
};

const server = createServer((request, response) => {
  const path = join(SITE, new URL(request.url, "http://localhost").pathname.replace("/some/subpath/", ""));
  if (!existsSync(path) || !extname(path)) return response.writeHead(404).end();
  response.writeHead(200, { "content-type": TYPES[extname(path)] ?? "application/octet-stream" }).end(readFileSync(path));
});
await new Promise((listening) => server.listen(0, "127.0.0.1", listening));
const site = `http://127.0.0.1:${server.address().port}/some/subpath/`;
after(() => (server.close(), server.closeAllConnections(), close()));

const play = (fragment, options) => open(`${site}playground.html#${fragment}`, options);
const packed = (text) => deflateSync(text).toString("base64url");
const nativeDigest = (...args) => JSON.parse(cartwheel("sim", "run", ...args, "--json")).trace_digest;
const shownDigest = async (page) => /trace digest (\w+)/.exec(await textOf(page, "#facts"))[1];

async function reloadBy(page, action) {
  await page.evaluate(() => delete document.body.dataset.ready);
  await action();
  await page.waitForSelector("body[data-ready]", { timeout: 120_000 });
}

async function savedBy(page, action) {
  const downloadPath = join(work, `downloads-${readdirSync(work).length}`);
  mkdirSync(downloadPath);
  const session = await page.browser().target().createCDPSession();
  await session.send("Browser.setDownloadBehavior", { behavior: "allow", downloadPath, eventsEnabled: true });
  const saved = new Promise((done) => session.on("Browser.downloadProgress", ({ state }) => state === "completed" && done()));
  await action();
  await saved;
  return join(downloadPath, readdirSync(downloadPath)[0]);
}

test("the download is small, and the swarm has its committed digests on another word size", () => {
  assert.ok(gzipSync(readFileSync(`${SITE}/playground.html`)).length <= 3_700_000);
  const ask = simulatorIn(`${SITE}/playground.html`);
  const expected = readFileSync("ci/sim/digests.txt", "utf8").split("\n").slice(0, 200);
  assert.deepEqual(expected.map((_, seed) => `${seed} ${ask({ name: "swarm", question: { seed } })}`), expected);
});

test("the cart has the digest of the native binary", async () => {
  const { page, errors } = await play("scenario=shopping-cart&seed=42");
  assert.equal(await shownDigest(page), nativeDigest("shopping-cart", "--seed", "42"));
  assert.deepEqual(errors, []);
  await page.close();
});

test("a planted bug shows its cause, passes without its fault, and the address opens the same view", async () => {
  const { page, errors } = await play(`scenario=${BUG}`);
  assert.ok((await page.$$("#scenario option")).length <= 60);
  assert.equal(await textOf(page, "#scenario :checked"), BUG);
  await page.select("#flaw", BUG);
  await reloadBy(page, () => page.click("#run"));
  await waitFor(page, "#why", "without that fault, none");
  await press(page, "x");
  await waitFor(page, "#status", "first differ");
  assert.match(await textOf(page, "#badges"), /A ✗ 1 of 4 .* lost.*B ✓ 4 acknowledged writes, none lost/);
  await press(page, "Escape", "j", "j");
  await page.click("#share");
  assert.match(await textOf(page, "#why [aria-current=true]"), /^2/);
  const view = async (shown) => Promise.all(["#badges", "#results", "#details"].map((part) => textOf(shown, part)));
  const original = await view(page);
  const shared = (await open(page.url())).page;
  await press(shared, "Shift");
  assert.deepEqual(await view(shared), original);
  const scenario = await savedBy(shared, () => press(shared, "s"));
  assert.ok((await textOf(shared, "#results")).includes(nativeDigest(scenario, "--flaw", BUG).slice(0, 8)));
  assert.deepEqual(errors, []);
});

test("a saved file replays offline, and shows whether its digest matches", async () => {
  const { page } = await play(`scenario=${BUG}&flaw=${BUG}`);
  const file = await savedBy(page, () => page.click("#download"));
  const saved = await open(`file://${file}`);
  assert.ok((await textOf(saved.page, "#replay")).includes(`✓ The run has replayed with the saved trace digest, ${nativeDigest(BUG, "--flaw", BUG)}`));
  await waitFor(saved.page, "#why", "without that fault, none");
  await press(saved.page, "x");
  await waitFor(saved.page, "#status", "first differ");
  assert.match(await textOf(saved.page, "#badges"), /B ✓/);
  const again = await open(`file://${await savedBy(saved.page, () => saved.page.click("#download"))}`);
  assert.match(await textOf(again.page, "#replay"), /✓ Run A .*✓ Run B /);
  await press(again.page, "u");
  assert.match(await textOf(again.page, "#replay"), /^✓ Run A [^B]*$/);
  assert.equal(await textOf(again.page, "#not-run"), "");
  await again.page.select("#scenario", "shopping-cart");
  assert.match(await textOf(again.page, "#not-run"), /Press Run/);
  await again.page.type("#seed", "42");
  await reloadBy(again.page, () => again.page.click("#run"));
  assert.deepEqual([await shownDigest(again.page), await textOf(again.page, "#replay")], [nativeDigest("shopping-cart", "--seed", "42"), ""]);
  await again.page.close();
  assert.deepEqual([...saved.requests, ...again.requests].filter((url) => !/^(file|blob|data):/.test(url)), []);
  writeFileSync(`${work}/other.html`, readFileSync(file, "utf8").replace('"seed":"1"', '"seed":"2"'));
  assert.match(await textOf((await open(`file://${work}/other.html`)).page, "#replay"), /✗ The run does not match/);
  assert.deepEqual([...saved.errors, ...again.errors], []);
});

test("the command exports the same file", async () => {
  process.env.CARTWHEEL_PLAYGROUND = `${SITE}/playground.html`;
  cartwheel("explore", BUG, "--flaw", BUG, "--seed", "18446744073709551615", "--export", "exported.html");
  const { page } = await open(`file://${work}/exported.html`);
  assert.match(await textOf(page, "#replay"), /✓ The run has replayed/);
  cartwheel("explore", "leader-faults", "--export", "leader.html");
  assert.match(await textOf((await open(`file://${work}/leader.html`)).page, "#replay"), /✓ The run has replayed/);
});

test("an error is shown at its line, and the corrected scenario runs from its address", async () => {
  const text = cartwheel("sim", "list", "--show", BUG).replace("nodes = 3", "nodes = 0");
  const line = text.split("\n").indexOf("nodes = 0") + 1;
  const { page, errors } = await play(`text=${packed(text)}`);
  assert.match(await textOf(page, "#problem"), new RegExp(`^Line ${line}: cluster.nodes`));
  assert.equal(await textOf(page, "#lines mark"), `✗ ${line}\n`);
  await press(page, "End", "Backspace", "4");
  await page.waitForSelector("#problem:empty", { hidden: false });
  await reloadBy(page, () => page.click("#run"));
  writeFileSync(`${work}/edited.toml`, text.replace("nodes = 0", "nodes = 4"));
  assert.equal(await shownDigest((await open(page.url())).page), nativeDigest("edited.toml"));
  assert.deepEqual(errors, []);
});

test("an address stays text, and has limits", async () => {
  const markup = "</script><img src=x onerror='document.title=1'>";
  const scenario = cartwheel("sim", "list", "--show", BUG).replace(/^name = .*/m, `name = "${markup}"`);
  const { page } = await play(`text=${packed(scenario)}&changes=${encodeURIComponent(markup)}`);
  assert.match(await textOf(page, "#status"), /changes in the link are damaged/);
  const saved = await open(`file://${await savedBy(page, () => page.click("#download"))}`);
  for (const shown of [page, saved.page]) assert.deepEqual([await textOf(shown, "#title"), await shown.$$("img")], [markup, []]);
  for (const [fragment, problem] of [
    [`text=${packed("#".repeat(50_000_000))}`, /too long/],
    [`text=${packed(scenario).slice(0, 100)}`, /damaged/],
    [`scenario=${encodeURIComponent(markup)}`, /no built-in scenario called “<\/script>/],
    ["seed=-1", /whole number/],
    ["flaw=none", /no planted bug/],
  ]) {
    const rejected = await play(fragment);
    assert.match(await textOf(rejected.page, "#problem"), problem);
    assert.deepEqual(rejected.errors, []);
    await rejected.page.close();
  }
});

test("a long run shows progress, and can be stopped", async () => {
  const endless = cartwheel("sim", "list", "--show", "shopping-cart").replace(/^duration = .*/m, 'duration = "10h"');
  const { page } = await play(`text=${packed(endless)}`, { isAwaited: false });
  assert.match(await waitFor(page, "#doing", " of 36000 s"), /Simulating: \d/);
  await page.click("#stop");
  await waitFor(page, "#problem", "Stopped");
  await reloadBy(page, () => page.click("[data-name=lesson-hints]"));
  assert.match(await textOf(page, "#badges"), /✓/);
  await page.close();
});

test("a leader-based scenario has a verdict", async () => {
  const { page, errors } = await play("scenario=leader-faults");
  assert.equal(await shownDigest(page), nativeDigest("leader-faults"));
  assert.deepEqual(errors, []);
});

for (const [lesson, shown] of Object.entries(LESSONS)) {
  test(`the lesson on ${lesson} plays, and shows its technique`, async () => {
    const { page, errors } = await play(`scenario=lesson-${lesson}`);
    assert.match(await textOf(page, "#play"), /Pause/);
    await press(page, "p");
    for (let step = 0; !shown.test(await textOf(page, "#scene")); step += 1) {
      assert.ok(step < 100, `no step shows ${shown}`);
      await press(page, "ArrowRight");
    }
    await page.$eval("#position", (slider) => ((slider.valueAsNumber += 0.4), slider.dispatchEvent(new Event("input"))));
    for (const [theme, width] of [["light", 1366], ["dark", 1366], ["light", 400], ["dark", 400]]) {
      await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
      await page.setViewport({ width, height: 768 });
      await press(page, "Shift");
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, "the page is wider than its window");
      assert.ok(width === 400 || (await page.$eval("#ring-picture", (ring) => ring.getBoundingClientRect().bottom <= innerHeight)), "the ring is cut off");
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${lesson}-${theme}-${width}.png`, fullPage: width === 400 });
    }
    assert.deepEqual(errors, []);
    await page.close();
  });
}

test("a reader's request and quorums are part of the link", async () => {
  const { page, errors } = await play("scenario=lesson-merkle&time=1.7");
  await page.click("#send-put");
  await waitFor(page, "#ring-run", "c2 sends a put to n1 at 1.700 s");
  await page.select("#quorum-r", "1");
  await waitFor(page, "#ring-run", "R = 1");
  const shared = (await open(page.url())).page;
  await waitFor(shared, "#quorum-r :checked", "1");
  assert.match(await textOf(shared, "#badges"), /B ✓ 7 acknowledged writes/);
  assert.deepEqual(errors, []);
  await Promise.all([page.close(), shared.close()]);
});

test("the tutorial's links open its runs, and the manual can be searched", async () => {
  const { page, errors, requests } = await open(`${site}docs/tutorial.html`, { isAwaited: false });
  const links = await page.$$eval("main a[href*='playground.html#']", (all) => all.map((link) => link.href));
  await page.keyboard.press("s");
  await page.waitForSelector("#mdbook-searchbar", { visible: true });
  await page.type("#mdbook-searchbar", "hinted handoff");
  await waitFor(page, "#mdbook-searchresults", "hint");
  assert.deepEqual([errors, requests.filter((url) => !url.startsWith(site) && !url.startsWith("data:"))], [[], []]);
  const verdicts = [];
  for (const link of new Set(links)) {
    const run = await open(link);
    verdicts.push(await textOf(run.page, "#verdict h2"));
    await run.page.close();
  }
  assert.deepEqual(verdicts, ["green", "green", "green", "red", "green"].map((verdict) => `Verdict: ${verdict}`));
});
