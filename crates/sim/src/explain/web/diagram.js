// Draws the space-time diagram of each run. Time goes to the right, and each client and node has a lane.

import { drawArrow, drawArrows, drawRibbons, endsOf, label } from "./arrows.js";
import { axisOf, LEFT, ticks } from "./axis.js";
import { byId } from "./dom.js";
import { box, colour, disc, penOf, shape, triangle, widthOf, write } from "./pen.js";
import { lowerBound, stepWith } from "./run.js";
import { inView, moment, state } from "./state.js";
import { counted, duration, seconds } from "./words.js";

/** @import { Sheet } from "./arrows.js" */
/** @import { Message, Run, Step } from "./run.js" */

const ARROWS_MAX = 400, NODES_MAX = 24, TOP = 22, BOTTOM = 20;
/** @type {(Sheet & {messages: Message[], steps: Step[]})[]} */
export const sheets = [];

/** @param {Run} run */
function messagesInView({ shown }) {
  const { from, to } = inView();
  const [early, first, end] = [from - shown.longest, from, to].map((time) => lowerBound(shown.messages, time, (it) => it.sent));
  const near = shown.messages.slice(first, end);
  if (state.spans.length === 1) return shown.messages.slice(early, first).filter((it) => it.heard >= from).concat(near);
  /** @param {number} time */
  const isIn = (time) => state.spans.some((span) => span.from <= time && time <= span.to);
  return near.filter((it) => isIn(it.sent) && isIn(it.heard));
}

/** @param {Run} run */
function stepsInView({ shown: { steps } }) {
  const parts = state.spans.map(({ from, to }) => steps.slice(lowerBound(steps, from, (it) => it.at), lowerBound(steps, to, (it) => it.at)));
  return parts.flat();
}

/** Returns the homes and fallbacks of the chosen key at the chosen moment. @param {Run} run */
export function placeOfKey(run) {
  const ring = run.rings.findLast((it) => it.at <= Math.max(0, moment()));
  const partition = ring?.partitions[run.keys.indexOf(state.key)];
  return { ring, partition, ...(partition === undefined ? undefined : ring?.lists[partition]) };
}

/**
 * Returns the rows from top to bottom, each with the names of its lanes. The runs share the rows, although one
 * may have more nodes or clients. Lanes without a part in the view have no row.
 * @param {Run[]} runs @param {Message[][]} messages @param {Step[][]} steps @param {boolean} hasRibbons
 */
function rowsOf(runs, messages, steps, hasRibbons) {
  /** @type {Record<string, number>} */
  const activity = {};
  runs.forEach((run, index) => {
    const counts = new Uint32Array(run.lanes.length);
    messages[index].forEach(({ from, to }) => ((counts[from] += 1), (counts[to] += 1)));
    steps[index].forEach((step) => (counts[step.lane] += 1));
    run.lanes.forEach((name, lane) => (activity[name] = (activity[name] ?? 0) + counts[lane]));
  });
  const allNodes = [...new Set(runs.flatMap((run) => run.lanes.slice(0, run.nodes)))];
  const allClients = [...new Set(runs.flatMap((run) => run.lanes.slice(run.nodes, -1)))];
  const homes = runs.flatMap(homesOfKey), clients = allClients.filter((name) => activity[name]);

  const isIdleShown = !state.key && allNodes.length <= 9;
  let nodes = allNodes.filter((name) => activity[name] || homes.includes(name) || isIdleShown);
  if (hasRibbons) nodes = nodes.sort((one, other) => activity[other] - activity[one]).slice(0, NODES_MAX);
  nodes.sort((one, other) => one.localeCompare(other, "en", { numeric: true }));
  /** @param {string} name */
  const row = (name) => ({ name, lanes: [name] });
  const areJoined = clients.length > (hasRibbons ? 1 : NODES_MAX / 2);
  const rows = [...(areJoined ? [{ name: "clients", lanes: clients }] : clients.map(row)), ...nodes.map(row)];
  const idle = [[allClients.length - clients.length, "client"], [allNodes.length - nodes.length, "node"]];
  return { rows, folded: idle.filter(([count]) => count).map(([count, noun]) => counted(Number(count), String(noun))).join(" and ") };
}

/** @param {Run} run */
const homesOfKey = (run) => (placeOfKey(run).homes ?? []).map((lane) => run.lanes[lane]);

export function drawDiagrams() {
  if (state.view !== "timeline") return;
  const { runs } = state, messages = runs.map(messagesInView), hasRibbons = messages.some((some) => some.length > ARROWS_MAX);
  const steps = runs.map((run) => (hasRibbons ? [] : stepsInView(run)));
  const { rows, folded } = rowsOf(runs, messages, steps, hasRibbons);
  const laneHeight = Math.round(Math.max(22, Math.min(runs.length > 1 ? 62 : 90, (runs.length > 1 ? 250 : hasRibbons ? 300 : 400) / rows.length)));
  const height = TOP + Math.max(1, rows.length) * laneHeight + BOTTOM;
  const places = new Map(rows.flatMap((row, index) => row.lanes.map((name) => [name, TOP + (index + 0.55) * laneHeight])));
  byId("title-b").hidden = byId("diagram-b").hidden = runs.length === 1;
  byId("title-a").textContent = runs.length > 1 ? "A · original run" : "";
  sheets.length = 0;
  runs.forEach((run, index) => {
    const { pen, width } = penOf(byId(`diagram-${"ab"[index]}`), height);
    const y = run.lanes.map((name) => places.get(name) ?? 0), homes = homesOfKey(run);
    byId(`diagram-${"ab"[index]}`).ariaDescription = `Lanes: ${rows.map((row) => row.name).join(", ")}`;
    const sheet = { pen, axis: axisOf(width), y, run, taken: [], messages: hasRibbons ? [] : messages[index], steps: steps[index] };
    for (const { name, lanes } of rows) {
      const place = places.get(lanes[0]) ?? 0, role = homes.includes(name) ? "home" : "";
      write(pen, name, 0, place - (role ? 5 : 0), { isBold: true, room: LEFT - 4 });
      write(pen, role, 0, place + 7, { name: "faint" });
      box(pen, "lane", 1, LEFT, place, width - LEFT, 1);
    }
    pen.beginPath();
    pen.rect(LEFT - 4, 0, width, height);
    pen.clip();
    drawAxis(sheet, height);
    const marks = marksOfCause(sheet);
    if (hasRibbons) drawRibbons(sheet, messages[index], laneHeight);
    drawFaults(sheet, hasRibbons);
    if (!hasRibbons) drawArrows(sheet, messages[index]);
    drawSteps(sheet, steps[index]);
    drawChoice(sheet, height, marks);
    sheets.push(sheet);
  });
  const count = counted(messages[0].length, "message");
  const what = hasRibbons
    ? `Each ribbon shows how many messages its lane sent; lost ones are hatched. ${count} in view; zoom in to ${ARROWS_MAX} or fewer to see arrows.`
    : runs.length > 1 ? "Grey messages are the same in both runs. Thick ones differ." : `${count} in view. A square is a record update, and ✗ a message that was not received.`;
  byId("caption").textContent = what + (folded && ` Hidden: ${folded} with ${hasRibbons ? "the least" : "no"} activity in view.`);
}

/** @param {Sheet} sheet @param {number} height */
function drawAxis({ pen, axis, run }, height) {
  axis.parts.forEach((part, index) => {
    const { times, digits } = ticks(part), before = axis.parts[index - 1];
    let free = part.left - 4;
    for (const time of times) {
      const x = axis.x(time), words = seconds(time, digits), width = widthOf(pen, words);
      const left = Math.max(part.left, Math.min(x - width / 2, part.right - width));
      box(pen, "line", 1, x, TOP - 5, 0.7, height - TOP - BOTTOM + 5);
      if (left > free) write(pen, words, left, 9, { name: "faint" });
      free = left + width + 8;
    }
    if (!before) return;
    box(pen, "ground", 1, before.right + 6, TOP - 5, part.left - before.right - 12, height - TOP - BOTTOM + 5);
    [before.right + 6, part.left - 6].forEach((x) => {
      for (let y = TOP - 5; y < height - BOTTOM; y += 6) box(pen, "lane", 1, x + (y % 12 < 6 ? 0 : 1.5), y, 1, 5);
    });
    write(pen, `${duration(part.from - before.to)} later`, (before.right + part.left) / 2, height - 9, { name: "faint", align: "center" });
  });
  if (run.peace >= 0 && axis.parts.length === 1) {
    box(pen, "good", 1, axis.x(run.peace), TOP - 5, 1, height - TOP);
    write(pen, "faults end", axis.x(run.peace) - 4, height - 9, { name: "good", align: "right" });
  }
}

/** @param {Sheet} sheet @param {boolean} hasRibbons */
function drawFaults(sheet, hasRibbons) {
  const { pen, axis, y, run } = sheet;
  for (const [lane, from, to] of run.downs.filter(([lane]) => y[lane])) {
    const left = Math.max(LEFT, axis.x(from)), right = Math.min(axis.width, axis.x(to));
    if (right < left) continue;
    box(pen, "line", 1, left, y[lane] - 7, Math.max(2, right - left), 14);
    write(pen, "not running", left + 9, y[lane], { name: "faint", room: right - left > 90 ? 90 : 0 });
  }
  for (const fault of run.faults.filter(({ at }) => axis.parts.some((part) => part.from <= at && at <= part.to))) {
    const x = axis.x(fault.at), places = placesOfFault(sheet, fault.nodes);
    places.forEach((place) => triangle(pen, x, place, 6));
    if (!hasRibbons) label(sheet, fault.name, [[x + 6, places[0] + 17], [x + 6, places[0] - 17]], "bad");
  }
}

/** @param {Sheet} sheet @param {number[]} nodes */
function placesOfFault({ y }, nodes) {
  const places = nodes.map((lane) => y[lane]).filter(Boolean);
  return places.length ? places : [TOP + 2];
}

/** @param {Sheet} sheet @param {Step} step */
export function pointOf(sheet, step) {
  const fault = step.what === "fault" ? sheet.run.faults.find((it) => it.seq === step.seq) : undefined;
  return [sheet.axis.x(step.at), sheet.y[step.lane] || placesOfFault(sheet, fault?.nodes ?? [])[0]];
}

/** @param {Sheet} sheet @param {Step[]} steps */
function drawSteps(sheet, steps) {
  let last = "";
  for (const step of steps.filter((it) => !it.message && sheet.y[it.lane])) {
    const [x, y] = pointOf(sheet, step), place = `${Math.round(x)} ${y} ${step.what}`;
    const name = step.what === "broken" || step.what === "down" ? "bad" : step.what === "up" ? "good" : "ink";
    if (place === last) continue;
    last = place;
    if (step.what === "store") box(sheet.pen, name, 1, x - 3, y - 2.5, 6, 6);
    else shape(sheet.pen, name === "ink" ? "lane" : name, [[x - 3.5, y + 0.5], [x, y + 4], [x + 3.5, y + 0.5], [x, y - 3]]);
  }
}

/** Returns the numbers of the cause with their places, which no label may cover. @param {Sheet} sheet */
function marksOfCause(sheet) {
  /** @type {{number: number, x: number, y: number, isFault: boolean}[]} */
  const marks = [];
  sheet.run.cause?.sentences.forEach((sentence, index) => {
    const step = stepWith(sheet.run, sentence.event);
    if (!step || !sheet.axis.parts.some((part) => part.from <= step.at && step.at <= part.to)) return;
    let [x, y] = pointOf(sheet, step);
    while (marks.some((mark) => Math.hypot(mark.x - x, mark.y - y) < 17)) y += 18;
    marks.push({ number: index + 1, x, y, isFault: step.what === "fault" });
    sheet.taken.push([x - 9, y, 18]);
  });
  return marks;
}

/** @param {Sheet} sheet @param {number} height @param {ReturnType<typeof marksOfCause>} marks */
function drawChoice(sheet, height, marks) {
  const { pen, axis, run, y } = sheet, own = state.chosen?.run === run ? state.chosen.step : undefined;
  if (state.firstDifference >= 0) {
    const x = axis.x(state.firstDifference);
    for (let top = TOP - 5; top < height - BOTTOM; top += 5) box(pen, "ink", 1, x - 0.7, top, 1.5, 2.5);
    if (x > LEFT - 4 && x < axis.width) {
      const middle = Math.max(LEFT + 52, Math.min(x, axis.width - 56));
      box(pen, "ink", 1, middle - 56, height - BOTTOM + 2, 112, 16);
      write(pen, "first difference", middle, height - BOTTOM + 10, { name: "ground", align: "center", isBold: true });
    }
  }
  if (state.chosen) box(pen, "mark", 0.7, axis.x(state.chosen.step.at) - 0.5, TOP - 5, 1, height - TOP - BOTTOM + 5);
  for (const message of [own?.message, state.hovered]) {
    const isOwn = message && run.all.messages[lowerBound(run.all.messages, message.sent, (it) => it.sent)]?.sent === message.sent;
    if (isOwn && y[message.from] && y[message.to]) drawArrow(sheet, message, { name: "mark", dashes: [], width: 2.6 });
  }
  if (own) {
    const [x, place] = pointOf(sheet, own);
    [pen.strokeStyle, pen.lineWidth] = [colour("mark"), 2];
    pen.beginPath();
    pen.arc(x, place, 12.5, 0, 7);
    pen.stroke();
  }
  for (const mark of marks) {
    if (mark.isFault) triangle(pen, mark.x, mark.y - 2, 12);
    else disc(pen, "ink", mark.x, mark.y, 9.5);
    write(pen, String(mark.number), mark.x, mark.y + 1, { name: "ground", align: "center", isBold: true });
  }
}

/**
 * Returns the event at a point, or else the sending of the message that passes it.
 * @param {(typeof sheets)[number]} sheet @param {number} x @param {number} y
 */
export function stepAt(sheet, x, y) {
  /** @param {Step} step */
  const toStep = (step) => Math.hypot(pointOf(sheet, step)[0] - x, pointOf(sheet, step)[1] - y) - (step.message ? 0 : 1);
  /** @param {Message} message */
  function toLine(message) {
    const [x0, y0, x1, y1] = endsOf(sheet, message), dx = x1 - x0, dy = y1 - y0;
    const along = Math.max(0, Math.min(1, ((x - x0) * dx + (y - y0) * dy) / (dx * dx + dy * dy || 1)));
    return Math.hypot(x - x0 - along * dx, y - y0 - along * dy);
  }
  /** @template T @param {T[]} items @param {(item: T) => number} distance @returns {T | undefined} */
  const nearest = (items, distance) => items.filter((it) => distance(it) < 6).sort((one, other) => distance(one) - distance(other))[0];
  return nearest(sheet.steps, toStep) ?? nearest(sheet.messages, toLine)?.steps[0];
}
