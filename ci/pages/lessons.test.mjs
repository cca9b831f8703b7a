// Does what each lesson asks its reader to try, and checks the outcome that it promises.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { cartwheel, close, explore, open, press, textOf, waitFor, work } from "./browser.mjs";

/** @import { Page } from "puppeteer-core" */

after(close);

/** @param {string} name @param {string} outcome @param {(page: Page) => Promise<void>} play */
function lesson(name, outcome, play) {
  test(`${name}: ${outcome}`, async () => {
    const { page, errors } = await open(`${await explore(`lesson-${name}`)}#time=0`, { width: 1366, height: 768 });
    // The ring then stays paused after a change.
    await page.emulateMediaFeatures([{ name: "prefers-reduced-motion", value: "reduce" }]);
    assert.match(await textOf(page, "#ring-about .exercise"), /^Try it: /);
    assert.deepEqual(await page.$$("details[open]"), []);
    assert.ok(await page.$eval("#ring-picture", (ring) => ring.getBoundingClientRect().bottom <= innerHeight));
    await play(page);
    assert.doesNotMatch(await textOf(page, "#badges"), /✗/);
    assert.ok(await page.$eval("#close-up > div", (closeUp) => closeUp.getBoundingClientRect().bottom <= innerHeight));
    await page.setViewport({ width: 400, height: 768 });
    await press(page, "Shift");
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 400);
    assert.deepEqual(errors, []);
    await page.close();
  });
}

/** Steps until the ring or its narration matches, and returns all that they showed. @param {Page} page @param {RegExp} pattern */
async function stepUntil(page, pattern) {
  const shown = [];
  do {
    assert.ok(shown.length < 200, `no step shows ${pattern}; the last is ${shown.at(-1)}`);
    await press(page, "ArrowRight");
    shown.push(await textOf(page, "#stage"));
  } while (!pattern.test(shown[shown.length - 1]));
  return shown.join("\n");
}

/** @param {Page} page @param {string} name @param {number} value */
async function setQuorum(page, name, value) {
  await page.select(`#quorum-${name.toLowerCase()}`, String(value));
  await waitFor(page, "#ring-status", `${name} = ${value}`);
}

/** @param {Page} page @param {"get" | "put"} kind @param {number} node */
async function send(page, kind, node) {
  await page.select("#coordinator", String(node));
  await page.click(`#send-${kind}`);
  await waitFor(page, "#ring-status", `sends a ${kind} to n${node}`);
}

/** @param {Page} page @param {string} selector */
const textsOf = (page, selector) => page.$$eval(selector, (all) => all.map((each) => each.textContent));

/** Returns the paths of the first tree's nodes that have a class. @param {Page} page @param {string} style */
const pathsOf = (page, style) => page.$$eval(`.tree:first-child .hash.${style}`, (all) => all.map((node) => node.getAttribute("data-path")));

/** @param {Page} page */
const rootsOf = (page) => textsOf(page, "[data-path=''] text");

/** Returns what each node believes about one node. @param {Page} page @param {number} node */
const beliefsAbout = (page, node) => textsOf(page, `td.belief:nth-of-type(${node})`);

lesson("partitioning", "the first nodes clockwise store the key, also after the join", async (page) => {
  const shown = await stepUntil(page, /Clockwise from the key: n5, n1, n2\./);
  assert.match(shown, /Clockwise from the key: n4, n1, n2\.[^]*is moving/);
  assert.doesNotMatch(shown, /Unlike the paper/);

  await setQuorum(page, "N", 2);
  assert.match(await stepUntil(page, /n5 joins/), /Clockwise from the key: n4, n1\./);
  await stepUntil(page, /is on n1, n5, where clockwise/);
  await press(page, "u");
  assert.equal(await textOf(page, "#quorum-n :checked"), "3");
});

lesson("quorums", "a get misses the write only if R + W is at most N", async (page) => {
  await stepUntil(page, /n3 → c1: response \[w1\]/);
  await setQuorum(page, "R", 1);
  await stepUntil(page, /n3 → c1: not found/);
  await setQuorum(page, "W", 3);
  assert.doesNotMatch(await stepUntil(page, /The clients stop/), /n1 → c1: response \[w1\]/);
});

test("on a projector, the ring has the window's height, also in the next lesson", async () => {
  const { page, errors } = await open(`${await explore("lesson-partitioning")}#time=0`, { width: 1280, height: 720 });
  await page.click("#projector");
  await Promise.all([page.waitForNavigation(), page.click("#next-lesson")]);
  await page.waitForSelector("body[data-ready]");

  const { height, bottom } = await page.$eval("#ring-picture", (ring) => ring.getBoundingClientRect().toJSON());
  assert.ok(height > 640 && bottom <= 720, `${height}, ${bottom}`);
  await press(page, "b");
  assert.equal(await page.$("body[data-projector]"), null);
  assert.deepEqual(errors, []);
  await page.close();
});

lesson("versions", "the union of two siblings brings a removed item back", async (page) => {
  assert.match(await stepUntil(page, /takes their union/), /w3 n1:3w4 n1:2 n2:12 siblings/);
  assert.deepEqual(await textsOf(page, ".term"), ["w3eggs", "w4milkeggsbread", "eggsmilkbread"]);
  assert.deepEqual(await textsOf(page, "[data-write=w3] del, .union .returned"), ["milk", "milk"]);
  await stepUntil(page, /teaon n1 n2 n3/);
  assert.deepEqual(await textsOf(page, ".version.stored .item"), ["milk", "eggs", "bread", "tea"]);
});

lesson("versions", "without the partition, the item stays removed", async (page) => {
  await press(page, "x");
  await waitFor(page, "#ring-status", "without");
  assert.doesNotMatch(await stepUntil(page, /teaon n1 n2 n3/), /siblings|is back/);
  assert.deepEqual(await textsOf(page, ".version.stored .item"), ["eggs", "bread", "tea"]);
});

lesson("hints", "with W = 3, the fallback completes the quorum", async (page) => {
  await setQuorum(page, "W", 3);
  await stepUntil(page, /n1 → c1: response \[w1\]/);
  assert.match(await textOf(page, "#scene"), /n3 primary 3down.*hint for n3/);
});

lesson("hints", "a put after the end extends the run", async (page) => {
  await setQuorum(page, "N", 1);
  await page.focus("#position");
  await press(page, "End");
  await send(page, "put", 2);
  await stepUntil(page, /n1 primary 1w2 n1:2/);
});

lesson("merkle", "the exchange descends to the missing key, and repairs it", async (page) => {
  await stepUntil(page, /sends only its root hash/);
  const [sent] = /\w{4}(?=\.$)/.exec(await textOf(page, ".caption"));
  assert.equal((await rootsOf(page))[0], `≠${sent}`, "the tree is not the one whose hash the node sends");

  assert.match(await stepUntil(page, /keys to repair: cart-4/), /level 1[^]*level 4[^]*65 hashes sent, 1 differing key/);
  assert.deepEqual(await pathsOf(page, "differs"), ["", "5", "51", "51a", "51ac"]);
  assert.deepEqual(await pathsOf(page, "same"), ["3", "51e", "59", "8"]);
  assert.deepEqual(await textsOf(page, ".tree-key.differs"), ["cart-4w6", "cart-4missing"]);

  assert.match(await stepUntil(page, /has the same root hash/), /Repaired: cart-4/);
  assert.deepEqual(await rootsOf(page), [`=${sent}`, `=${sent}`]);
});

for (const [cart, hashes] of [["cart-7", 113], ["cart-74", 81]]) {
  lesson("merkle", `a put of ${cart} forks the descent`, async (page) => {
    await stepUntil(page, /n1 → c1: response/);
    await page.click(`[aria-label='Follow carts/${cart}']`);
    await send(page, "put", 1);
    await stepUntil(page, new RegExp(`${hashes} hashes sent, 2 differing keys`));
    await stepUntil(page, /Repaired/);
    assert.equal((await pathsOf(page, "repaired")).filter((path) => path.length === 4).length, 2);
  });
}

lesson("merkle", "without the fault, one hash is enough", async (page) => {
  await press(page, "x");
  await waitFor(page, "#ring-status", "without");
  assert.doesNotMatch(await stepUntil(page, /has the same root hash/), /descends/);
  await setQuorum(page, "N", 1);
  await waitFor(page, "#close-up", "only one replica");
});

lesson("merkle", "a get at n3 misses the write only with R = 1", async (page) => {
  await stepUntil(page, /n1 → c1: response/);
  await send(page, "get", 3);
  await stepUntil(page, /n3 → c2: response \[w6\]/);
  await setQuorum(page, "R", 1);
  await stepUntil(page, /n3 → c2: not found/);
});

lesson("gossip", "a node that misses the join learns of it later", async (page) => {
  await page.click("[aria-label='Crash n2']");
  await waitFor(page, "#ring-status", "n2 crashes");
  assert.doesNotMatch(await stepUntil(page, /n2 starts/), /n2 learns/);
  assert.equal((await beliefsAbout(page, 5))[1], "?");
  assert.match(await textOf(page, "#scene"), /n2 ring 11234n3/);
  await stepUntil(page, /n2 learns the status of n5/);
  assert.equal((await beliefsAbout(page, 5))[1], "up");
  assert.match(await textOf(page, ".beliefs"), /n2from n\d/);
});

lesson("gossip", "the views differ until the news has spread", async (page) => {
  await stepUntil(page, /Ring 2 has reached 1 of 5/);
  assert.deepEqual((await beliefsAbout(page, 5)).sort(), ["joining", "joining", "joining", "joining", "up"]);
  assert.match(await stepUntil(page, /n3 is down, and suspected by 4 of 4/), /no node has noticed/);
  await stepUntil(page, /All running nodes know the same/);
  assert.deepEqual(await beliefsAbout(page, 3), Array(5).fill("up"));
});

test("each lesson leads to the next, whose run can be changed", async () => {
  const address = await explore("lesson-partitioning");
  const { page, errors } = await open(address);
  for (const name of ["quorums", "versions", "hints", "merkle", "gossip"]) {
    await Promise.all([page.waitForNavigation(), page.click("#next-lesson")]);
    await page.waitForSelector("body[data-ready]");
    assert.equal(await textOf(page, "#title"), `lesson-${name}`);
  }
  assert.equal(await page.$("#next-lesson"), null);

  await page.select("#fault", "1");
  await press(page, "x");
  await waitFor(page, "#ring-status", "without “n3 crashes”");
  assert.equal((await fetch(`${address}shopping-cart/`)).status, 404);
  assert.deepEqual(errors, []);
  await page.close();
});

test("a report's close-up is part of its link, and its text stays text", async () => {
  const text = cartwheel("sim", "list", "--show", "lesson-hints").replace("Sloppy", "<i>Sloppy</i>");
  writeFileSync(`${work}/own.toml`, text);
  cartwheel("sim", "run", "own.toml", "--report", "own.html");
  const { page, errors } = await open(`file://${work}/own.html#time=1.5`);
  await page.click("#close-ups [value=carts]");
  await page.waitForFunction(() => location.hash.includes("show=carts"));
  await page.reload();
  await waitFor(page, "#close-up", "c1 adds milk");

  assert.match(await textOf(page, "#ring-about"), /^<i>Sloppy/);
  assert.equal(await page.$("#next-lesson"), null);
  assert.deepEqual(errors, []);
  await page.close();
});
