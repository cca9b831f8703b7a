// Records the lesson on hinted handoff as an animated SVG for the README. Each shape is stored once, with the
// frames in which it is visible.

import { writeFileSync } from "node:fs";
import { close, explore, open, press } from "./browser.mjs";

const FRAMES_PER_SECOND = 8;
const SPEED = 1.25;
const PAUSE_FRAMES = 12;

const { page } = await open(await explore("lesson-hints"));
await press(page, "p");
const seconds = await page.$eval("#position", (slider) => Number(slider.getAttribute("max")));
/** @type {string[][]} */
const frames = [];
for (let played = 0; played < seconds + (PAUSE_FRAMES * SPEED) / FRAMES_PER_SECOND; played += SPEED / FRAMES_PER_SECOND) {
  await page.$eval("#position", (slider, value) => Object.assign(slider, { value }).dispatchEvent(new Event("input")), String(played));
  await press(page, "Shift");
  frames.push(await page.$$eval("#scene > *", (shapes) => shapes.filter((shape) => shape.tagName !== "text" || shape.textContent).map((shape) => shape.outerHTML)));
}
const style = await page.evaluate(() => [...document.styleSheets[0].cssRules].map((rule) => rule.cssText).filter((rule) => /^(:root \{|\.scene)/.test(rule)));
await close();

/** @param {string} shape */
function animated(shape) {
  const isVisible = frames.map((frame) => frame.includes(shape));
  const changes = [...isVisible.keys()].filter((index) => isVisible[index] !== isVisible[index - 1]);
  if (changes.length === 1) return shape;
  const values = changes.map((index) => (isVisible[index] ? "inline" : "none"));
  const times = changes.map((index) => +(index / frames.length).toFixed(4));
  const timing = `calcMode="discrete" dur="${frames.length / FRAMES_PER_SECOND}s" repeatCount="indefinite"`;
  return `<g display="${values[0]}"><animate attributeName="display" values="${values.join(";")}" keyTimes="${times.join(";")}" ${timing}/>${shape}</g>`;
}

/** Lines lie behind the nodes, and labels in front of them. @param {string} shape */
const layerOf = (shape) => ["<path", "<line", "<rect", "<text", "<g"].findIndex((tag) => shape.startsWith(tag));
const shapes = [...new Set(frames.flat())].sort((one, other) => layerOf(one) - layerOf(other));
writeFileSync("docs/figures/hinted-handoff.svg", `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 560 560" width="400" height="400" class="scene">
<style>${style.join("\n")}</style>
<rect width="560" height="560" rx="12" style="fill: var(--ground)"/>
${shapes.map(animated).join("\n")}
</svg>
`);
