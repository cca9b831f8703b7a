// The controls beside the ring that send a request, and change N, R and W.

import { button, byId, element, field } from "./dom.js";
import { playFrom } from "./ring_player.js";
import { busiestKey } from "./ring_story.js";
import { moment, state, views } from "./state.js";
import { addChange, changedQuorums, complain } from "./what_if.js";

/**
 * @typedef {{n: number, r: number, w: number}} Quorums
 * @typedef {{nodes: number, keys: string[], quorums: Quorums}} Controls `keys` is empty if no request can be added.
 */

const QUORUM_NAMES = /** @type {const} */ (["n", "r", "w"]);
const QUORUM_TITLES = { n: "Replicas of each key", r: "Replies that a get waits for", w: "Replies that a put waits for" };

/** @param {number} count @param {string} [prefix] */
const numberedOptions = (count, prefix = "") =>
  Array.from({ length: count }, (_, index) => element("option", { value: String(index + 1) }, `${prefix}${index + 1}`));

/** @param {"get" | "put"} kind @param {string[]} keys */
async function sendRequest(kind, keys) {
  const key = keys.indexOf(state.key || busiestKey(state.runs[0]));
  if (key < 0) return complain(`Choose one of the clients' keys, such as ${keys[0]}.`);
  const at_us = Math.max(0, moment());
  if (await addChange({ kind, key, node: Number(field("coordinator").value), at_us })) playFrom(at_us);
}

/** @param {Quorums} quorums @param {number} nodes */
function showQuorums(quorums, nodes) {
  for (const name of QUORUM_NAMES) {
    byId(`quorum-${name}`).replaceChildren(...numberedOptions(name === "n" ? nodes : quorums.n));
    field(`quorum-${name}`).value = String(quorums[name]);
  }
}

/** @param {Controls} controls */
export function startControls({ nodes, keys, quorums }) {
  let shown = quorums;
  const current = () => changedQuorums() ?? quorums;
  const labels = QUORUM_NAMES.map((name) =>
    element("label", { title: QUORUM_TITLES[name] }, `${name.toUpperCase()} `, element("select", { id: `quorum-${name}` })));
  const menus = element("p", { class: "row" }, ...labels);
  menus.onchange = async () => {
    const [n, r, w] = QUORUM_NAMES.map((name) => Number(field(`quorum-${name}`).value));
    if (await addChange({ kind: "quorums", n, r: Math.min(r, n), w: Math.min(w, n) })) playFrom(0);
    else showQuorums(current(), nodes);
  };
  const requests = element("p", { class: "row" },
    button(() => sendRequest("put", keys), { id: "send-put", title: "Read the key, then write it" }, "Put"),
    button(() => sendRequest("get", keys), { id: "send-get", title: "Read the key" }, "Get"),
    element("label", {}, "to ", element("select", { id: "coordinator", "aria-label": "Send to" }, ...numberedOptions(nodes, "n"))));
  byId("ring-controls").append(keys.length ? requests : "", menus);
  showQuorums(shown, nodes);
  // Undo and links change the quorums too. Refilling the menus in every frame would close an open one.
  views.push(() => {
    if (shown === current()) return;
    shown = current();
    showQuorums(shown, nodes);
  });
}
