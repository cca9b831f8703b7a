// Canvas setup, and the shapes that several diagrams share.

import { byId } from "./dom.js";

/** @typedef {CanvasRenderingContext2D} Pen */

const FONT = 'system-ui, "DejaVu Sans", sans-serif';
/** @type {Record<string, string>} */
let colours = {};

/** Returns a colour from the style sheet in the current theme. @param {string} name */
export function colour(name) {
  if (!(name in colours)) {
    const probe = byId("tip");
    probe.style.borderColor = `var(--${name})`;
    colours[name] = getComputedStyle(probe).borderTopColor;
    probe.style.borderColor = "";
  }
  return colours[name];
}

export function forgetColours() {
  colours = {};
}

/** Resizes and clears a canvas, and returns its context. @param {HTMLElement} place @param {number} height */
export function penOf(place, height) {
  const canvas = /** @type {HTMLCanvasElement} */ (place);
  const ratio = devicePixelRatio || 1, width = Math.max(200, canvas.clientWidth);
  if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
    [canvas.width, canvas.height, canvas.style.height] = [Math.round(width * ratio), Math.round(height * ratio), `${height}px`];
  }
  const pen = /** @type {Pen} */ (canvas.getContext("2d"));
  pen.reset();
  pen.scale(ratio, ratio);
  pen.textBaseline = "middle";
  return { pen, width };
}

/** @param {Pen} pen @param {string} name @param {number} alpha @param {number} x @param {number} y @param {number} width @param {number} height */
export function box(pen, name, alpha, x, y, width, height) {
  [pen.fillStyle, pen.globalAlpha] = [colour(name), alpha];
  pen.fillRect(x, y, width, height);
  pen.globalAlpha = 1;
}

/** @param {Pen} pen @param {string} words @param {boolean} [isBold] */
export function widthOf(pen, words, isBold = false) {
  pen.font = `${isBold ? "bold 12" : "11"}px ${FONT}`;
  return pen.measureText(words).width;
}

/**
 * Draws text, truncated to `room` pixels.
 * @param {Pen} pen @param {string} words @param {number} x @param {number} y
 * @param {{name?: string, align?: CanvasTextAlign, room?: number, isBold?: boolean}} [style]
 */
export function write(pen, words, x, y, { name = "ink", align = "left", room = Infinity, isBold = false } = {}) {
  if (room < 16) return;
  const width = widthOf(pen, words, isBold);
  const shown = width > room ? `${words.slice(0, Math.max(1, Math.floor((words.length * room) / width) - 2))}…` : words;
  [pen.fillStyle, pen.textAlign] = [colour(name), align];
  pen.fillText(shown, x, y);
}

/** @param {Pen} pen @param {string} name @param {number[][]} corners */
export function shape(pen, name, corners) {
  pen.fillStyle = colour(name);
  pen.beginPath();
  corners.forEach(([x, y]) => pen.lineTo(x, y));
  pen.fill();
}

/** Faults are triangles everywhere. @param {Pen} pen @param {number} x @param {number} y @param {number} size */
export const triangle = (pen, x, y, size) => shape(pen, "bad", [[x - size, y + size * 0.8], [x + size, y + size * 0.8], [x, y - size]]);

/** @param {Pen} pen @param {string} name @param {number} x @param {number} y @param {number} radius */
export function disc(pen, name, x, y, radius) {
  pen.fillStyle = colour(name);
  pen.beginPath();
  pen.arc(x, y, radius, 0, 7);
  pen.fill();
}

/** Returns a stripe pattern that marks lost messages without relying on colour. @param {Pen} pen */
export function hatching(pen) {
  const tile = new OffscreenCanvas(4, 4), inner = /** @type {OffscreenCanvasRenderingContext2D} */ (tile.getContext("2d"));
  inner.fillStyle = colour("bad");
  [0, 1, 2, 3].forEach((at) => [at, (at + 1) % 4].forEach((x) => inner.fillRect(x, 3 - at, 1, 1)));
  return /** @type {CanvasPattern} */ (pen.createPattern(tile, "repeat"));
}
