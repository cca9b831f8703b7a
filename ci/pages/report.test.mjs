// Tests the report page and the explorer in a browser. Set SCREENSHOTS=DIR to save a screenshot of each
// layout there.

import assert from "node:assert/strict";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { after, test } from "node:test";
import { cartwheel, close, explore, isInSight, open, press, textOf, waitFor, work } from "./browser.mjs";

const BUG = ["amnesia-reuses-actor", "--flaw", "amnesia-reuses-actor"];
after(close);

async function checkLayouts(page, name) {
  for (const theme of ["light", "dark"]) {
    for (const width of [390, 900, 1280]) {
      await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
      await page.setViewport({ width, height: 900 });
      await press(page, "Shift");
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, "the page is wider than its window");
      assert.deepEqual(await page.$$eval("#results :is(td, th)", (cells) => cells.filter((cell) => cell.scrollWidth > cell.clientWidth || cell.getBoundingClientRect().right > innerWidth - 10).map((cell) => cell.textContent)), []);
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${theme}-${width}.png`, fullPage: true });
    }
  }
}

test("a passing run is small, opens on its faults, and shows arrows on request", async () => {
  cartwheel("sim", "run", "shopping-cart", "--seed", "42", "--report", "green.html");
  assert.ok(statSync(`${work}/green.html`).size <= 2_000_000);
  const { page, errors } = await open(`file://${work}/green.html`);
  assert.match(await textOf(page, "#why"), /What happened.*3\.000 s n2 crashes/);
  await checkLayouts(page, "green-ring");
  await press(page, "v", "Escape");
  assert.match(await textOf(page, "#caption"), /ribbon/);
  await checkLayouts(page, "green");
  await press(page, "/");
  await page.keyboard.type("w2000");
  await press(page, "Enter", "Escape", "o");
  assert.match(await textOf(page, "#details"), /put.*w2000/);
  assert.match(await textOf(page, "#caption"), /A square is.*Hidden: \d+ clients/);
  assert.match(await textOf(page, "#ring-says"), /Primary replicas: n\d n\d n\d\. Fallbacks: n\d n\d\./);
  await press(page, "Enter");
  const details = await textOf(page, "#details");
  assert.match(details, /s at n\d/);
  await page.waitForFunction((event) => location.hash.includes(`event=${event}`), {}, /event (\d+)/.exec(details)[1]);
  assert.equal(await textOf((await open(page.url())).page, "#details"), details);
  assert.deepEqual(errors, []);
});

test("the manual's link opens the key and the time that it names", async () => {
  const [, fragment] = /`run\.html#(.*?)`/.exec(readFileSync("docs/lab/causes.md", "utf8"));
  const asked = new URLSearchParams(fragment);
  const { page } = await open(`file://${work}/green.html#${fragment}`);
  const details = await textOf(page, "#details");
  assert.ok(details.includes(asked.get("key")), details);
  assert.ok(Math.abs(parseFloat(details) - asked.get("at")) < asked.get("width") / 2, details);
  await page.close();
});

test("on a phone, an event's details are in sight of the step button", async () => {
  const { page } = await open(await explore(...BUG), { width: 390, height: 700 });
  await page.$eval("#forth", (step) => step.scrollIntoView());
  await page.click("#forth");
  await press(page, "Shift");
  for (const part of ["#forth", "#details h2", "#details dd"]) assert.ok(await isInSight(page, part), part);
  await page.close();
});

test("a failure opens at its cause, whose events are those of the trace", async () => {
  const printed = cartwheel("sim", "run", ...BUG, "--report", "red.html", "--trace", "red.jsonl");
  const { page, errors } = await open(`file://${work}/red.html`);
  const sentences = await page.$$eval("ol.chain span:last-child", (all) => all.map((span) => span.textContent));
  assert.deepEqual(sentences, [...printed.replaceAll(/\n {5}/g, " ").matchAll(/^ {2}\d\. (.*)/gm)].map((match) => match[1].replaceAll("`", "")));
  await press(page, "j");
  const seq = Number(/event (\d+)/.exec(await textOf(page, "#details"))[1]);
  const event = JSON.parse(readFileSync(`${work}/red.jsonl`, "utf8").split("\n")[seq - 1]);
  assert.deepEqual([event.kind, event.update, event.writes], ["store", "merge", [3]]);
  await checkLayouts(page, "red");
  assert.deepEqual(errors, []);
});

test("the text of a scenario stays text", async () => {
  const markup = "</script><img src=x onerror='document.title=1'>{{SCRIPT}}";
  const scenario = cartwheel("sim", "list", "--show", BUG[0]).replace(/^name = .*/m, `name = "${markup}"`);
  writeFileSync(`${work}/markup.toml`, scenario);
  const { page, errors } = await open(await explore("markup.toml"));
  assert.deepEqual([await textOf(page, "#title"), await page.$$("img"), errors], [markup, [], []]);
});

test("by keyboard, the fault is removed, nothing is lost, and the saved run replays", async () => {
  const { page, errors } = await open(await explore(...BUG));
  await waitFor(page, "#why", "without that fault, none");
  await press(page, "j", "j", "j", "j");
  assert.match(await textOf(page, "#details"), /n1 loses 1 record/);
  await press(page, "x");
  assert.match(await waitFor(page, "#status", "first differ"), /at 4\.00/);
  assert.match(await textOf(page, "#badges"), /A ✗ 1 of 4 .* lost.*B ✓ 4 acknowledged writes, none lost/);
  await press(page, "d", "s");
  const replay = /cartwheel (sim run .*)/.exec(await waitFor(page, "#status", "saved"))[1];
  const report = JSON.parse(cartwheel(...replay.split(" "), "--json"));
  assert.match(await textOf(page, "#results"), new RegExp(`digest ≠\\w{8}${report.trace_digest.slice(0, 8)}`));
  assert.ok(readFileSync(`${work}/${replay.split(" ")[2]}`, "utf8").includes(report.trace_digest));
  assert.deepEqual([report.lost_writes, report.expectations_hold], [0, true]);
  await checkLayouts(page, "what-if");
  await press(page, "u", "m");
  assert.match(await waitFor(page, "#results", "instead of"), /instead of 4\.000 s/);
  await press(page, "n", "Tab", "Enter");
  assert.match(await waitFor(page, "#results", "crashes"), /n\d crashes at \d\.\d+ s for 1s/);
  assert.deepEqual(errors, []);
});

test("a changed run survives a reload, and a repeated change is reported", async () => {
  const { page, errors } = await open(await explore(...BUG));
  await press(page, "x");
  await waitFor(page, "#status", "first differ");
  const results = await textOf(page, "#results");
  await page.reload();
  await waitFor(page, "#status", "first differ");
  assert.equal(await textOf(page, "#results"), results);
  await press(page, "x");
  assert.match(await textOf(page, "#status"), /already has this change/);
  await press(page, "u");
  await page.waitForSelector("body:not([data-compared])");
  assert.deepEqual(errors, []);
});

test("by keyboard, the ring steps, plays, crashes a node and cuts a link", async () => {
  const { page, errors } = await open(`${await explore("lesson-hints")}#time=1`);
  for (let step = 0; !/hint for n3/.test(await textOf(page, "#scene")); step += 1) {
    assert.ok(step < 30, "no fallback stores a hint");
    await press(page, "ArrowRight");
  }
  assert.match(await textOf(page, "#scene"), /n3 primary \dnot running/);
  await page.$eval("[aria-label='Crash n2']", (target) => target.focus());
  await press(page, "Enter");
  await waitFor(page, "#ring-run", "n2 crashes at 1.");
  await page.$eval("[aria-label='Cut the link between n1 and n4']", (target) => target.focus());
  await press(page, " ");
  await waitFor(page, "#ring-run", "n1-n4 is cut");
  await press(page, "ArrowRight");
  assert.equal((await page.$$("#scene .link.cut")).length, 1);
  assert.match(await textOf(page, "#scene"), /n2 primary \d(w1)?not running/);
  await page.select("#speed", "16");
  await press(page, "p");
  await page.waitForFunction(() => /Play/.test(document.querySelector("#play").textContent));
  assert.match(await textOf(page, "#scene"), /n3 primary \dw1/);
  assert.deepEqual(errors, []);
});

test("the ring names the changed run, and shows its placement and its paused node", async () => {
  const changes = [{ kind: "remove", fault: 0 }, { kind: "pause", node: 1, at_us: 3_000_000, lasts_ms: 100 }];
  const { page, errors } = await open(`${await explore("lesson-partitioning")}#view=ring&time=3.05&changes=${encodeURIComponent(JSON.stringify(changes))}`);
  assert.match(await waitFor(page, "#ring-run:not([hidden])", "B · "), /without “n5 joins”/);
  await waitFor(page, "#scene", "paused");
  await page.focus("#position");
  await press(page, "End");
  assert.match(await textOf(page, "#ring-says"), /^In B, .* replicas: n[1-4] n[1-4] n[1-4]\./);
  assert.doesNotMatch(await textOf(page, "#scene"), /paused/);
  assert.deepEqual(errors, []);
});

test("the badge names a failure that lost no write", async () => {
  cartwheel("sim", "run", "reap-on-quorum", "--flaw", "reap-on-quorum", "--why-seeds", "0", "--report", "returned.html");
  assert.match(await textOf((await open(`file://${work}/returned.html`)).page, "#badges"), /^✗ a value .* came back/);
});

test("the explorer answers only its own page, and rejects invalid changes", async () => {
  const address = await explore(...BUG);
  const status = (url, headers) => new Promise((done) => get(url, { headers }, (response) => done(response.resume().statusCode)));
  const answers = [status(new URL("/", address)), status(address, { host: "example.org" }), status(address, { origin: "http://example.org" })];
  assert.deepEqual(await Promise.all([...answers, status(address)]), [403, 403, 403, 200]);
  const crash = { kind: "crash", node: 1, at_us: 0, lasts_ms: 1 };
  for (const change of [{ kind: "remove", fault: 9 }, { ...crash, node: 0 }, { ...crash, at_us: 1e15 }]) {
    assert.equal((await fetch(`${address}outcome`, { method: "POST", body: JSON.stringify({ changes: [change] }) })).status, 400);
  }
});
