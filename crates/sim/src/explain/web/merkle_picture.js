// Draws two replicas' Merkle trees of one partition, and the descent of an exchange through them.

import { element } from "./dom.js";
import { TREE_DEPTH, descentOf, describeCost, describeTurn, exchangeAt, hashBelow, hashInHex, notableExchanges } from "./merkle_story.js";
import { chooseKey } from "./moves.js";
import { shorten, svg, svgLine, svgTarget } from "./ring_picture.js";
import { copiesOn } from "./ring_story.js";
import { counted, seconds, withoutBucket } from "./words.js";

/** @import { CloseUp, CloseUpData, Copy } from "./close_up.js" */
/** @import { Descent, Exchange } from "./merkle_story.js" */
/** @import { Point } from "./ring_picture.js" */
/** @import { Run } from "./run.js" */
/**
 * @typedef {object} Tree
 * @property {string} name The replica's name.
 * @property {Copy[]} own
 * @property {Copy[]} other The copies on the other replica.
 * @property {Copy[]} columns One copy of each key to draw, in the order of the leaves.
 * @property {Descent} descent
 * @property {string} selected The key that the ring follows.
 */

const TREE_WIDTH = 300;
const TREE_LEVEL_HEIGHT = 46;
const TREE_KEYS_MAX = 6;
const LOGGED_EXCHANGES_MAX = 3;

/** @param {Tree} tree @param {number} column @param {number} level @returns {Point} */
const treePoint = ({ columns }, column, level) => [((column + 0.5) / columns.length) * TREE_WIDTH, 14 + level * TREE_LEVEL_HEIGHT];

/** Centres a tree node above its keys. @param {Tree} tree @param {string} path */
function placeInTree(tree, path) {
  const isBelow = tree.columns.map(({ leaf }) => leaf.startsWith(path));
  return treePoint(tree, (isBelow.indexOf(true) + isBelow.lastIndexOf(true)) / 2, path.length);
}

/** Returns the classes of a tree node: what the exchange knows of it, and whether it differs now. @param {Tree} tree @param {string} path */
function styleInTree({ own, other, descent: { marks } }, path) {
  const isEqual = hashBelow(own, path) === hashBelow(other, path);
  const isSkipped = [...path].some((_, level) => marks.get(path.slice(0, level)) === "same");
  const mark = marks.get(path) ?? (isSkipped ? "skipped" : "");
  if (!isEqual) return `${mark} unequal`;
  return mark === "differs" ? "repaired" : mark;
}

/** @param {Tree} tree @param {string} path */
function drawHash(tree, path) {
  const [x, y] = placeInTree(tree, path);
  const hash = hashBelow(tree.own, path);
  const style = styleInTree(tree, path);
  // The signs repeat the colours, for readers who cannot tell those apart.
  const sign = style.includes("unequal") ? "≠" : style === "same" || style === "repaired" ? "=" : "";
  return svg("g", { class: `hash ${style} ${hash ? "" : "empty"}`, "data-path": path },
    svg("title", {}, path ? `Level ${path.length}, branch ${path}` : "The root"),
    svg("rect", { x: x - 22, y: y - 10, width: 44, height: 20, rx: 10 }),
    svg("text", { x, y }, sign + hashInHex(hash)));
}

/** @param {Tree} tree @param {number} column */
function drawTreeKey(tree, column) {
  const { key, leaf } = tree.columns[column];
  const [x, y] = treePoint(tree, column, TREE_DEPTH + 1);
  const own = tree.own.find((copy) => copy.key === key);
  const isEqual = own?.hash === tree.other.find((copy) => copy.key === key)?.hash;
  const isFound = tree.descent.found.includes(key);
  const style = isFound ? (isEqual ? "repaired" : "differs") : isEqual ? "" : "unequal";
  const versions = own ? own.writes.map((write) => `w${write}`).join("+") || "stored" : "missing";

  const width = Math.min(110, TREE_WIDTH / tree.columns.length - 3);
  const box = { x: x - width / 2, y: y - 12, width, height: 34, rx: 3 };
  const letters = Math.floor(width / 6.5);
  return [
    svgLine(placeInTree(tree, leaf), [x, y], { class: `branch ${style}` }),
    svg("g", { class: `tree-key ${style} ${own ? "" : "empty"}` },
      svg("rect", box),
      svg("text", { x, y: y - 2, class: key === tree.selected ? "selected" : "" }, shorten(withoutBucket(key), letters)),
      svg("text", { x, y: y + 12 }, shorten(versions, letters))),
    svgTarget(svg("rect", box), `Follow ${key}`, () => chooseKey(key)),
  ];
}

/** @param {Tree} tree */
function drawTree(tree) {
  const pathsTo = (/** @type {Copy} */ { leaf }) => [...leaf].map((_, level) => leaf.slice(0, level + 1));
  const paths = [...new Set(tree.columns.flatMap(pathsTo))];
  const branches = paths.map((path) => svgLine(placeInTree(tree, path.slice(0, -1)), placeInTree(tree, path), { class: `branch ${styleInTree(tree, path)}` }));

  const height = (TREE_DEPTH + 1) * TREE_LEVEL_HEIGHT + 40;
  return svg("svg", { class: "tree", viewBox: `0 0 ${TREE_WIDTH} ${height}`, role: "group", "aria-label": `The Merkle tree of ${tree.name}` },
    svg("text", { x: 4, y: 12, class: "owner" }, tree.name),
    ...branches,
    ...tree.columns.flatMap((_, column) => drawTreeKey(tree, column)),
    ...["", ...paths].map((path) => drawHash(tree, path)));
}

/** Chooses the keys to draw. If not all fit, the `preferred` ones come first. @param {Copy[]} keys @param {string[]} preferred */
function treeColumns(keys, preferred) {
  const rank = (/** @type {Copy} */ { key }) => (preferred.includes(key) ? preferred.indexOf(key) : preferred.length);
  const chosen = keys.toSorted((one, other) => rank(one) - rank(other)).slice(0, TREE_KEYS_MAX);
  return chosen.sort((one, other) => parseInt(one.leaf, 16) - parseInt(other.leaf, 16));
}

/** @param {Run} run @param {Descent} descent @param {number[]} pair @param {Copy[][]} sides */
function treeCaption(run, { turns, found }, pair, [own, other]) {
  const areEqual = hashBelow(own, "") === hashBelow(other, "");
  if (areEqual && found.length) return `Repaired: ${found.map(withoutBucket).join(", ")}. The hashes agree again, up to the root.`;
  if (turns.length) return describeTurn(run, turns);
  const names = pair.map((lane) => run.lanes[lane]).join(" and ");
  return areEqual ? `${names} store the same data, so their trees are equal.` : "A key that differs changes every hash above it. No exchange has noticed yet.";
}

/** Lists the latest exchanges with their cost so far. @param {Run} run @param {Exchange[]} exchanges @param {number} time */
function exchangeLog(run, exchanges, time) {
  const begun = exchanges.filter((exchange) => exchange.from <= time);
  const lines = begun.slice(-LOGGED_EXCHANGES_MAX).map((exchange) => {
    const names = exchange.pair.map((lane) => run.lanes[lane]).join(" and ");
    return element("li", {}, `${seconds(exchange.from)}, ${names}: `, element("b", {}, describeCost(descentOf(exchange, time))));
  });
  return element("ul", { class: "exchanges", "aria-label": "Exchanges" }, ...lines);
}

/** @param {number} hidden The number of keys that do not fit. */
function treeLegend(hidden) {
  const omitted = hidden ? `Empty branches and ${counted(hidden, "more key")}` : "Empty branches";
  return element("p", { class: "faint" },
    element("span", { class: "swatch asked" }, "sent"), " ",
    element("span", { class: "swatch differs" }, "≠ descend"), " ",
    element("span", { class: "swatch same" }, "= skip"),
    ` Each hash is the XOR of 16 children, down to 65,536 leaves, so an only child has its parent's hash. ${omitted} are not drawn.`);
}

/** @param {Run} run @param {CloseUpData} data @param {string} key @returns {CloseUp} */
export function merkleCloseUp(run, data, key) {
  const partition = run.rings[0].partitions[run.keys.indexOf(key)];
  const copies = data.copies.filter((copy) => copy.partition === partition);
  const keys = new Map(copies.map((copy) => [copy.key, copy]));
  if (!keys.size) return { events: [], draw: () => ["Nothing is written to this key's partition, so its Merkle trees are empty."] };

  const exchanges = notableExchanges(run, data, partition);
  const messages = exchanges.flatMap(({ turns }) => turns.map((turn) => turn.message));
  const stores = run.all.steps.filter((step) => step.what === "store" && keys.has(step.keys[0]));
  const writes = run.all.messages.filter((message) => ["put", "update"].includes(message.kind) && keys.has(message.keys[0]));
  const writeTimes = writes.map((message) => message.sent);

  /** @type {CloseUp["draw"]} */
  function draw(time) {
    const exchange = exchangeAt(exchanges, writeTimes, time);
    const ring = run.rings.findLast((each) => each.at <= time) ?? run.rings[0];
    const pair = exchange?.pair ?? ring.lists[partition].homes.slice(0, 2);
    if (pair.length < 2) return ["The partition has only one replica, so there is no other tree to compare with."];

    const descent = descentOf(exchange, time);
    const sides = pair.map((lane) => copiesOn(copies, lane, time));
    const columns = treeColumns([...keys.values()], [key, ...descentOf(exchange, Infinity).found]);
    const trees = pair.map((lane, side) => drawTree({ name: run.lanes[lane], own: sides[side], other: sides[1 - side], columns, descent, selected: key }));
    return [
      element("h2", {}, `Merkle trees of partition ${partition}`),
      element("p", { class: "caption" }, treeCaption(run, descent, pair, sides)),
      element("div", { class: "trees" }, ...trees),
      treeLegend(keys.size - columns.length),
      exchangeLog(run, exchanges, time),
    ];
  }
  return { events: [...messages, ...stores], draw };
}
