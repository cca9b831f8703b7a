// The messages of a diagram: arrows if few are in view, otherwise one ribbon per lane.

import { LEFT } from "./axis.js";
import { box, colour, hatching, shape, widthOf, write } from "./pen.js";
import { state } from "./state.js";

/** @import { Axis } from "./axis.js" */
/** @import { Pen } from "./pen.js" */
/** @import { Message, Run } from "./run.js" */
/** @typedef {{pen: Pen, axis: Axis, y: number[], run: Run, taken: number[][]}} Sheet */

const LABELS_MAX = 90, COLUMN = 4;
/** A dash pattern per message category, so that colour is never the only difference. @type {Record<string, number[]>} */
export const DASHES = { client: [], replica: [], forward: [9, 3, 2, 3], "anti-entropy": [7, 3], trees: [2, 5], reap: [3, 3], membership: [1, 3] };

/** Returns the endpoints of a message's line, which is cut short if it never arrived. @param {Sheet} sheet @param {Message} message */
export function endsOf({ axis, y }, { from, to, sent, heard, fate }) {
  const x = axis.x(sent);
  return fate === "heard" || fate === "unheard" ? [x, y[from], axis.x(heard), y[to]] : [x, y[from], x + 14, y[from] + (y[to] - y[from]) * 0.4];
}

/** @param {Sheet} sheet @param {Message} message */
function styleOf({ run }, message) {
  if (state.runs.length === 1) return { name: message.talk, dashes: DASHES[message.talk], width: 1.2 };
  if (!message.differs) return { name: "lane", dashes: [], width: 1 };
  return run === state.runs[0] ? { name: "mark", dashes: [], width: 1.6 } : { name: "other", dashes: [5, 3], width: 1.6 };
}

/** @param {Sheet} sheet @param {Message} message @param {ReturnType<typeof styleOf>} [style] */
export function drawArrow(sheet, message, { name, dashes, width } = styleOf(sheet, message)) {
  const { pen } = sheet, [x0, y0, x1, y1] = endsOf(sheet, message);
  [pen.strokeStyle, pen.lineWidth] = [colour(name), width];
  pen.setLineDash(dashes);
  pen.beginPath();
  pen.moveTo(x0, y0);
  pen.lineTo(x1, y1);
  pen.stroke();
  pen.setLineDash([]);
  const length = Math.hypot(x1 - x0, y1 - y0) || 1, dx = (x1 - x0) / length, dy = (y1 - y0) / length;
  if (message.fate === "heard") shape(pen, name, [[x1, y1], [x1 - 8 * dx + 3 * dy, y1 - 8 * dy - 3 * dx], [x1 - 8 * dx - 3 * dy, y1 - 8 * dy + 3 * dx]]);
  else if (message.fate !== "in flight") write(pen, "✗", x1, y1, { name: "bad", align: "center", isBold: true });
}

/**
 * Writes `words` at the first of `places` that is free.
 * @param {Sheet} sheet @param {string} words @param {number[][]} places @param {string} name
 */
export function label({ pen, axis, taken }, words, places, name) {
  const width = widthOf(pen, words) + 4;
  const isFree = (/** @type {number[]} */ [x, y]) =>
    x >= LEFT && x + width < axis.width && taken.every(([left, top, wide]) => x + width < left || left + wide < x || Math.abs(y - top) > 14);
  const place = places.flatMap(([x, y]) => [[x + 7, y], [x - 5 - width, y]]).find(isFree);
  if (!place) return;
  taken.push([...place, width]);
  box(pen, "ground", 0.82, place[0] - 2, place[1] - 7, width, 14);
  write(pen, words, place[0], place[1], { name });
}

/** @param {Sheet} sheet @param {Message[]} messages */
export function drawArrows(sheet, messages) {
  messages.forEach((message) => drawArrow(sheet, message));
  if (messages.length > LABELS_MAX) return;
  /** @param {Message} message */
  const rank = (message) => (message.differs ? 0 : 2) + (message.talk === "client" || message.kind === "write" ? 0 : 1);
  for (const message of messages.filter((each) => rank(each) < 3 || messages.length < LABELS_MAX / 4).sort((one, other) => rank(one) - rank(other))) {
    const [x0, y0, x1, y1] = endsOf(sheet, message), { name } = styleOf(sheet, message);
    const words = `${message.kind} ${message.text.split(/,| \{| by /)[0]}`.trim().slice(0, 26);
    label(sheet, words, [0.45, 0.25, 0.7].map((part) => [x0 + (x1 - x0) * part, y0 + (y1 - y0) * part]), name === "lane" ? "faint" : name);
  }
}

/** Several client lanes may share one row. @param {Sheet} sheet @param {Message[]} messages @param {number} height */
export function drawRibbons({ pen, axis, y }, messages, height) {
  const columns = Math.ceil(axis.width / COLUMN);
  const rows = new Map(y.flatMap((place) => (place ? [[place, { sent: new Uint32Array(columns), lost: new Uint32Array(columns) }]] : [])));
  const rowOf = y.map((place) => rows.get(place));
  // The browser optimizes a small function much sooner than a loop in a large one.
  messages.forEach(({ from, sent, fate }) => {
    const row = rowOf[from], column = (axis.x(sent) / COLUMN) | 0;
    if (!row) return;
    row.sent[column] += 1;
    if (fate === "lost" || fate === "unheard") row.lost[column] += 1;
  });
  const most = Math.max(1, ...[...rows.values()].flatMap((row) => Math.max(...row.sent)));
  for (const [name, fill] of /** @type {const} */ ([["sent", colour("lane")], ["lost", hatching(pen)]])) {
    pen.beginPath();
    rows.forEach((row, place) => row[name].forEach((count, column) => {
      const half = Math.max(name === "lost" ? 2 : 0.5, (count / most) * height * 0.46);
      if (count) pen.rect(column * COLUMN, place - half, COLUMN, 2 * half);
    }));
    pen.fillStyle = fill;
    pen.fill();
  }
}
