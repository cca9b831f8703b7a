// Plays the ring view: its controls, its narration, and the clicks that add faults.

import { address, setAddress } from "./address.js";
import { closeUpAddress, drawCloseUp, openCloseUp } from "./close_up.js";
import { byId, element, field, prose } from "./dom.js";
import { choose, chooseKey } from "./moves.js";
import { drawScene, layoutOf, pairsOf, placeOf, svg, svgCard, svgLine, svgTarget } from "./ring_picture.js";
import { busiestKey, explainPlacement, isStored, narrateMoment, playingTime, simulatedTime, storyOf } from "./ring_story.js";
import { lowerBound } from "./run.js";
import { changed, state } from "./state.js";
import { addFault, canChange } from "./what_if.js";
import { isLesson } from "./why.js";
import { seconds } from "./words.js";

/** @import { CloseUp } from "./close_up.js" */
/** @import { Layout } from "./ring_picture.js" */
/** @import { Story } from "./ring_story.js" */
/** @import { Step } from "./run.js" */
/** @import { Head } from "./why.js" */

const NARRATED_MAX = 6;
const SIMULTANEOUS_MAX = 12;

const player = {
  isPlaying: false,
  /** The time of the last frame, in milliseconds. */
  frameAt: 0,
  /** @type {{story: Story, layout: Layout, closeUp: CloseUp | undefined, closeUpName: string} | undefined} */
  current: undefined,
  /** The selected event that the playhead has last moved to. @type {Step | undefined} */
  followed: undefined,
};

/** Returns the story of the latest run and the selected key. */
function currentStory() {
  const run = state.runs[state.runs.length - 1];
  const key = state.key || busiestKey(run);
  const hasGossip = field("gossip").checked;
  const known = player.current?.story;
  if (player.current?.closeUpName === state.closeUp && known?.run === run && known.key === key && known.hasGossip === hasGossip) return player.current;
  const closeUp = openCloseUp(run, key);
  const story = storyOf(run, key, hasGossip, new Set(closeUp?.events));
  const layout = layoutOf(story);
  const isSameLayout = String(player.current?.layout.nodes) === String(layout.nodes) && player.current?.layout.hasClocks === layout.hasClocks;
  player.current = { story, layout, closeUp, closeUpName: state.closeUp };
  // New targets would make the reader lose the keyboard focus.
  if (!isSameLayout) createTargets(story, layout);
  return player.current;
}

/** Creates the places where a click or a key adds a fault. @param {Story} story @param {Layout} layout */
function createTargets({ run }, layout) {
  /** @param {SVGElement} shape @param {string} label @param {Parameters<typeof addFault>[0]} fault */
  const target = (shape, label, fault) => svgTarget(shape, label, () => addFault(fault));
  const links = pairsOf(layout).map(([one, other]) =>
    target(svgLine(placeOf(layout, one), placeOf(layout, other), {}), `Cut the link between ${run.lanes[one]} and ${run.lanes[other]}`, { kind: "cut_link", nodes: [one + 1, other + 1] }));
  const nodes = layout.nodes.map((lane) => target(svgCard(layout, lane, {}), `Crash ${run.lanes[lane]}`, { kind: "crash", node: lane + 1 }));
  byId("ring-picture").replaceChildren(svg("g", { class: "scene", id: "scene" }), svg("g", { class: "scene" }, ...(canChange() ? [...links, ...nodes] : [])));
}

export function drawRing() {
  if (state.view !== "ring") return;
  const { story, layout, closeUp } = currentStory();
  if (state.chosen && state.chosen.step !== player.followed) state.playhead = state.chosen.step.at;
  player.followed = state.chosen?.step;
  state.playhead = Math.max(story.times[0], Math.min(state.playhead, story.times[story.times.length - 1]));
  // A fault that is added now gets a whole number of microseconds, and must not lie ahead of the picture.
  if (!player.isPlaying) state.playhead = Math.round(state.playhead);
  const cards = state.closeUp === "members" && story.run.closeUps ? "views" : "versions";
  byId("scene").replaceChildren(...drawScene(story, layout, state.playhead, cards));
  drawCloseUp(closeUp, state.playhead);
  byId("ring-run").hidden = !byId("title-b").textContent;
  byId("ring-run").textContent = byId("title-b").textContent;
  const label = player.isPlaying ? "Pause " : "Play ";
  if (byId("play").firstChild?.textContent !== label) byId("play").replaceChildren(label, element("kbd", {}, "P"));
  byId("clock").textContent = seconds(Math.max(0, state.playhead));
  Object.assign(field("position"), { max: story.seconds[story.seconds.length - 1], value: playingTime(story, state.playhead) });
  const clicks = canChange() ? " Click a node to crash it, or a link to cut it." : "";
  const names = story.dotNames.size ? "v1 is the key's first version" : "w1 is the run's first write";
  const clocks = layout.hasClocks
    ? " Beside a version is its vector clock: n1:2 covers the first two writes that n1 coordinated, and (n1:2) only the second. n1′ is n1 counting anew, as after a restart."
    : "";
  byId("ring-rule").textContent = explainPlacement(story, state.playhead);
  const nodes = cards === "views"
    ? "Each node shows its ring, and a dot for each member that it knows, in the colours of the table."
    : `Each node shows its place in the preference list of ${story.key || "a key"}, and the versions that it stores: ${names}.${clocks} A question mark means that the node has not stored the key since a disk fault.`;
  byId("ring-legend").textContent = `The outer arcs are the partitions, coloured by their owner. ${nodes} Idle time is skipped.${clicks}`;
  showNarration(story);
}

/** @param {Story} story */
function showNarration(story) {
  const { steps } = story;
  const lines = [];
  // Each moment is told in full, because the picture shows all that happens in it.
  for (let end = lowerBound(steps, Math.floor(state.playhead) + 1, (step) => step.at); end > 0 && lines.length < NARRATED_MAX; ) {
    const first = lowerBound(steps, steps[end - 1].at, (step) => step.at);
    const sentences = narrateMoment(story, steps.slice(first, end)).toReversed();
    /** @type {string} */
    const style = lines.length ? "" : "now";
    lines.push(...sentences.slice(0, lines.length ? NARRATED_MAX - lines.length : SIMULTANEOUS_MAX).map((words) => element("li", { class: style }, words)));
    end = first;
  }
  byId("narration").replaceChildren(...lines);
}

/** @param {number} now */
function advance(now) {
  if (!player.isPlaying) return;
  const { story } = currentStory();
  // A hidden tab gets no frames, and must not jump ahead afterwards.
  const elapsed = Math.max(0, Math.min(0.25, (now - player.frameAt) / 1000));
  const played = playingTime(story, state.playhead) + elapsed * Number(field("speed").value);
  player.frameAt = now;
  state.playhead = simulatedTime(story, played);
  player.isPlaying = played < story.seconds[story.seconds.length - 1];
  changed();
  requestAnimationFrame(advance);
}

export function togglePlaying() {
  if (state.view !== "ring") showView("ring");
  const { times } = currentStory().story;
  player.isPlaying = !player.isPlaying;
  if (player.isPlaying && state.playhead >= times[times.length - 1]) state.playhead = times[0];
  player.frameAt = performance.now();
  requestAnimationFrame(advance);
  changed();
}

/** Pauses at the next moment with an event, in the direction `by`. @param {1 | -1} by */
export function stepRing(by) {
  const { run, steps } = currentStory().story;
  player.isPlaying = false;
  const step = steps[by > 0 ? lowerBound(steps, Math.floor(state.playhead) + 1, (each) => each.at) : lowerBound(steps, Math.ceil(state.playhead), (each) => each.at) - 1];
  if (step) {
    choose(run, step);
    state.playhead = step.at;
  }
  changed();
}

/** Moves the ring to a simulated time. @param {number} time */
export function seek(time) {
  state.playhead = time;
  changed();
}

/** Moves the ring to a simulated time, and stops there. @param {number} time */
export function pauseAt(time) {
  player.isPlaying = false;
  seek(time);
}

/** Moves the ring to a simulated time, and plays from there. @param {number} time */
export function playFrom(time) {
  seek(time);
  if (!player.isPlaying && !matchMedia("(prefers-reduced-motion: reduce)").matches) togglePlaying();
}

/** @param {"ring" | "timeline"} view */
export function showView(view) {
  state.view = view;
  player.isPlaying &&= view === "ring";
  if (view === "ring" && !state.key) chooseKey(busiestKey(state.runs[0]));
  document.body.dataset.view = view;
  byId("to-ring").setAttribute("aria-pressed", String(view === "ring"));
  byId("to-timeline").setAttribute("aria-pressed", String(view === "timeline"));
  changed();
}

/** @param {boolean} isOn */
export function showProjector(isOn) {
  document.body.toggleAttribute("data-projector", isOn);
  byId("projector").setAttribute("aria-pressed", String(isOn));
  setAddress({ projector: isOn ? "on" : "" });
  changed();
}

/** Returns the ring's parts of the address. A playing ring has no fixed time. */
export function ringAddress() {
  const gossip = field("gossip").checked === field("gossip").defaultChecked ? "" : field("gossip").checked ? "on" : "off";
  return { time: state.view === "ring" && !player.isPlaying ? Math.round(state.playhead) / 1e6 : "", gossip, show: closeUpAddress() };
}

/** A failure opens in the timeline, at its cause. A passing run opens in the ring. @param {Head} head */
export function startRing(head) {
  const [run] = state.runs;
  const paragraphs = head.about.split("\n\n").filter(Boolean);
  byId("ring-about").append(...paragraphs.map((text) => element("p", { class: text.startsWith("Try it:") ? "exercise" : "" }, ...prose(text))));
  byId("legend").toggleAttribute("open", !isLesson(head));
  byId("to-ring").onclick = () => showView("ring");
  byId("to-timeline").onclick = () => showView("timeline");
  byId("projector").onclick = () => showProjector(!("projector" in document.body.dataset));
  if (address.has("projector")) showProjector(true);
  byId("play").onclick = togglePlaying;
  byId("rewind").onclick = () => pauseAt(currentStory().story.times[0]);
  byId("step-back").onclick = () => stepRing(-1);
  byId("step-forth").onclick = () => stepRing(1);
  field("position").oninput = () => seek(simulatedTime(currentStory().story, field("position").valueAsNumber));
  field("gossip").onchange = changed;
  // Without any data, gossip is all there is to see.
  field("gossip").defaultChecked = !isStored(run, state.key || busiestKey(run));
  if (address.has("gossip")) field("gossip").checked = address.get("gossip") === "on";
  const prefersRing = !run.cause && run.rings.length > 0 && !["event", "at"].some((name) => address.has(name));
  const isRing = address.has("view") ? address.get("view") === "ring" : prefersRing;
  showView(isRing ? "ring" : "timeline");
  const time = Number(address.get("time") ?? NaN) * 1e6;
  if (Number.isFinite(time)) {
    player.followed = state.chosen?.step;
    seek(Math.round(time));
  } else if (isRing && !matchMedia("(prefers-reduced-motion: reduce)").matches) {
    togglePlaying();
  }
}
