// The ring diagram. Each partition is a sector, with its owner on the outside and its other homes further in.

import { presentMembers, summaryOf } from "./data.js";
import { counted, element, note, shape, show, span } from "./dom.js";

/** @import { Overview } from "./data.js" */
/** @import { Child } from "./dom.js" */

const COLOURS = 8;
const [OUTER, INNER] = [150, 72];
/** With more partitions, the lines between them would hide the colours. */
const PARTED_MAX = 256;

/** @param {Overview} overview @param {string} name */
function classesOf(overview, name) {
  const colour = overview.cluster.members.findIndex((member) => member.name === name) % COLOURS;
  return `c${colour}${summaryOf(overview, name)?.error ? " silent" : ""}`;
}

/** @param {Overview} overview @param {string} name */
export const named = (overview, name) => span("", span(`swatch ${classesOf(overview, name)}`), name);

/** Links to a member's own status page, if other machines can open it. @param {Overview} overview @param {string} name @param {Child} text */
export const pageLink = ({ pages }, name, text) => (Object.hasOwn(pages, name) ? element("a", { href: pages[name] }, text) : text);

/** @param {number} partition @param {number} partitions @param {number} outer @param {number} inner */
function sector(partition, partitions, outer, inner) {
  const point = (/** @type {number} */ step, /** @type {number} */ radius) => {
    const angle = (2 * Math.PI * (partition + step)) / partitions;
    return `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;
  };
  // A single arc cannot draw a full circle, which a ring with one partition needs, so each edge uses two.
  const arcs = (/** @type {number} */ radius, /** @type {number} */ end) =>
    [0.5, end].map((step) => `A${radius} ${radius} 0 0 ${end} ${point(step, radius)}`).join("");
  return `M${point(0, outer)}${arcs(outer, 1)}L${point(1, inner)}${arcs(inner, 0)}Z`;
}

/** Returns the sectors of each member as one path. @param {Overview} overview */
function pathsOf({ cluster: { ring } }) {
  /** @type {Map<string, string>} */
  const paths = new Map();
  const add = (/** @type {string} */ name, /** @type {string} */ path) => paths.set(name, (paths.get(name) ?? "") + path);
  ring.homes.forEach((homes, partition) => {
    const width = (OUTER - INNER) / homes.length;
    homes.forEach((name, place) => add(name, sector(partition, ring.homes.length, OUTER - place * width, OUTER - (place + 1) * width + 1.5)));
    const next = ring.next_owners?.[partition];
    if (next !== undefined && next !== homes[0]) add(next, sector(partition, ring.homes.length, OUTER + 12, OUTER + 5));
  });
  return paths;
}

/** @param {Overview} overview @param {{ member?: string, partition?: number }} chosen */
export function showRing(overview, chosen) {
  const { ring } = overview.cluster;
  const partitions = ring.homes.length;
  const groups = [...pathsOf(overview)].map(([name, d]) => {
    const dim = chosen.member !== undefined && chosen.member !== name ? " dim" : "";
    return shape("g", { class: classesOf(overview, name) + dim }, shape("title", {}, name), shape("path", { d }));
  });
  const mark = chosen.partition === undefined ? [] : [shape("path", { class: "chosen", d: sector(chosen.partition, partitions, OUTER + 2, INNER - 1) })];
  const words = [counted(partitions, "partition"), `n = ${ring.n}`, `epoch ${ring.epoch}, ${ring.phase}`];
  const texts = words.map((text, line) => shape("text", { y: 18 * line - 14 }, text));
  const label = `The ring: ${words.join(", ")}. The members table lists each member's share.`;
  const attributes = { viewBox: "-165 -165 330 330", role: "img", "aria-label": label, class: partitions <= PARTED_MAX ? "parted" : "" };
  show("ring", shape("svg", attributes, ...groups, ...mark, ...texts));
  const buttons = presentMembers(overview).map(({ name }) =>
    element("button", { id: `member-${name}`, value: name, "aria-pressed": String(name === chosen.member) }, named(overview, name)),
  );
  const next = ring.next_owners ? " The marks around the ring are new owners." : "";
  show("legend", ...buttons, note(`Each sector is a partition: its owner outside, its other homes inside. Hollow: no answer.${next}`));
}
