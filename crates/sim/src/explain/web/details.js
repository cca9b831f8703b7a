// The right column: the selected event, what each node holds at that time, and the key's preference list.

import { placeOfKey } from "./diagram.js";
import { button, byId, definitions, element, table } from "./dom.js";
import { chooseKey, follow } from "./moves.js";
import { lowerBound } from "./run.js";
import { state } from "./state.js";
import { duration, seconds } from "./words.js";

/** @import { Run, Step } from "./run.js" */

/** @param {Run} run @param {Step} step @returns {[string, string][]} */
export function factsOf(run, { message, text, what, seq }) {
  if (!message) return [["what", what === "fault" ? `${run.faults.find((fault) => fault.seq === seq)?.name} (${text})` : text]];
  const after = duration(message.heard - message.sent);
  const fates = { heard: `arrived after ${after}`, unheard: `arrived after ${after}, but the receiver was not running` };
  /** @type {[string, string][]} */
  const facts = [
    [message.kind, `${run.lanes[message.from]} → ${run.lanes[message.to]}`],
    ["content", text],
    ["outcome", message.fate === "heard" || message.fate === "unheard" ? fates[message.fate] : message.fate],
    ["request", message.request],
  ];
  return facts.filter(([, value]) => value);
}

/** @type {unknown[]} */
let shownFor = [];

export function showDetails() {
  const choice = [state.chosen?.step, state.key, state.runs[1]];
  showPlacement();
  // Rebuilding the elements would make the reader lose the keyboard focus.
  if (choice.every((part, index) => part === shownFor[index])) return;
  shownFor = choice;
  byId("holds").replaceChildren(...holdings());
  if (!state.chosen) {
    byId("details").replaceChildren(element("p", { class: "faint" }, "Click an event or press → to see its details."));
    return;
  }
  const { run, step } = state.chosen, which = state.runs.length > 1 ? `${"AB"[state.runs.indexOf(run)]}, ` : "";
  const keys = step.keys.slice(0, 8).flatMap((key) => [button(() => chooseKey(key), { class: "link" }, key), " "]);
  byId("details").replaceChildren(
    element("h2", {}, `${seconds(step.at, 6)} at ${run.lanes[step.lane]} `, element("span", {}, `· ${which}event ${step.seq}`)),
    definitions([...factsOf(run, step), .../** @type {[string, Node][]} */ (keys.length ? [["key", element("span", {}, ...keys)]] : [])]),
    step.message?.steps.length === 2 ? button(follow, {}, "Other end ", element("kbd", {}, "Enter")) : "",
  );
}

/** A fault can change a disk without an update, so the table also lists each node's faults since its last update. */
function holdings() {
  const { chosen } = state, key = state.key || (chosen?.step.keys.length === 1 ? chosen.step.keys[0] : "");
  if (!chosen || !key) return [];
  const columns = state.runs.map((run) => {
    const { steps } = run.all, cells = new Map();
    const end = run === chosen.run && state.runs.length === 1 ? lowerBound(steps, chosen.step.seq + 1, (each) => each.seq) : lowerBound(steps, chosen.step.at + 1, (each) => each.at);
    for (let at = end - 1; at >= 0; at -= 1) {
      const step = steps[at];
      if (step.siblings < 0 || cells.has(step.lane) || step.keys[0] !== key) continue;
      const since = run.faults.filter((fault) => fault.seq > step.seq && fault.at <= chosen.step.at && fault.nodes.includes(step.lane) && /disk|record/.test(fault.name));
      cells.set(step.lane, [step.holds, ...since.map((fault) => fault.name)].join("; then "));
    }
    return cells;
  });
  const lanes = [...new Set(columns.flatMap((cells) => [...cells.keys()]))].sort((one, other) => one - other);
  const names = state.runs.reduce((most, run) => (run.nodes > most.nodes ? run : most)).lanes;
  const rows = lanes.map((lane) => [names[lane], ...columns.map((cells) => cells.get(lane) ?? "nothing")]);
  return rows.length ? [element("h2", {}, `Last stored for ${key}`), table(state.runs.length > 1 ? ["", "A", "B"] : [], rows)] : [];
}

function showPlacement() {
  const run = state.view === "ring" ? state.runs[state.runs.length - 1] : (state.chosen?.run ?? state.runs[0]);
  const which = state.runs.length > 1 ? `In ${"AB"[state.runs.indexOf(run)]}, ` : "";
  const { ring, partition, homes = [], fallbacks = [] } = placeOfKey(run);
  byId("placement").hidden = !ring || partition === undefined;
  /** @param {number[]} lanes */
  const names = (lanes) => lanes.map((lane) => run.lanes[lane]).join(" ") || "none";
  byId("ring-says").textContent =
    `${which}${state.key} is in partition ${partition} of ${ring?.owners.length}. Primary replicas: ${names(homes)}. Fallbacks: ${names(fallbacks)}.`;
}
