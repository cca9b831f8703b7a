// Does what each lesson asks its reader to try, and checks the outcome that it promises.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { close, explore, open, press, textOf, waitFor } from "./browser.mjs";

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
    assert.deepEqual(errors, []);
    await page.close();
  });
}

/** Steps until the ring or its narration matches, and returns all that they showed. @param {Page} page @param {RegExp} pattern */
async function stepUntil(page, pattern) {
  const shown = [];
  do {
    assert.ok(shown.length < 100, `no step shows ${pattern}; the last is ${shown.at(-1)}`);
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

lesson("partitioning", "with N = 2, the first two nodes clockwise store the key", async (page) => {
  assert.match(await stepUntil(page, /is on n3, n2, n5, where clockwise/), /Clockwise from the key: n1, n2, n3\.[^]*is moving/);
  await setQuorum(page, "N", 2);
  await stepUntil(page, /n5 joins/);
  assert.match(await textOf(page, "#scene"), /n1 primary 1w1n2 primary 2w1n3 fallback 1n4 fallback 2n5/);
  await press(page, "u");
  assert.equal(await textOf(page, "#quorum-n :checked"), "3");
});

lesson("versions", "siblings come with the partition", async (page) => {
  assert.match(await stepUntil(page, /w4 n1:2 n2:1 n3:1/), /w2 n1:2w3 n1:1 n2:12 siblings/);
});

lesson("versions", "there are no siblings without the partition", async (page) => {
  await press(page, "x");
  await waitFor(page, "#ring-status", "without");
  assert.doesNotMatch(await stepUntil(page, /w4 n1:2 n2:1 n3:1/), /siblings/);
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

lesson("merkle", "a get at n3 misses the write only with R = 1", async (page) => {
  await stepUntil(page, /n1 → c1: response/);
  await send(page, "get", 3);
  await stepUntil(page, /n3 → c2: response \[w1\]/);
  await setQuorum(page, "R", 1);
  await stepUntil(page, /n3 → c2: not found/);
});

lesson("gossip", "a node that misses the join learns of it later", async (page) => {
  await page.click("[aria-label='Crash n2']");
  await waitFor(page, "#ring-status", "n2 crashes");
  assert.doesNotMatch(await stepUntil(page, /n2 starts/), /n2 learns/);
  await stepUntil(page, /n2 learns the status of n5/);
});
