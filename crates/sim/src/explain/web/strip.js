// The overview strip of the whole run: its faults, its traffic, and the part that is in view.

import { axisOf, LEFT } from "./axis.js";
import { byId } from "./dom.js";
import { box, penOf, triangle, widthOf, write } from "./pen.js";
import { state, wholeRun } from "./state.js";

/** @import { Fault, Run } from "./run.js" */

const ROW = 17, ROWS_MAX = 5, TRAFFIC = 24;
/** @type {{run: Run, fault: Fault, left: number, right: number, row: number, hasName: boolean}[]} */
let placed = [];

export const stripAxis = () => axisOf(byId("strip").clientWidth, [wholeRun()]);

/** @param {number} x @param {number} y */
export const faultAt = (x, y) => placed.find((label) => label.left - 5 <= x && x <= label.right && label.row === Math.floor((y - 4) / ROW));

/** @param {Run} run @param {Fault} fault */
const hasFault = (run, fault) => run.faults.some((other) => other.at === fault.at && other.name === fault.name);

/** @type {{shown?: Run["shown"], scale?: number, counts: Uint32Array}} */
let traffic = { counts: new Uint32Array() };

/** Counts the messages in each column. Cached, because zooming does not change the counts. @param {Run} run @param {ReturnType<typeof stripAxis>} axis */
function trafficOf({ shown, begin, end }, axis) {
  const scale = (axis.x(end) - LEFT) / (end - begin);
  if (traffic.shown !== shown || traffic.scale !== scale) {
    traffic = { shown, scale, counts: new Uint32Array(Math.ceil(axis.width / 3) + 1) };
    shown.messages.forEach(({ sent }) => (traffic.counts[((LEFT + (sent - begin) * scale) / 3) | 0] += 1));
  }
  return traffic.counts;
}

export function drawStrip() {
  const [original, other] = state.runs, axis = stripAxis();
  const added = (other?.faults ?? []).filter((fault) => !hasFault(original, fault)).map((fault) => ({ run: other, fault }));
  const measure = /** @type {CanvasRenderingContext2D} */ (/** @type {HTMLCanvasElement} */ (byId("strip")).getContext("2d"));
  /** @param {Run} run @param {Fault} fault */
  const nameOf = (run, fault) => (run === other ? "only B: " : other && !hasFault(other, fault) ? "only A: " : "") + fault.name;
  /** The occupied ranges of each row. @type {number[][][]} */
  const rows = Array.from({ length: ROWS_MAX }, () => []);
  placed = [...original.faults.map((fault) => ({ run: original, fault })), ...added].sort((one, next) => one.fault.at - next.fault.at).map(({ run, fault }) => {
    const width = widthOf(measure, nameOf(run, fault)) + 12;
    const start = axis.x(fault.at);
    // Near the right edge, the name stands before its fault.
    const left = start + width > axis.width ? start - width - 4 : start;
    const right = Math.max(axis.x(fault.until), left + width, start + 5);
    const row = left < LEFT ? -1 : rows.findIndex((taken) => taken.every(([from, to]) => to + 10 < left || right + 10 < from));
    rows[row]?.push([left, right]);
    return row < 0 ? { run, fault, left: start, right: start + 5, row: ROWS_MAX, hasName: false } : { run, fault, left, right, row, hasName: true };
  });
  const top = 6 + ROW * Math.max(0, ...placed.map((label) => label.row + 1)), height = top + TRAFFIC + 4;
  const { pen } = penOf(byId("strip"), height);
  for (const { run, fault, left, row, hasName } of placed) {
    const y = 4 + row * ROW, start = axis.x(fault.at);
    box(pen, "bad", 0.16, start, y, axis.x(fault.until) - start, ROW - 3);
    triangle(pen, start, y + 7, 4.5);
    const name = nameOf(run, fault), isChosen = state.chosen?.run === run && state.chosen.step.seq === fault.seq;
    if (hasName) write(pen, name, left + 8, y + 7.5, { name: isChosen ? "mark" : name === fault.name ? "ink" : "other" });
  }
  const counts = trafficOf(original, axis), most = Math.max(1, ...counts);
  counts.forEach((count, column) => count && box(pen, "lane", 0.7, column * 3, height - 2, 3, -Math.max(1, (count / most) * TRAFFIC)));
  if (placed.length) write(pen, "faults", 16, 11, { name: "faint" });
  write(pen, "traffic", 16, top + TRAFFIC / 2, { name: "faint" });
  for (const { from, to } of state.view === "ring" ? [{ from: state.playhead, to: state.playhead }] : state.spans) {
    const left = axis.x(from) - 1, width = Math.max(3, axis.x(to) - left + 1);
    box(pen, "mark", width > 3 ? 0.12 : 1, left, top, width, TRAFFIC + 2);
    box(pen, "mark", 1, left, height - 2, width, 2);
  }
}
