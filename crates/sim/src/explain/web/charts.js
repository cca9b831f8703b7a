// Draws the charts of the original run below the diagram. They share its axis, unless that is narrow or
// leaves out time.

import { axisOf, LEFT } from "./axis.js";
import { byId, element } from "./dom.js";
import { box, hatching, penOf, write } from "./pen.js";
import { inView, state, wholeRun } from "./state.js";
import { counted, duration } from "./words.js";

/** @import { Run } from "./run.js" */

const CHART = 46, BAR = 6;
/** A view of less time has too few requests for a chart. */
const NARROW = 50_000;
const TITLES = ["Requests", "Latency", "Siblings", "Hints"];

export function createCharts() {
  byId("charts").append(...TITLES.flatMap((title) => [
    element("h2", {}, title, element("span", { id: `${title}-says` })),
    element("canvas", { id: title, role: "img", "aria-label": `${title} over time` }),
  ]));
}

/** @param {string} title @param {string} caption @param {string} top @param {number[]} shares @param {number[]} [hatched] */
function chart(title, caption, top, shares, hatched = []) {
  const { pen, width } = penOf(byId(title), CHART), bar = (width - LEFT - 8) / shares.length;
  byId(`${title}-says`).textContent = ` · ${caption}`;
  write(pen, top, LEFT - 6, 7, { name: "faint", align: "right" });
  [2, CHART - 1].forEach((y) => box(pen, "line", 1, LEFT, y, width - LEFT - 8, 1));
  shares.forEach((share, index) => share && box(pen, "lane", 1, LEFT + index * bar, CHART - 1, bar - 1, -Math.max(1, share * (CHART - 3))));
  pen.fillStyle = hatching(pen);
  hatched.forEach((share, index) => share && pen.fillRect(LEFT + index * bar, CHART - 1, bar - 1, -Math.max(4, share * (CHART - 3))));
}

/** @param {number[]} values */
const sorted = (values) => new Float64Array(values).sort();

/** @param {Float64Array} ascending @param {number} share */
const quantile = (ascending, share) => ascending[Math.ceil(ascending.length * share) - 1] ?? 0;

/** Returns the most siblings on any node over time, of the chosen key or of all. @param {Run} run */
function siblingsOverTime(run) {
  if (!state.key) return run.samples.map(([at, , siblings]) => [at, siblings]);
  const held = new Map();
  return run.shown.steps.filter((step) => step.siblings >= 0).map((step) => [step.at, Math.max(...held.set(step.lane, step.siblings).values())]);
}

export function drawCharts() {
  if (state.view !== "timeline") return;
  const [run] = state.runs, width = byId("charts").clientWidth, isWhole = state.spans.length > 1 || inView().to - inView().from < NARROW;
  const [{ from, to }] = axisOf(width, isWhole ? [wholeRun()] : state.spans).parts;
  const count = Math.max(20, Math.floor((width - LEFT) / BAR)), where = (isWhole ? "in the whole run" : "in view") + (state.runs.length > 1 ? " of A" : "");
  /** @param {number} time */
  const binOf = (time) => Math.floor(((time - from) / (to - from)) * count);
  const bins = Array.from({ length: count }, () => ({ failed: 0, took: /** @type {number[]} */ ([]) }));
  for (const { began, ended, ok } of run.shown.requests) {
    const bin = bins[binOf(ended)];
    if (bin && ok === 1) bin.took.push(ended - began);
    else if (bin && ok === 0) bin.failed += 1;
  }
  const took = sorted(/** @type {number[]} */ ([]).concat(...bins.map((bin) => bin.took))), failed = bins.reduce((sum, bin) => sum + bin.failed, 0);
  const most = Math.max(1, ...bins.map((bin) => bin.took.length + bin.failed));
  const results = `${counted(took.length + failed, "result")}${state.key && ` for ${state.key}`} ${where}; ${failed} failed (hatched)`;
  chart("Requests", results, String(most), bins.map((bin) => (bin.took.length + bin.failed) / most), bins.map((bin) => bin.failed / most));
  const slow = bins.map((bin) => quantile(sorted(bin.took), 0.99)), slowest = Math.max(1e3, ...slow);
  const latency = took.length ? `p99, logarithmic; median ${duration(quantile(took, 0.5))} and p99 ${duration(quantile(took, 0.99))} ${where}` : `none ${where}`;
  chart("Latency", latency, duration(slowest), slow.map((us) => Math.log(Math.max(1, us / 100)) / Math.log(slowest / 100)));
  /** @param {string} title @param {string} caption @param {number[][]} points */
  function levels(title, caption, points) {
    let next = 0, level = 0;
    const values = bins.map((_, bin) => {
      while (next < points.length && binOf(points[next][0]) < bin) level = points[next++][1];
      let peak = level;
      while (next < points.length && binOf(points[next][0]) === bin) peak = Math.max(peak, (level = points[next++][1]));
      return peak;
    });
    const top = Math.max(1, ...values);
    chart(title, points.length ? caption : "no data", String(top), values.map((value) => value / top));
  }
  levels("Siblings", `most versions of ${state.key || "any key"} on one node`, siblingsOverTime(run));
  levels("Hints", "total over all nodes and keys", run.samples);
}
