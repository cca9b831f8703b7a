// Handles the keyboard, the pointer and the controls.

import { DASHES } from "./arrows.js";
import { factsOf } from "./details.js";
import { sheets, stepAt } from "./diagram.js";
import { button, byId, definitions, element, field } from "./dom.js";
import { choose, chooseKey, chooseSentence, find, fit, follow, go, nextDifference, show, showCause, spanAt, zoom, zoomToChosen } from "./moves.js";
import { forgetColours } from "./pen.js";
import { seek, showProjector, showView, stepRing, togglePlaying } from "./ring_player.js";
import { stepWith } from "./run.js";
import { changed, select, state } from "./state.js";
import { faultAt, stripAxis } from "./strip.js";
import { moveHere, save, takeAway, undo } from "./what_if.js";
import { seconds } from "./words.js";

/** @typedef {[key: string, words: string, action: (event: KeyboardEvent) => unknown]} Shortcut */

/** @param {1 | -1} by @param {KeyboardEvent} event */
const stepOn = (by, event) => state.view === "ring" ? stepRing(by) : go(by, (step) => !event.shiftKey || step.lane === (state.chosen?.step.lane ?? step.lane));

/** @param {KeyboardEvent} event */
const nextFault = (event) => go(event.shiftKey ? -1 : 1, (step) => step.what === "fault") || (choose(state.runs[0], stepWith(state.runs[0], state.runs[0].faults[0]?.seq)));

const openHelp = () => /** @type {HTMLDialogElement} */ (byId("shortcuts")).showModal();

/** @type {Shortcut[]} */
const SHORTCUTS = [
  ["v", "switch between the ring and the timeline", () => showView(state.view === "ring" ? "timeline" : "ring")],
  ["p", "play or pause the ring", togglePlaying],
  ["b", "a big ring, for a projector", () => showProjector(!("projector" in document.body.dataset))],
  ["j", "the next sentence of the cause", () => chooseSentence(state.sentence + 1)],
  ["k", "the previous sentence", () => chooseSentence(Math.max(0, state.sentence - 1))],
  ["c", "the whole cause", showCause],
  ["f", "the next fault; with Shift, the previous one", nextFault],
  ["ArrowRight", "the next event; with Shift, in the same lane", (event) => stepOn(1, event)],
  ["ArrowLeft", "the previous event", (event) => stepOn(-1, event)],
  ["Enter", "the other end of the message", follow],
  ["o", "only the key of this event", () => chooseKey(state.chosen?.step.keys[0] ?? "")],
  ["/", "find a write or a request", () => (showView("timeline"), field("find").select())],
  ["z", "zoom to this event", zoomToChosen],
  ["+", "zoom in; or scroll to zoom, and drag to pan", () => zoom(0.5)],
  ["-", "zoom out", () => zoom(2)],
  ["0", "the whole run", fit],
  ["Escape", "deselect the event, then the key", () => (state.chosen ? choose(state.runs[0], undefined) : chooseKey(""))],
  ["?", "this list", openHelp],
];

/** @type {Shortcut[]} */
const OF_EXPLORER = [
  ["x", "remove the selected fault", takeAway],
  ["m", "move it to the selected time", moveHere],
  ["n", "crash, pause or cut off a node at that time", () => byId("node").focus()],
  ["d", "the next difference between the runs", nextDifference],
  ["u", "undo the last change", undo],
  ["s", "save the changed run as a scenario", save],
];

/** @param {boolean} isExplorer */
export function listen(isExplorer) {
  const shortcuts = isExplorer ? [...SHORTCUTS, ...OF_EXPLORER] : SHORTCUTS, dialog = /** @type {HTMLDialogElement} */ (byId("shortcuts"));
  /** @param {string} key */
  const nameOf = (key) => element("kbd", {}, { ArrowRight: "→", ArrowLeft: "←" }[key] ?? (key.length === 1 ? key.toUpperCase() : key));
  dialog.append(definitions(shortcuts.map(([key, words]) => [nameOf(key), words])), button(() => dialog.close(), {}, "Close"));
  addEventListener("keydown", (event) => {
    const target = /** @type {HTMLElement} */ (event.target), isTyping = target.matches("input:not([type=checkbox], [type=range]), textarea, #setup select");
    if (event.key === "Escape" && (isTyping || target.matches("select"))) return target.blur();
    const isOfControl = isTyping || (target.matches("select, [type=range]") && /^Arrow|^Enter|^n$/.test(event.key)) || (event.key === "Enter" && target.matches("button, summary, a"));
    if (event.ctrlKey || event.metaKey || event.altKey || dialog.open || isOfControl) return;
    const shortcut = shortcuts.find(([key]) => key.toLowerCase() === (event.key === "=" ? "+" : event.key.toLowerCase()));
    if (shortcut) event.preventDefault();
    shortcut?.[2](event);
  });
  const actions = { back: () => go(-1), forth: () => go(1), in: () => zoom(0.5), out: () => zoom(2), fit, help: openHelp };
  Object.entries(actions).forEach(([id, action]) => (byId(id).onclick = action));
  listenToFields();
  listenToStrip();
  ["a", "b"].forEach((name, index) => listenToDiagram(byId(`diagram-${name}`), index));
  addEventListener("resize", changed);
  matchMedia("(prefers-color-scheme: dark)").onchange = () => (forgetColours(), changed());
}

export function switchTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  dataset.theme = isDark ? "light" : "dark";
  forgetColours();
  changed();
}

function listenToFields() {
  const [run] = state.runs, key = field("key"), word = field("find");
  /** @param {HTMLInputElement} input @param {string} problem */
  const refuse = (input, problem) => (input.setCustomValidity(problem), input.reportValidity());
  const keys = [...run.keys].sort(new Intl.Collator("en", { numeric: true }).compare);
  byId("keys").append(...keys.slice(0, 2000).map((value) => element("option", { value })));
  key.onchange = () => {
    const found = keys.find((it) => it === key.value) ?? keys.find((it) => it.endsWith(`/${key.value}`));
    if (refuse(key, key.value && !found ? "The run has no such key." : "")) chooseKey(found ?? "");
  };
  word.onkeydown = (event) => {
    if (event.key === "Enter" && word.value.trim()) refuse(word, find(word.value.trim()) ? "" : "No event mentions this.");
  };
  [key, word].forEach((input) => (input.oninput = () => input.setCustomValidity("")));
  const used = new Set(run.all.messages.map((message) => message.talk));
  for (const talk of run.talks.filter((it) => used.has(it))) {
    const check = /** @type {HTMLInputElement} */ (element("input", { type: "checkbox", id: `talk-${talk}` }));
    check.onchange = () => (state.hiddenTalks[check.checked ? "delete" : "add"](talk), select());
    const line = document.createElementNS("http://www.w3.org/2000/svg", "svg"), path = document.createElementNS(line.namespaceURI, "path");
    Object.entries({ d: "M0 4H22", stroke: `var(--${talk})`, "stroke-width": "2", "stroke-dasharray": DASHES[talk].join(" ") }).forEach(([name, value]) => path.setAttribute(name, value));
    Object.entries({ width: "24", height: "8" }).forEach(([name, value]) => line.setAttribute(name, value));
    line.append(path);
    byId("talks").append(element("label", {}, check, line, { trees: "Merkle trees", membership: "gossip", reap: "reaping" }[talk] ?? talk));
  }
}

export function showFilters() {
  if (document.activeElement !== byId("key")) field("key").value = state.key;
  byId("talks").querySelectorAll("input").forEach((check) => (check.checked = !state.hiddenTalks.has(check.id.slice("talk-".length))));
}

/** @param {string} words @param {PointerEvent} event */
function showTip(words, { clientX, clientY }) {
  const tip = byId("tip");
  [tip.hidden, tip.textContent] = [!words, words];
  tip.style.left = `${Math.max(4, Math.min(innerWidth - tip.offsetWidth - 8, clientX + 14))}px`;
  tip.style.top = `${clientY + 16 + tip.offsetHeight > innerHeight ? clientY - tip.offsetHeight - 10 : clientY + 16}px`;
}

function listenToStrip() {
  const strip = byId("strip");
  strip.onpointerleave = (event) => showTip("", event);
  strip.onpointerdown = strip.onpointermove = (event) => {
    const { run, fault } = faultAt(event.offsetX, event.offsetY) ?? {}, time = stripAxis().time(event.offsetX), { from, to } = spanAt(time);
    showTip(fault ? `${seconds(fault.at)}: ${fault.name}\n${fault.text}` : "", event);
    if (run && fault && event.type === "pointerdown") choose(run, stepWith(run, fault.seq));
    else if (event.buttons && !fault && state.view === "ring") seek(time);
    else if (event.buttons && !fault) show(time - (to - from) / 2, time + (to - from) / 2);
  };
}

/** @param {HTMLElement} canvas @param {number} index */
function listenToDiagram(canvas, index) {
  /** @type {{x: number, from: number, to: number, hasMoved: boolean} | undefined} */
  let drag;
  canvas.onpointerdown = (event) => {
    drag = { x: event.offsetX, ...spanAt(sheets[index].axis.time(event.offsetX)), hasMoved: false };
    canvas.setPointerCapture(event.pointerId);
  };
  canvas.onpointermove = (event) => {
    const sheet = sheets[index], step = drag ? undefined : stepAt(sheet, event.offsetX, event.offsetY);
    showTip(step ? [seconds(step.at, 6), ...step.keys.slice(0, 4), ...factsOf(sheet.run, step).map((fact) => fact.join(" "))].join("\n") : "", event);
    if (step?.message !== state.hovered) changed();
    state.hovered = step?.message;
    if (!drag || !(drag.hasMoved ||= Math.abs(event.offsetX - drag.x) > 3)) return;
    const by = ((drag.x - event.offsetX) / canvas.clientWidth) * (drag.to - drag.from);
    show(drag.from + by, drag.to + by);
  };
  canvas.onpointerup = (event) => {
    if (drag && !drag.hasMoved) choose(sheets[index].run, stepAt(sheets[index], event.offsetX, event.offsetY));
    drag = undefined;
  };
  canvas.onpointercancel = canvas.onpointerleave = (event) => ((drag = undefined), showTip("", event));
  canvas.addEventListener("wheel", (event) => {
    event.preventDefault();
    const time = sheets[index].axis.time(event.offsetX), { from, to } = spanAt(time);
    const by = ((event.shiftKey ? event.deltaX || event.deltaY : event.deltaX) / canvas.clientWidth) * (to - from);
    if (by) show(from + by, to + by);
    else zoom(1.002 ** event.deltaY, time);
  }, { passive: false });
}
