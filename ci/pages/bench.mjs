// Measures how quickly the explorer shows the outcome of a changed run, and how long a page with 200,000
// events takes to draw.

import { writeFileSync } from "node:fs";
import { cartwheel, close, explore, open, press, textOf, waitFor, work } from "./browser.mjs";

/** @param {number[]} values */
const median = (values) => values.sort((one, other) => one - other)[values.length >> 1];

/** @param {() => unknown} action */
async function milliseconds(action) {
  const began = performance.now();
  await action();
  return performance.now() - began;
}

const { page } = await open(await explore("shopping-cart", "--seed", "42"));
const [plain, outcomes, diagrams] = /** @type {number[][]} */ ([[], [], []]);
for (let round = 0; round < 5; round += 1) {
  plain.push(await milliseconds(() => cartwheel("sim", "run", "shopping-cart", "--seed", "42")));
  await page.select("#fault", String(round));
  outcomes.push(await milliseconds(() => press(page, "x").then(() => waitFor(page, "#results", "digest"))));
  diagrams.push(outcomes[round] + (await milliseconds(() => page.waitForSelector("#diagram-b:not([hidden])"))));
  console.log(`without fault ${round + 1}: ${await textOf(page, "#status")}`);
  await press(page, "u");
  await page.waitForSelector("body:not([data-compared])");
}
for (const [name, times] of Object.entries({ outcome: outcomes, diagram: diagrams })) {
  console.log(`${name} of a changed run: ${median(times).toFixed(0)} ms, ${(median(times) / median(plain)).toFixed(1)} times \`sim run\``);
}

writeFileSync(`${work}/long.toml`, cartwheel("sim", "list", "--show", "shopping-cart").replace('duration = "30s"', 'duration = "42s"'));
cartwheel("sim", "run", "long.toml", "--report", "long.html");
const long = (await open(`file://${work}/long.html`)).page;
const redraws = await long.evaluate(async () => {
  const times = [];
  for (const key of "++++++++++----------0+-0") {
    await new Promise(requestAnimationFrame);
    let began = 0;
    requestAnimationFrame(() => (began = performance.now()));
    document.body.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
    await new Promise(requestAnimationFrame);
    // Copying each canvas forces the browser to finish rendering it.
    document.querySelectorAll("canvas").forEach((canvas) => new OffscreenCanvas(1, 1).getContext("2d")?.drawImage(canvas, 0, 0));
    times.push(performance.now() - began);
  }
  return times;
});
console.log(`redraws, in ms: ${redraws.map(Math.round).join(" ")}`);
const size = await long.$eval("#why p", (paragraph) => paragraph.textContent);
console.log(`redraw: median ${median(redraws).toFixed(0)} ms, at most ${Math.max(...redraws).toFixed(0)} ms; ${size}`);
await close();
