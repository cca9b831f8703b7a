// The panel beside the ring that shows one mechanism in detail: carts, Merkle trees or membership.

import { address } from "./address.js";
import { cartCloseUp } from "./cart_picture.js";
import { button, byId, element } from "./dom.js";
import { membershipCloseUp } from "./membership.js";
import { merkleCloseUp } from "./merkle_picture.js";
import { changed, state } from "./state.js";

/** @import { CartAccess } from "./cart_story.js" */
/** @import { ClusterView } from "./membership.js" */
/** @import { PackedExchange } from "./merkle_story.js" */
/** @import { Message, Run, Step } from "./run.js" */
/**
 * @typedef {object} CloseUpData The data of `close_ups.rs`. Each list is ordered by time.
 * @property {Copy[]} copies
 * @property {PackedExchange[]} exchanges
 * @property {ClusterView[]} views
 * @property {CartAccess[]} carts
 *
 * @typedef {object} Copy The state of a key on a node, from `at` on.
 * @property {number} at
 * @property {number} lane
 * @property {string} key
 * @property {number} partition
 * @property {string} leaf The key's path in the Merkle tree, with one digit for each level.
 * @property {number} hash The hash of the key and its versions, or 0 if it has none.
 * @property {number[]} writes
 *
 * @typedef {object} CloseUp
 * @property {(Message | Step)[]} events What playback must not skip.
 * @property {(time: number) => (Node | string)[]} draw
 */

/** @type {Map<string, {title: string, open: (run: Run, data: CloseUpData, key: string) => CloseUp}>} */
const CLOSE_UPS = new Map([
  ["carts", { title: "Cart", open: cartCloseUp }],
  ["trees", { title: "Merkle trees", open: merkleCloseUp }],
  ["members", { title: "Membership", open: membershipCloseUp }],
]);

let defaultCloseUp = "";

/** Prepares the selected close-up. @param {Run} run @param {string} key @returns {CloseUp | undefined} */
export function openCloseUp(run, key) {
  const selected = CLOSE_UPS.get(state.closeUp);
  if (!selected) return undefined;
  if (!run.closeUps) return { events: [], draw: () => ["The changed run is too long for a close-up."] };
  return selected.open(run, run.closeUps, key);
}

/** @param {CloseUp | undefined} closeUp @param {number} time */
export function drawCloseUp(closeUp, time) {
  const panel = byId("close-up");
  const content = element("div", {}, ...(closeUp?.draw(time) ?? []));
  // Replacing the elements in every frame would swallow clicks, and close tooltips.
  if (content.isEqualNode(panel.firstChild)) return;

  const targets = () => [...panel.querySelectorAll("rect")].filter((shape) => shape.matches(".target"));
  const focused = targets().findIndex((target) => target === document.activeElement);
  panel.replaceChildren(content);
  targets()[focused]?.focus({ preventScroll: true });
}

/** Selects a close-up, or none if `name` is unknown. @param {string} name */
function selectCloseUp(name) {
  state.closeUp = CLOSE_UPS.has(name) ? name : "";
  document.body.toggleAttribute("data-close-up", Boolean(state.closeUp));
  for (const toggle of byId("close-ups").querySelectorAll("button")) {
    toggle.setAttribute("aria-pressed", String(toggle.value === state.closeUp));
  }
  changed();
}

export const closeUpAddress = () => (state.closeUp === defaultCloseUp ? "" : state.closeUp || "none");

/** @param {string} initial The close-up to show unless the address names one. */
export function startCloseUps(initial) {
  const data = state.runs[0].closeUps;
  if (!data) return;

  for (const [name, { title }] of CLOSE_UPS) {
    if (name === "carts" && !data.carts.length) continue;
    byId("close-ups").append(button(() => selectCloseUp(name === state.closeUp ? "" : name), { value: name }, title));
  }
  defaultCloseUp = initial;
  selectCloseUp(address.get("show") ?? initial);
}
