// Converts between times and places. The axis can leave out stretches of time.

import { state } from "./state.js";

/** @import { Span } from "./state.js" */
/** @typedef {{width: number, parts: (Span & {left: number, right: number})[], x: (time: number) => number, time: (x: number) => number}} Axis */

/** The names of the lanes take this many pixels. */
export const LEFT = 62;
const GAP = 22;

/** @param {number} width @param {Span[]} [spans] @returns {Axis} */
export function axisOf(width, spans = state.spans) {
  // A long span gets more room than a short one, but does not crowd it out.
  const weights = spans.map((span) => Math.sqrt(span.to - span.from));
  const room = (width - LEFT - 8 - GAP * (spans.length - 1)) / weights.reduce((sum, weight) => sum + weight);
  let right = LEFT - GAP;
  const parts = spans.map((span, index) => ({ ...span, left: right + GAP, right: (right += GAP + weights[index] * room) }));
  /** @param {number} value @param {["from", "to"] | ["left", "right"]} source @param {["from", "to"] | ["left", "right"]} target */
  function convert(value, [low, high], [first, last]) {
    let index = 0;
    while (index + 1 < parts.length && value > parts[index][high]) index += 1;
    const part = parts[index], before = parts[index - 1];
    if (before && value < part[low]) return before[last] + ((value - before[high]) / (part[low] - before[high])) * (part[first] - before[last]);
    return part[first] + ((value - part[low]) / (part[high] - part[low])) * (part[last] - part[first]);
  }
  /** @type {[["from", "to"], ["left", "right"]]} */
  const [times, places] = [["from", "to"], ["left", "right"]];
  return { width, parts, x: (time) => convert(time, times, places), time: (x) => convert(x, places, times) };
}

/**
 * Returns round times that are about 110 pixels apart, and the decimals that they need.
 * @param {Axis["parts"][number]} part
 */
export function ticks({ from, to, left, right }) {
  const wanted = Math.max(1, ((to - from) / (right - left)) * 80);
  const power = 10 ** Math.floor(Math.log10(wanted));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((each) => each >= wanted) ?? power;
  const times = [];
  for (let time = Math.max(0, Math.ceil(from / step)) * step; time <= to; time += step) times.push(time);
  return { times, digits: Math.max(0, 6 - Math.floor(Math.log10(step))) };
}
