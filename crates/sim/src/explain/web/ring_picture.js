// Draws the ring at one moment: its partitions, a key's preference list, what each node stores, and the
// messages in flight.

import { beliefAbout, inFlight, isCut, isPaused, labelOf, storedOn, viewOn } from "./ring_story.js";
import { isDownAt, isUnstartedAt } from "./run.js";

/** @import { Story } from "./ring_story.js" */
/** @import { Ring } from "./run.js" */
/** @typedef {[number, number]} Point */
/** @typedef {{nodes: number[], places: Map<number, Point>, hasClocks: boolean}} Layout */

const CENTRE = 280;
const RING_RADIUS = 250;
const CARD = { width: 116, height: 66 };
const CARDS_MAX = 7;
const CLOCK_CARD = { width: 144, height: 80 };
const CLOCK_CARDS_MAX = 5;
const CLOCK_LENGTH_MAX = 15;
const VERSIONS_LENGTH_MAX = 10;
const MOVING_MAX = 40;
const NODE_COLOURS = ["replica", "other", "anti-entropy", "forward", "reap", "membership", "trees"];
/** @type {Point[]} */
const CORNERS = [[34, 30], [526, 30], [34, 530], [526, 530]];

/** @param {string} name @param {Record<string, string | number>} attributes @param {...(Node | string)} children */
export function svg(name, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [attribute, value] of Object.entries(attributes)) {
    made.setAttribute(attribute, typeof value === "number" ? String(+value.toFixed(1)) : value);
  }
  made.append(...children);
  return made;
}

/** @param {string} words @param {Point} point @param {string} [style] */
const svgText = (words, [x, y], style = "") => svg("text", { x, y, class: style }, words);

/** @param {Point} from @param {Point} to @param {Record<string, string>} attributes */
export const svgLine = ([x1, y1], [x2, y2], attributes) => svg("line", { x1, y1, x2, y2, ...attributes });

/** @param {Point} centre @param {{width: number, height: number}} size @param {Record<string, string>} attributes */
const svgBox = ([x, y], { width, height }, attributes) => svg("rect", { x: x - width / 2, y: y - height / 2, width, height, rx: 10, ...attributes });

/** @param {Layout} layout @param {number} lane @param {Record<string, string>} attributes */
export const svgCard = (layout, lane, attributes) => svgBox(placeOf(layout, lane), layout.hasClocks ? CLOCK_CARD : CARD, attributes);

/** Makes a shape act as a button. @param {SVGElement} shape @param {string} label @param {() => unknown} action */
export function svgTarget(shape, label, action) {
  Object.entries({ class: "target", role: "button", tabindex: "0", "aria-label": label }).forEach(([name, value]) => shape.setAttribute(name, value));
  shape.append(svg("title", {}, label));
  shape.onclick = action;
  shape.onkeydown = (event) => {
    if (event.key !== "Enter" && event.key !== " ") return;
    event.preventDefault();
    event.stopPropagation();
    action();
  };
  return shape;
}

/** @param {number} lane */
export const colourOf = (lane) => `var(--${NODE_COLOURS[lane % NODE_COLOURS.length]})`;

/** `turn` is a share of the circle, clockwise from the top. @param {number} turn @param {number} radius @returns {Point} */
const onCircle = (turn, radius) => [CENTRE + Math.sin(turn * 2 * Math.PI) * radius, CENTRE - Math.cos(turn * 2 * Math.PI) * radius];

/** @param {string} words @param {number} length */
export const shorten = (words, length) => (words.length > length ? `${words.slice(0, length - 1)}…` : words);

/** Places the nodes inside the ring, and the clients in the corners. Of a large cluster, only the busiest nodes are shown. @param {Story} story @returns {Layout} */
export function layoutOf({ run, messages, steps }) {
  const activity = run.lanes.map(() => 0);
  messages.forEach(({ from, to }) => ((activity[from] += 1), (activity[to] += 1)));
  const lanes = [...run.lanes.keys()].slice(0, -1);
  const nodes = lanes.slice(0, run.nodes).sort((one, other) => activity[other] - activity[one]).slice(0, CARDS_MAX).sort((one, other) => one - other);
  // A clock says something only next to another one.
  const hasClocks = nodes.length <= CLOCK_CARDS_MAX && new Set(steps.flatMap((step) => step.clocks || [])).size > 1;
  const radius = hasClocks ? 150 : 165;
  /** @type {Map<number, Point>} */
  const places = new Map(nodes.map((lane, index) => [lane, onCircle(index / nodes.length, nodes.length > 1 ? radius : 0)]));
  lanes.slice(run.nodes).filter((lane) => activity[lane]).forEach((lane, index) => places.set(lane, CORNERS[index % CORNERS.length]));
  return { nodes, places, hasClocks };
}

/** @param {Layout} layout @param {number} lane */
export const placeOf = ({ places }, lane) => places.get(lane) ?? /** @type {Point} */ ([CENTRE, CENTRE]);

/** @param {Layout} layout */
export const pairsOf = ({ nodes }) => nodes.flatMap((one) => nodes.filter((other) => one < other).map((other) => [one, other]));

/** Labels the key's partition inside the ring, or on its arc if a card is in the way. @param {Layout} layout @param {number} turn @param {number} partitions */
function drawKeyLabel(layout, turn, partitions) {
  const inside = onCircle(turn, RING_RADIUS - 28);
  const { width, height } = layout.hasClocks ? CLOCK_CARD : CARD;
  const isCovered = [...layout.places.values()].some(([x, y]) => Math.abs(x - inside[0]) < width / 2 + 14 && Math.abs(y - inside[1]) < height / 2 + 8);
  const fitsOnArc = partitions <= 16;
  return isCovered && fitsOnArc ? svgText("key", onCircle(turn + 0.018, RING_RADIUS), "inverse") : svgText("key", inside, "strong");
}

/** @param {Story} story @param {Layout} layout @param {Ring} ring @param {number | undefined} partition */
function drawPartitions({ run }, layout, { owners }, partition) {
  const stride = Math.max(1, owners.length / 128);
  const parts = [];
  for (let first = 0; first < owners.length; first += stride) {
    const isOfKey = partition !== undefined && first <= partition && partition < first + stride;
    const owner = owners[isOfKey ? partition : first];
    const [from, to] = [first + 0.03 * stride, first + 0.97 * stride].map((place) => onCircle(place / owners.length, RING_RADIUS).map((value) => value.toFixed(1)));
    const path = `M${from} A${RING_RADIUS},${RING_RADIUS} 0 0 1 ${to}`;
    parts.push(svg("path", { d: path, class: isOfKey ? "partition of-key" : "partition", style: `stroke: ${colourOf(owner)}` }));
    const middle = (first + stride / 2) / owners.length;
    if (owners.length <= 32) parts.push(svgText(run.lanes[owner], onCircle(middle, RING_RADIUS), isOfKey ? "inverse" : ""));
    if (isOfKey) parts.push(drawKeyLabel(layout, middle, owners.length));
  }
  return parts;
}

/** @param {Story} story @param {Layout} layout @param {number} lane @param {number} time @param {{homes: number[], fallbacks: number[]}} list */
function drawNode(story, layout, lane, time, { homes, fallbacks }) {
  const [x, y] = placeOf(layout, lane);
  const { run } = story;
  const isDown = isDownAt(run, lane, time);
  const halt = isDown ? "not running" : isUnstartedAt(run, lane, time) ? "not started" : isPaused(run, lane, time) ? "paused" : "";
  const role = homes.includes(lane) ? "primary" : fallbacks.includes(lane) ? "fallback" : "";
  const rank = role ? `${role} ${(role === "primary" ? homes : fallbacks).indexOf(lane) + 1}` : "";
  const { versions, clocks, siblings, hints, isInDoubt } = storedOn(story, lane, time);
  const count = siblings > 1 ? `${siblings} siblings` : "";
  const fits = versions.length <= VERSIONS_LENGTH_MAX;
  const note = halt || (isInDoubt ? "may be lost" : hints ? `hint for ${hints}` : fits ? count : "");
  const showsClocks = layout.hasClocks && fits && !isInDoubt && [1, 2].includes(clocks.length);
  /** @param {string} clock @param {number} row */
  const withClock = (clock, row) => svg("text", { x, y: y + 9 + 16 * row - 8 * clocks.length },
    svg("tspan", { class: "strong" }, versions.split("+")[row]), svg("tspan", { class: "clock" }, ` ${shorten(clock, CLOCK_LENGTH_MAX)}`));
  const plain = isInDoubt ? "?" : fits ? versions : count || shorten(versions, VERSIONS_LENGTH_MAX);
  const margin = layout.hasClocks ? 26 : 19;
  return [
    svgCard(layout, lane, { class: `card ${role} ${isDown ? "down" : ""}`, style: role ? `stroke: ${colourOf(lane)}` : "" }),
    svg("text", { x, y: y - margin }, svg("tspan", { class: "strong" }, run.lanes[lane]), svg("tspan", { class: "small" }, rank && ` ${rank}`)),
    ...(showsClocks ? clocks.map(withClock) : [svgText(plain, [x, y + 1], "strong")]),
    svgText(shorten(note, 14), [x, y + margin + 1], "warning"),
  ];
}

/** Draws a node with its ring, and a dot for each member that it knows. @param {Story} story @param {Layout} layout @param {number} lane @param {number} time */
function drawNodeView({ run }, layout, lane, time) {
  const [x, y] = placeOf(layout, lane);
  const view = viewOn(run, lane, time);
  const isDown = isDownAt(run, lane, time);
  const note = isPaused(run, lane, time) ? " paused" : view ? ` ring ${view.epoch}` : "";
  const shapes = [
    svgCard(layout, lane, { class: isDown ? "card down" : "card", style: view ? `stroke: ${colourOf(lane)}` : "" }),
    svg("text", { x, y: y - 15 }, svg("tspan", { class: "strong" }, run.lanes[lane]), note),
  ];
  if (isDown) return [...shapes, svgText("not running", [x, y + 13], "warning")];
  if (!view) return [...shapes, svgText("not started", [x, y + 13], "small")];

  const pitch = Math.min(22, (CARD.width - 8) / run.nodes);
  for (const member of view.members) {
    const cx = x + (member.lane - (run.nodes - 1) / 2) * pitch;
    shapes.push(svg("circle", { cx, cy: y + 13, r: pitch / 2 - 1, class: `belief ${beliefAbout(view, member.lane)}` }));
    shapes.push(svgText(String(member.lane + 1), [cx, y + 13], "inverse"));
  }
  return shapes;
}

/** @param {Story} story @param {Layout} layout */
function drawClients({ run }, { places }) {
  return CORNERS.flatMap((corner) => {
    const lanes = [...places.keys()].filter((lane) => places.get(lane) === corner);
    if (!lanes.length) return [];
    const name = lanes.length > 1 ? "clients" : run.lanes[lanes[0]];
    return [svgBox(corner, { width: 62, height: 40 }, { class: "card" }), svgText(name, corner, "strong")];
  });
}

/** @param {Layout} layout @param {ReturnType<typeof inFlight>[number]} flight */
function drawMessage(layout, { message, share, isLost }) {
  const from = placeOf(layout, message.from);
  const to = placeOf(layout, message.to);
  const length = Math.hypot(to[0] - from[0], to[1] - from[1]) || 1;
  // The label stays between the two cards, so that it does not hide what they store. Both are wider than tall.
  const flatness = ((to[0] - from[0]) / length) ** 2;
  const margin = Math.min(0.42, (56 + 52 * flatness) / length);
  const along = margin + share * (1 - 2 * margin);
  /** @type {Point} */
  const place = [from[0] + (to[0] - from[0]) * along, from[1] + (to[1] - from[1]) * along];
  const words = shorten(isLost ? `✗ ${labelOf(message)}` : labelOf(message), 18);
  const paint = `var(--${isLost ? "bad" : message.talk})`;
  return {
    path: svgLine(from, to, { class: "path moving", style: `stroke: ${paint}` }),
    label: svg("g", { class: "moving" }, svgBox(place, { width: 14 + 7.6 * words.length, height: 22 }, { style: `fill: ${paint}` }), svgText(words, place, "inverse")),
  };
}

/**
 * Returns the shapes of the picture, from back to front.
 * @param {Story} story @param {Layout} layout @param {number} time @param {"versions" | "views"} cards What the nodes show.
 */
export function drawScene(story, layout, time, cards) {
  const { run, key } = story;
  const ring = run.rings.findLast((each) => each.at <= Math.max(0, time));
  const partition = ring?.partitions[run.keys.indexOf(key)];
  const list = (partition === undefined ? undefined : ring?.lists[partition]) ?? { homes: [], fallbacks: [] };
  const links = pairsOf(layout).map(([one, other]) => svgLine(placeOf(layout, one), placeOf(layout, other), { class: isCut(run, one, other, time) ? "link cut" : "link" }));
  const visible = inFlight(story, time).filter(({ message }) => layout.places.has(message.from) || layout.places.has(message.to));
  const messages = visible.slice(-MOVING_MAX).map((flight) => drawMessage(layout, flight));
  const hidden = run.nodes - layout.nodes.length;
  return [
    ...(ring ? drawPartitions(story, layout, ring, partition) : []),
    ...links,
    ...messages.map((message) => message.path),
    ...(hidden ? [svgText(`${hidden} more ${hidden === 1 ? "node" : "nodes"}`, [CENTRE, CENTRE], "small")] : []),
    ...layout.nodes.flatMap((lane) => (cards === "views" ? drawNodeView(story, layout, lane, time) : drawNode(story, layout, lane, time, list))),
    ...drawClients(story, layout),
    ...messages.map((message) => message.label),
  ];
}
