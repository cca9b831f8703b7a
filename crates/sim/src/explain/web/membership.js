// Draws what each node believes about the members and the ring, so that a reader sees news spread.

import { element } from "./dom.js";
import { colourOf } from "./ring_picture.js";
import { beliefAbout, viewOn } from "./ring_story.js";
import { isDownAt } from "./run.js";
import { counted } from "./words.js";

/** @import { CloseUp, CloseUpData } from "./close_up.js" */
/** @import { Run } from "./run.js" */
/**
 * @typedef {object} ClusterView What a node believes, from `at` on.
 * @property {number} at
 * @property {number} lane
 * @property {number | null} peer The node whose message led to this view.
 * @property {number} epoch
 * @property {string} version The ring's identity. Two rings can have the same epoch.
 * @property {string} phase
 * @property {number[]} owners
 * @property {{lane: number, status: string, liveness: "alive" | "suspected" | "down"}[]} members
 */

/** Describes the first disagreement among the running nodes. @param {Run} run @param {number[]} lanes @param {number} time */
function membershipCaption(run, lanes, time) {
  const views = lanes.filter((lane) => !isDownAt(run, lane, time)).flatMap((lane) => viewOn(run, lane, time) ?? []);
  if (!views.length) return "No node is running.";
  const share = (/** @type {ClusterView[]} */ some) => `${some.length} of ${counted(views.length, "running node")}`;

  for (const lane of lanes.toReversed()) {
    const informed = views.filter((view) => beliefAbout(view, lane) !== "unknown");
    if (informed.length && informed.length < views.length) return `${run.lanes[lane]} is known to ${share(informed)}.`;
  }

  const newest = views.reduce((best, view) => (view.epoch > best.epoch ? view : best));
  const current = views.filter((view) => view.version === newest.version);
  if (current.length < views.length) return `Ring ${newest.epoch} has reached ${share(current)}.`;

  for (const lane of lanes) {
    const name = run.lanes[lane], isDown = isDownAt(run, lane, time);
    const holding = (/** @type {string} */ belief) => views.filter((view) => beliefAbout(view, lane) === belief);
    const doubts = [];
    if (holding("down").length) doubts.push(`marked as down by ${share(holding("down"))}`);
    if (holding("suspected").length) doubts.push(`suspected by ${share(holding("suspected"))}`);
    if (doubts.length) return `${name} is ${isDown ? "not running, and is" : "running, but is"} ${doubts.join(", and ")}.`;
    if (isDown && holding("up").length) return `${name} is not running, but no node has it marked as down.`;
  }

  for (const lane of lanes) {
    if (new Set(views.map((view) => beliefAbout(view, lane))).size > 1) return `The news of ${run.lanes[lane]}'s status is still spreading.`;
  }
  return `All running nodes know the same members, and have ring ${newest.epoch}.`;
}

/** @param {ClusterView} view */
function drawKnownRing({ epoch, phase, owners }) {
  const partitions = owners.map((owner) => element("span", { style: `background: ${colourOf(owner)}` }));
  return [element("b", {}, String(epoch)), element("small", {}, ` ${phase}`), element("div", { class: "owners" }, ...partitions)];
}

/** Draws one node's row. @param {Run} run @param {ClusterView[]} views All views so far. @param {number[]} lanes @param {number} lane @param {number} time */
function drawBeliefs(run, views, lanes, lane, time) {
  const name = element("th", { scope: "row" }, element("b", { style: `color: ${colourOf(lane)}` }, run.lanes[lane]));
  const view = viewOn(run, lane, time);
  if (!view) return element("tr", {}, name, element("td", { colspan: String(lanes.length + 1), class: "faint" }, "not started"));

  const isLatest = view.at === views.at(-1)?.at;
  const before = views.findLast((earlier) => earlier.lane === lane && earlier.at < view.at);
  const compared = isLatest && before ? before : view;
  const isDown = isDownAt(run, lane, time);
  if (isDown) name.append(element("small", { class: "red" }, "not running"));
  else if (compared !== view && view.peer !== null) name.append(element("small", {}, `from ${run.lanes[view.peer]}`));

  const cells = lanes.map((member) => {
    const belief = beliefAbout(view, member);
    const news = belief === beliefAbout(compared, member) ? "" : "news";
    return element("td", { class: `belief ${belief} ${news}` }, belief === "unknown" ? "?" : belief);
  });
  const age = views.some((other) => other.epoch > view.epoch) ? "outdated" : "";
  const ring = element("td", { class: `${age} ${view.version === compared.version ? "" : "news"}` }, ...drawKnownRing(view));
  return element("tr", { class: isDown ? "stopped" : "" }, name, ...cells, ring);
}

/** @param {Run} run @param {CloseUpData} data @returns {CloseUp} */
export function membershipCloseUp(run, data) {
  const lanes = [...run.lanes.keys()].slice(0, run.nodes);
  const arrivals = new Set(data.views.map(({ peer, lane, at }) => `${peer} ${lane} ${at}`));
  const messages = run.all.messages.filter(({ from, to, heard, talk }) => talk === "membership" && arrivals.has(`${from} ${to} ${heard}`));
  const changes = new Set(data.views.map(({ lane, at }) => `${lane} ${at}`));
  const notes = run.all.steps.filter(({ what, lane, at }) => what === "note" && changes.has(`${lane} ${at}`));

  /** @type {CloseUp["draw"]} */
  function draw(time) {
    const views = data.views.filter((view) => view.at <= time);
    const titles = [...lanes.map((lane) => run.lanes[lane]), "ring"].map((title) => element("th", { scope: "col" }, title));
    const rows = lanes.map((lane) => drawBeliefs(run, views, lanes, lane, time));
    return [
      element("h2", {}, "What each node knows"),
      element("p", { class: "caption" }, membershipCaption(run, lanes, time)),
      element("div", { class: "beliefs" }, element("table", {}, element("tr", {}, element("th", {}, "about"), ...titles), ...rows)),
      element("p", { class: "faint" },
        "Each row is one node's view, in which ? is an unknown node, up is a member that answers, and down is one that answers neither directly nor through others. The latest news is outlined. The bar shows who owns the partitions in that node's ring, and is pale if a newer ring exists."),
    ];
  }
  return { events: [...messages, ...notes], draw };
}
