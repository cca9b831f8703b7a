// The controls beside the ring that send a request and change N, R and W, and where the ring goes after a change.

import { button, byId, element, field, showNumbered } from "./dom.js";
import { pauseAt, playFrom } from "./ring_player.js";
import { busiestKey } from "./ring_story.js";
import { moment, state } from "./state.js";
import { addChange, complain, followChanges, say, undo } from "./what_if.js";

/** @import { Change, Controls } from "./changed_run.js" */
/** @import { Action } from "./what_if.js" */

const QUORUM_NAMES = /** @type {const} */ (["n", "r", "w"]);
const QUORUM_TITLES = { n: "Replicas of each key", r: "Replies that a get waits for", w: "Replies that a put waits for" };

/** The keys to which the reader can send requests. @type {string[]} */
let clientKeys = [];

/** @param {"get" | "put"} kind */
function sendRequest(kind) {
  const key = clientKeys.indexOf(state.key || busiestKey(state.runs[0]));
  if (key < 0) return complain(`Choose one of the clients' keys, such as ${clientKeys[0]}.`);
  addChange({ kind, key, node: Number(field("coordinator").value), at_us: Math.max(0, moment()) });
}

/** @param {Controls} controls */
function showRingControls({ nodes, keys, quorums }) {
  clientKeys = keys;
  byId("requests").hidden = !keys.length;
  showNumbered("coordinator", nodes, "n");
  for (const name of QUORUM_NAMES) {
    showNumbered(`quorum-${name}`, name === "n" ? nodes : quorums.n);
    field(`quorum-${name}`).value = String(quorums[name]);
  }
}

/** Returns whether `change` is a fault that no request meets, so that the ring would show no effect. @param {Change} change */
function isUnnoticed(change) {
  if (!("lasts_ms" in change) || !clientKeys.length || field("gossip").checked || state.closeUp === "members") return false;
  const until = change.at_us + change.lasts_ms * 1e3;
  return !state.runs[state.runs.length - 1].all.requests.some(({ began, ended }) => began < until && change.at_us < ended);
}

/** @param {Action} action */
function followAction(action) {
  if (state.view !== "ring") return;
  if ("undone" in action) return pauseAt(action.undone?.playhead ?? state.playhead);

  const at = "at_us" in action.added ? action.added.at_us : 0;
  if (!isUnnoticed(action.added)) return playFrom(at);
  pauseAt(at);
  say("No client sends a request during this fault. Press Put or Get to send one now.");
}

export function startControls() {
  const menus = QUORUM_NAMES.map((name) => {
    const menu = element("select", { id: `quorum-${name}` });
    menu.onchange = () => addChange({ kind: "quorums", [name]: Number(field(menu.id).value) });
    return element("label", { title: QUORUM_TITLES[name] }, `${name.toUpperCase()} `, menu);
  });
  byId("ring-controls").append(
    element("p", { class: "row", id: "requests" },
      button(() => sendRequest("put"), { id: "send-put", title: "Read the key, then write it" }, "Put"),
      button(() => sendRequest("get"), { id: "send-get", title: "Read the key" }, "Get"),
      element("label", {}, "to ", element("select", { id: "coordinator", "aria-label": "Send to" }))),
    element("p", { class: "row" }, ...menus, button(undo, { id: "ring-undo" }, "Undo")));
  followChanges({ onAsked: () => pauseAt(state.playhead), onControls: showRingControls, onShown: followAction });
}
