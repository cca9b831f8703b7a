// Draws the versions of a cart with their items, as in figure 3 of the Dynamo paper, and the latest read.

import { cartVersions, describeEdit, explainReturn, returnedItems, unionOf } from "./cart_story.js";
import { element } from "./dom.js";
import { svg } from "./ring_picture.js";
import { copiesOn } from "./ring_story.js";
import { seconds, withoutBucket } from "./words.js";

/** @import { CartAccess, CartVersion } from "./cart_story.js" */
/** @import { CloseUp, CloseUpData } from "./close_up.js" */
/** @import { Run } from "./run.js" */

const CART_ROWS_MAX = 5;

/** @param {string} item @param {string[]} returned */
const drawItem = (item, returned) => element("span", { class: returned.includes(item) ? "item returned" : "item" }, item);

/** @param {string[]} items @param {string[]} returned */
function drawItems(items, returned) {
  return items.length ? items.map((item) => drawItem(item, returned)) : [element("small", {}, "empty")];
}

/** @param {CartVersion} version @param {string} clock @param {string[]} holders @param {boolean} isReplaced */
function drawCartVersion(version, clock, holders, isReplaced) {
  const place = holders.length ? `on ${holders.join(" ")}` : isReplaced ? "replaced" : "not stored";
  const removed = version.removed.map((item) => element("del", { class: "item" }, item));
  return element("div", { class: holders.length ? "version stored" : "version", "data-write": `w${version.write}` },
    element("div", { class: "row" }, element("b", {}, `w${version.write}`), describeEdit(version), element("small", { class: "aside", title: "Vector clock" }, clock)),
    element("div", { class: "row" }, ...removed, ...drawItems(version.items, returnedItems([version])), element("small", { class: "aside" }, place)));
}

/**
 * Arranges the versions by depth. One whose child is several rows below also gets a place in the rows between,
 * for the line that joins them.
 * @param {CartVersion[]} versions
 */
function cartRows(versions) {
  /** @type {CartVersion[][]} */
  const rows = [];
  for (const version of versions) {
    const children = versions.filter((child) => child.parents.includes(version));
    const end = Math.max(version.depth + 1, ...children.map((child) => child.depth));
    for (let depth = version.depth; depth < end; depth += 1) (rows[depth] ??= []).push(version);
  }
  return rows;
}

/** Draws the lines between two rows, whose cells have equal widths. @param {CartVersion[]} above @param {CartVersion[]} below */
function drawAncestry(above, below) {
  /** @param {CartVersion[]} row @param {CartVersion} version */
  const centre = (row, version) => `${((row.indexOf(version) + 0.5) / row.length) * 100}%`;
  const lines = below.flatMap((version) => {
    const sources = above.includes(version) ? [version] : version.parents;
    return sources.map((source) => svg("line", { x1: centre(above, source), y1: 0, x2: centre(below, version), y2: "100%" }));
  });
  return svg("svg", { class: "ancestry", "aria-hidden": "true" }, ...lines);
}

/** @param {CartVersion[]} versions @param {(version: CartVersion) => Node} drawVersion */
function drawCartHistory(versions, drawVersion) {
  const rows = cartRows(versions);
  const first = Math.max(0, rows.length - CART_ROWS_MAX);
  const history = element("div", {}, first ? element("small", {}, "Earlier versions are not drawn.") : "");

  for (let depth = first; depth < rows.length; depth += 1) {
    if (depth > first) history.append(drawAncestry(rows[depth - 1], rows[depth]));
    const cells = rows[depth].map((version) => (version.depth === depth || depth === first ? drawVersion(version) : element("div", { class: "through" })));
    history.append(element("div", { class: "generation" }, ...cells));
  }
  return element("div", { class: "history" }, history);
}

/** @param {CartAccess} read @param {CartVersion[]} versions */
function drawCartRead({ at, client, seen }, versions) {
  const siblings = versions.filter((version) => seen.includes(version.write));
  const terms = siblings.map((version) => element("span", { class: "term" }, element("b", {}, `w${version.write}`), ...drawItems(version.items, [])));
  const equation = element("p", { class: "row" }, ...terms.flatMap((term, index) => (index ? ["∪", term] : [term])));
  if (siblings.length > 1) equation.append("=", element("span", { class: "term union" }, ...drawItems(unionOf(siblings), returnedItems(siblings))));

  const result = ["finds no cart.", "reads one version:"][siblings.length] ?? `reads ${siblings.length} siblings, and takes their union:`;
  return element("div", { class: "read" },
    element("p", {}, `At ${seconds(at)}, ${client} ${result}`),
    equation,
    element("b", { class: "red" }, explainReturn(siblings)));
}

/** Returns the vector clock of each version of `key`, by its name, such as `w3`. @param {Run} run @param {string} key */
function clocksOfVersions(run, key) {
  /** @type {Map<string, string>} */
  const clocks = new Map();
  for (const step of run.all.steps) {
    if (step.keys[0] !== key || !step.clocks) continue;
    const names = step.holds.match(/w\d+/g) ?? [];
    for (const [index, clock] of step.clocks.split("+").entries()) clocks.set(names[index], clock);
  }
  return clocks;
}

/** @param {Run} run @param {CloseUpData} data @param {string} key @returns {CloseUp} */
export function cartCloseUp(run, data, key) {
  const accesses = data.carts.filter((access) => access.key === key);
  const copies = data.copies.filter((copy) => copy.key === key);
  const versions = cartVersions(accesses);
  const clocks = clocksOfVersions(run, key);

  /** @type {CloseUp["draw"]} */
  function draw(time) {
    const written = versions.filter((version) => version.at <= time);
    const stored = run.lanes.flatMap((_, lane) => copiesOn(copies, lane, time));
    const read = accesses.findLast((access) => !access.written && access.at <= time);

    const history = drawCartHistory(written, (version) => {
      const hasVersion = (/** @type {{writes: number[]}} */ copy) => copy.writes.includes(version.write);
      // A version has no clock until its coordinator stores it.
      const hasClock = copies.some((copy) => copy.at <= time && hasVersion(copy));
      const clock = hasClock ? (clocks.get(`w${version.write}`) ?? "") : "";
      const holders = stored.filter(hasVersion).map((copy) => run.lanes[copy.lane]);
      return drawCartVersion(version, clock, holders, written.some((child) => child.parents.includes(version)));
    });
    return [
      element("h2", {}, `Versions of ${withoutBucket(key)}`, element("span", {}, " · each below those that its client had read")),
      written.length ? history : element("p", {}, "No client has written this cart yet."),
      read ? drawCartRead(read, versions) : "",
    ];
  }
  return { events: [], draw };
}
