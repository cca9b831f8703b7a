// Tests the status page of a real cluster in a browser. Set SCREENSHOTS=DIR to save a screenshot of each
// layout there.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { cartwheel, close, open, press, textOf, waitFor, work } from "./browser.mjs";
import { clusterCommand, put, restart, startCluster } from "./cluster.mjs";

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

const overview = async () => (await fetch(`${address}.json`)).json();
/** @type {import("node:child_process").ChildProcess} */
let n3;

/** Waits for `words` in a list, which must be visible without scrolling. @param {string} words */
async function waitForFinding(words, selector = "#findings") {
  const text = await waitFor(page, selector, words);
  assert.ok(await page.$eval(selector, (list) => list.getBoundingClientRect().bottom + scrollY <= innerHeight), `"${words}" is below the fold`);
  return text;
}

/** Follows a ring change to its end, and asserts that it never counts as a problem. @param {string} status the final status of n4 */
async function followChange(status) {
  for (;;) {
    const { cluster, findings } = await overview();
    const isOfChange = ({ check, lines }) => ["catching_up", "not_serving"].includes(check) || lines[0].includes("ring change");
    assert.deepEqual(findings.filter((finding) => finding.level !== "note" && isOfChange(finding)), []);
    if (cluster.ring.phase === "settled" && cluster.members.find(({ name }) => name === "n4").status === status) return;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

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
  assert.equal(await textOf(page, "#badge"), "paused");
  assert.equal(await page.$eval("#pause", (button) => button.ariaPressed), "true");
  await press(page, "Enter", "Tab", "Enter");
  assert.equal(await ground(), "rgb(20, 23, 27)");
  await page.evaluate(() => delete document.documentElement.dataset.theme);
  await page.waitForSelector("body:not(.stale)");
  await press(page, "Tab", "Tab", "Space");
  assert.equal(await focused(), "member-n2");
  assert.deepEqual(await page.$$eval("#ring g:not(.dim)", (all) => all.map((node) => node.textContent)), ["n2"]);
  // The links of the three members come before the form.
  await press(page, "Space", "Tab", "Tab", "Tab", "Tab", "Tab");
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

test("a page in the background claims nothing", async () => {
  const other = await page.browser().newPage();
  await waitFor(page, "title", "not updating");
  await other.close();
  await page.bringToFront();
  await page.waitForSelector("body:not(.stale)");
});

test("the used share of a disk is that of df", async () => {
  const df = Number(/(\d+)%/.exec(execFileSync("df", ["-P", work], { encoding: "utf8" }))[1]);
  const shown = Number.parseInt(await textOf(page, "#disks td"));
  // Other programs write to the disk too.
  assert.ok(Math.abs(shown - df) <= 1, `the page says ${shown}%, and df ${df}%`);
});

test("a missing backup and a needed restart read as in cluster status", async () => {
  const file = `${work}/cartwheel-dev/n1/node.toml`;
  const settings = readFileSync(file, "utf8");
  writeFileSync(file, settings.replace(/^header_bytes_max = .*/m, "header_bytes_max = 100000"));
  clusterCommand("reload");
  for (const line of ["n1 needs a restart for header_bytes_max", "last backup: none"]) {
    assert.ok(clusterCommand("status").includes(line));
    await waitForFinding(line);
  }
  writeFileSync(file, settings);
  clusterCommand("reload");
});

test("a node can wait to join, join and leave without being a problem", async () => {
  for (let cart = 0; cart < 100; cart++) await put(`cart-${cart}`, "milk");
  cartwheel("dev", "add");
  const n4 = restart("n4");
  await waitForFinding("n4 is waiting to join: cartwheel cluster join n4");
  for (const [change, status] of [["join", "member"], ["leave", "left"]]) {
    clusterCommand(change, "n4");
    assert.match(clusterCommand("commit"), /committed/);
    await followChange(status);
  }
  n4.kill();
});

test("viewers share one survey of a hung member", async () => {
  process.kill(pids.n3, "SIGSTOP");
  const seen = await Promise.all(Array.from({ length: 20 }, overview)).finally(() => process.kill(pids.n3, "SIGCONT"));
  assert.match(seen[0].nodes.n3.error, /no answer/);
  // The first survey may be the page's own, and end before all requests have arrived.
  assert.ok(new Set(seen.map((one) => JSON.stringify(one))).size <= 2);
  await waitFor(page, "#members", "alive");
});

test("a node that hangs and is killed has hints, slow requests and no answer", async () => {
  process.kill(pids.n3, "SIGSTOP");
  await put(MARKUP, "eggs", "?w=all&timeout=1000").finally(() => process.kill(pids.n3, "SIGKILL"));
  assert.match(await waitFor(page, "#slow", MARKUP), /write to n3: [\d,]+ ms, no answer/);
  assert.match(await waitForFinding("hints waiting for it"), /n3 does not answer at 127\.0\.0\.1:\d+.*Next: Run cartwheel serve --config n3\/node.toml/);
  assert.equal(await page.$eval("#findings a", (link) => link.href), (await overview()).pages.n3);
  await waitForFinding("n3", "#hints");
  await waitFor(page, "#members", "down");
  assert.equal(await textOf(page, "#ring .silent"), "n3");
  await press(page, "Enter");
  await waitFor(page, "#verdict", "No answer: n3.");
  assert.equal(await page.$$eval("img", (all) => all.length), 0);
  await checkLayouts("killed");
});

test("the node returns, and gets its hints", async () => {
  n3 = restart("n3");
  await allAnswer();
  await waitFor(page, "#hints", "None.");
  await press(page, "Enter");
  await waitFor(page, "#verdict", "All homes agree.");
  await checkLayouts("returned");
});

test("a key with 256 siblings fits the window", async () => {
  for (let sibling = 0; sibling < 256; sibling++) assert.equal(await put("hot", `item ${sibling}`, "?w=all"), 204);
  await page.$eval("#key", (input) => (input.value = "hot"));
  await press(page, "Enter");
  await waitFor(page, "#replicas", "v1–v256");
  for (const table of ["#replicas", "#versions"]) assert.equal(await page.$eval(table, (box) => box.scrollWidth - box.clientWidth), 0);
  await checkLayouts("siblings");
});

test("refused writes are counted, although all members answer", async () => {
  for (let attempt = 0; attempt < 200; attempt++) assert.equal(await put("hot", "one more"), 409);
  await waitForFinding("requests refused with too_many_siblings in the last minute: 200 on n1");
  assert.ok(Number(await textOf(page, "#requests td")) >= 200);
  assert.equal(await page.$("#badge.green"), null);
  await checkLayouts("refused");
});

test("a ring change says which member it waits for", async () => {
  n3.kill("SIGKILL");
  await waitFor(page, "#members", "down");
  cartwheel("dev", "add");
  const n5 = restart("n5");
  await waitFor(page, "#findings", "n5 is waiting to join");
  clusterCommand("join", "n5");
  assert.match(clusterCommand("commit", "--force"), /committed/);
  const reason = "n3 does not answer: start it";
  assert.ok(clusterCommand("transfers").includes(reason));
  await waitForFinding(`the ring change is stuck: ${reason}`);
  await checkLayouts("stuck");
  n5.kill("SIGKILL");
});

test("a node without a quorum says what to do", async () => {
  process.kill(pids.n2, "SIGKILL");
  assert.match(await waitForFinding("no_quorum on n1"), /Next: Start the members that do not answer/);
  await checkLayouts("no-quorum");
});

test("a login that has ended is explained in words", async () => {
  const { page: second } = await open(address);
  await second.setRequestInterception(true);
  second.on("request", (request) => request.respond({ status: 401, contentType: "text/html", body: "<html><h1>Unauthorized</h1></html>" }));
  assert.doesNotMatch(await waitFor(second, "#stale", "log in again"), /</);
  await second.close();
  await page.bringToFront();
  await page.waitForSelector("body:not(.stale)");
});

test("the page says when its own node hangs or is gone, and has only read from that node", async () => {
  process.kill(pids.n1, "SIGSTOP");
  await waitFor(page, "#badge", "out of date").finally(() => process.kill(pids.n1, "SIGKILL"));
  await waitFor(page, "#stale", "not responding");
  await checkLayouts("gone");
  assert.deepEqual([...new Set(requests)].filter((request) => request !== "GET null"), [`GET ${new URL(address).origin}`]);
  assert.deepEqual(errors, []);
});
