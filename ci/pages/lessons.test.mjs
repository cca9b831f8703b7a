// Plays each lesson, and does what it asks its reader to try, word for word: with the mouse, and only with the
// controls that are in sight. Set SCREENSHOTS=DIR to save a screenshot of the end of each exercise there.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { checkAgreement, framesToEnd } from "./agreement.mjs";
import { cartwheel, close, explore, isInSight, open, press, settle, textOf, waitFor, work } from "./browser.mjs";

/** @import { Page } from "puppeteer-core" */

after(close);
const lessons = await explore("lesson-hints");

/** @param {string} name @param {string} fragment */
async function openLesson(name, fragment = "", size = { width: 1280, height: 720 }) {
  const opened = await open(`${lessons}lesson-${name}/#time=0${fragment}`, size);
  // The ring then stays paused after a change.
  await opened.page.emulateMediaFeatures([{ name: "prefers-reduced-motion", value: "reduce" }]);
  return opened;
}

/** @param {string} name @param {string} outcome @param {(page: Page) => Promise<void>} play */
function lesson(name, outcome, play) {
  test(`${name}: ${outcome}`, async () => {
    const { page, errors } = await openLesson(name, "", { width: 1366, height: 768 });
    assert.deepEqual(await page.$$("details[open]"), []);
    for (const part of ["#ring-picture", "#close-up > div"]) {
      assert.ok(await page.$eval(part, (element) => element.getBoundingClientRect().bottom <= innerHeight), part);
    }
    await play(page);
    assert.doesNotMatch(await textOf(page, "#badges"), /✗/);
    await page.setViewport({ width: 400, height: 768 });
    await press(page, "Shift");
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 400);
    assert.deepEqual(errors, []);
    await page.close();
  });
}

/**
 * Follows a lesson's exercise, in the usual view and on a projector. The reader has watched the run to its end.
 * @param {string} name @param {Record<string, (page: Page) => Promise<unknown>>} steps What to do for each part of its text.
 */
function exercise(name, steps) {
  for (const view of ["usual", "projector"]) {
    test(`${name}: the exercise works in the ${view} view`, async () => {
      const { page, errors } = await openLesson(name, view === "projector" ? "&projector=on" : "");
      assert.equal((await textOf(page, "#ring-about .exercise")).replaceAll("\n", " ").trim(), `Try it: ${Object.keys(steps).join(" ")}`);
      await playToEnd(page);
      for (const step of Object.values(steps)) await step(page);

      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${view}.png` });
      for (const part of ["#ring-about .exercise", "#narration .now", "#ring-picture"]) assert.ok(await isInSight(page, part), part);
      assert.doesNotMatch(await textOf(page, "#badges"), /✗/);
      assert.deepEqual(errors, []);
      await page.close();
    });
  }
}

/** Steps to the end, checks the words of every step against its picture, and returns all that was shown. @param {Page} page */
async function playToEnd(page) {
  const frames = await page.evaluate(framesToEnd);
  checkAgreement(frames);
  return frames.map((frame) => frame.all).join("\n");
}

/** Steps until the ring or its narration matches, and returns all that they showed. @param {Page} page @param {RegExp} pattern */
async function stepUntil(page, pattern) {
  const shown = [];
  do {
    assert.ok(shown.length < 200, `no step shows ${pattern}; the last is ${shown.at(-1)}`);
    await page.click("#step-forth");
    await page.evaluate(() => new Promise(requestAnimationFrame));
    shown.push(await textOf(page, "#stage"));
  } while (!pattern.test(shown[shown.length - 1]));
  return shown.join("\n");
}

/** @param {Page} page @param {string} selector */
async function click(page, selector) {
  assert.ok(await isInSight(page, selector), `${selector} is out of sight`);
  await page.click(selector);
  await settle(page);
}

/** Clicks the first visible button whose text begins with `name`. @param {Page} page @param {string} name */
async function pressButton(page, name) {
  const ids = await page.$$eval("button", (all, words) => all.filter((each) => each.checkVisibility() && each.textContent.startsWith(words)).map((each) => each.id), name);
  assert.ok(ids.length, `no button is called ${name}`);
  await click(page, `#${ids[0]}`);
}

/** @param {Page} page @param {string} name @param {number} value */
async function setQuorum(page, name, value) {
  const menu = `#quorum-${name.toLowerCase()}`;
  assert.ok(await isInSight(page, menu), `${name} is out of sight`);
  await page.select(menu, String(value));
  await settle(page);
}

/** @param {Page} page @param {string} cart */
async function put(page, cart) {
  await click(page, `[aria-label='Follow carts/${cart}']`);
  await pressButton(page, "Put");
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
  const shown = await playToEnd(page);
  assert.match(shown, /Clockwise from the key: n4, n1, n2\.[^]*is moving[^]*Clockwise from the key: n5, n1, n2\./);
  assert.doesNotMatch(shown, /Unlike the paper/);
});

exercise("partitioning", {
  "set N to 2.": (page) => setQuorum(page, "N", 2),
  "The first two nodes clockwise store the key.": async (page) => assert.match(await stepUntil(page, /n5 joins/), /Clockwise from the key: n4, n1\./),
  "This time the join departs from the textbook, to even out the load, and the text beside the ring says how.": async (page) => {
    await playToEnd(page);
    assert.match(await textOf(page, "#ring-rule"), /is on n1, n5, where clockwise/);
    assert.ok(await isInSight(page, "#ring-rule"));
  },
});

lesson("quorums", "the get meets the write", async (page) => {
  assert.match(await playToEnd(page), /n3 → c1: response \[w1\]/);
});

exercise("quorums", {
  "set R to 1.": (page) => setQuorum(page, "R", 1),
  "Now R + W = N, and n3 answers alone: not found.": async (page) => assert.match(await playToEnd(page), /n1 → c1: response \[w1\][^]*n3 → c1: not found/),
  "Set W to 3 too,": (page) => setQuorum(page, "W", 3),
  "and the put times out.": async (page) => assert.doesNotMatch(await stepUntil(page, /n1 → c1: timeout/), /response/),
  "It is not acknowledged, so a get may miss it, although n1 and n2 keep it.": async (page) => {
    assert.match(await textOf(page, "#scene"), /n1 primary \dw1n2 primary \dw1/);
    assert.match(await playToEnd(page), /n3 → c1: not found/);
  },
});

lesson("versions", "the union of two siblings brings a removed item back", async (page) => {
  assert.match(await stepUntil(page, /takes their union/), /w3 n1:3w4 n1:2 n2:12 siblings/);
  assert.deepEqual(await textsOf(page, ".term"), ["w3eggs", "w4milkeggsbread", "eggsmilkbread"]);
  assert.deepEqual(await textsOf(page, "[data-write=w3] del, .union .returned"), ["milk", "milk"]);
  await stepUntil(page, /teaon n1 n2 n3/);
  assert.deepEqual(await textsOf(page, ".version.stored .item"), ["milk", "eggs", "bread", "tea"]);
});

exercise("versions", {
  "under “What if”, press Remove, so that n1 is not cut off.": (page) => pressButton(page, "Remove"),
  "Now c2 reads c1's write, so there are no siblings, and the milk stays removed.": async (page) => {
    assert.doesNotMatch(await playToEnd(page), /siblings|is back|is cut off(?!”)/);
    assert.deepEqual(await textsOf(page, ".version.stored .item"), ["eggs", "bread", "tea"]);
  },
});

exercise("hints", {
  "set W to 3.": (page) => setQuorum(page, "W", 3),
  "The put still succeeds without n3, because the fallback counts towards W.": async (page) => {
    await stepUntil(page, /n1 → c1: response \[w1\]/);
    assert.match(await textOf(page, "#scene"), /n3 primary 3not running.*hint for n3/);
  },
  "When the run has ended,": playToEnd,
  "click n2 to crash it,": (page) => click(page, "[aria-label='Crash n2']"),
  "and press Put.": (page) => pressButton(page, "Put"),
  "Now the hint is for n2.": (page) => stepUntil(page, /n4 fallback 1w2 n1:2hint for n2/),
});

lesson("hints", "a click at any time crashes the node, and says if no request will notice", async (page) => {
  for (const time of [/n1 → c1: response/, /has delivered a hint/, /The clients stop/]) {
    await stepUntil(page, time);
    await stepUntil(page, /./);
    await click(page, "[aria-label='Crash n1']");
    assert.match(await textOf(page, "#scene"), /n1 primary 1w1not running/);
    assert.match(await textOf(page, "#ring-status"), /Press Put or Get/);
    await pressButton(page, "Undo");
  }
  await pressButton(page, "Rewind");
  await stepUntil(page, /n3 crashes/);
  await click(page, "[aria-label='Crash n3']");
  assert.match(await textOf(page, "#ring-status"), /n3 is not running/);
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

/** @param {Page} page @param {number} hashes @param {string} fork The tree node below which the two paths part. */
async function checkFork(page, hashes, fork) {
  await stepUntil(page, /lists its keys/);
  const paths = await pathsOf(page, "differs");
  assert.equal(paths.filter((path) => path.slice(0, -1) === fork && path !== fork).length, 2, String(paths));
  assert.match(await playToEnd(page), new RegExp(`Repaired[^]*${hashes} hashes sent, 2 differing keys`));
}

exercise("merkle", {
  "press Rewind,": (page) => pressButton(page, "Rewind"),
  "and Step until n3 is cut off.": (page) => stepUntil(page, /n3 is cut off/),
  "Click cart-7 in a tree, and press Put.": (page) => put(page, "cart-7"),
  "Two keys now differ. Where will the descent fork, and how many hashes will it take?": (page) => checkFork(page, 113, ""),
  "Then press Undo,": (page) => pressButton(page, "Undo"),
  "click cart-74, and press Put.": async (page) => {
    await put(page, "cart-74");
    await checkFork(page, 81, "51");
  },
});

lesson("merkle", "without the fault, one hash is enough", async (page) => {
  await pressButton(page, "Remove");
  assert.doesNotMatch(await stepUntil(page, /has the same root hash/), /descends/);
  await setQuorum(page, "N", 1);
  await waitFor(page, "#close-up", "only one replica");
});

lesson("merkle", "a get at n3 misses the write only with R = 1", async (page) => {
  await stepUntil(page, /n1 → c1: response/);
  await page.select("#coordinator", "3");
  await pressButton(page, "Get");
  await stepUntil(page, /n3 → c2: response \[w6\]/);
  await setQuorum(page, "R", 1);
  await stepUntil(page, /n3 → c2: not found/);
});

lesson("gossip", "the views differ until the news has spread", async (page) => {
  await stepUntil(page, /Ring 2 has reached 1 of 5/);
  assert.deepEqual((await beliefsAbout(page, 5)).sort(), ["joining", "joining", "joining", "joining", "up"]);
  assert.match(await stepUntil(page, /marked as down by 4 of 4/), /no node has it marked/);
  assert.match(await stepUntil(page, /n2 hears from n3 again/), /n3 starts/);
  assert.deepEqual(await beliefsAbout(page, 3), Array(5).fill("up"));
});

exercise("gossip", {
  "press Rewind,": (page) => pressButton(page, "Rewind"),
  "and click n2 in the ring to crash it.": (page) => click(page, "[aria-label='Crash n2']"),
  "It misses the join, so its row has a ? for n5 and an old ring.": async (page) => {
    assert.doesNotMatch(await stepUntil(page, /n2 starts/), /n2 learns/);
    assert.equal((await beliefsAbout(page, 5))[1], "?");
    assert.deepEqual(await textsOf(page, ".beliefs .outdated b"), ["1"]);
  },
  "Which node brings it the news when it is back?": async (page) => {
    await stepUntil(page, /n2 learns the status of n5/);
    assert.match(await textOf(page, ".beliefs"), /n2from n\d/);
    await playToEnd(page);
  },
});

for (const [name, subject] of [["hints", "#ring-picture"], ["versions", ".version .item"], ["merkle", ".tree .hash rect"], ["gossip", ".beliefs .belief"]]) {
  test(`${name}: the projector enlarges what the lesson teaches, and keeps it in the window`, async () => {
    const { page } = await openLesson(name, "", { width: 1280, height: 720 });
    await playToEnd(page);
    const height = () => page.$eval(subject, (element) => element.getBoundingClientRect().height);
    const usual = await height();
    await pressButton(page, "Projector");
    assert.ok((await height()) >= 1.2 * usual, `${usual} px, and then ${await height()} px`);
    assert.ok(await page.$eval("#close-up > div", (closeUp) => closeUp.getBoundingClientRect().bottom <= innerHeight));
    await page.close();
  });
}

test("the projector stays on in the next lesson", async () => {
  const { page, errors } = await openLesson("partitioning");
  await pressButton(page, "Projector");
  await Promise.all([page.waitForNavigation(), page.click("#next-lesson")]);
  await page.waitForSelector("body[data-ready][data-projector]");
  await press(page, "b");
  assert.equal(await page.$("body[data-projector]"), null);
  assert.deepEqual(errors, []);
  await page.close();
});

test("on a phone, the narration is in sight of the step button", async () => {
  const { page } = await openLesson("merkle", "", { width: 390, height: 700 });
  await stepUntil(page, /n3 is cut off/);
  for (const part of ["#step-forth", "#narration .now"]) assert.ok(await isInSight(page, part), part);
  await page.close();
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
  await waitFor(page, "#ring-run", "without “n3 crashes”");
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
