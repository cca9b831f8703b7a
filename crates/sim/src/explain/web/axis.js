// Conversion between times and x coordinates. The axis can skip stretches of time.

import { state } from "./state.js";

/** @import { Span } from "./state.js" */
/** @typedef {{width: number, parts: (Span & {left: number, right: number})[], x: (time: number) => number, time: (x: number) => number}} Axis */

/** The width of the lane names, in pixels. */
export const LEFT = 62;
const GAP = 22;

/** @param {number} width @param {Span[]} [spans] @returns {Axis} */
export function axisOf(width, spans = state.spans) {
  // A long span gets more room than a short one, but does not crowd it out.
  const weights = spans.map((span) => Math.sqrt(span.to - span.from));
  const room = (width - LEFT - 8 - GAP * (spans.length - 1)) / weights.reduce((sum, weight) => sum + weight);
  let right = LEFT - GAP;
  const parts = spans.map((span, index) => ({ ...span, left: right + GAP, right: (right += GAP + weights[index] * room) }));
  const times = parts.flatMap((part) => [part.from, part.to]), places = parts.flatMap((part) => [part.left, part.right]);
  return { width, parts, x: (time) => interpolate(time, times, places), time: (x) => interpolate(x, places, times) };
}

/** Extrapolates beyond the ends of `source`. @param {number} value @param {number[]} source @param {number[]} target */
function interpolate(value, source, target) {
  let high = 1;
  while (high + 1 < source.length && value > source[high]) high += 1;
  const low = high - 1;
  return target[low] + ((value - source[low]) / (source[high] - source[low])) * (target[high] - target[low]);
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
