// The reader's selection, and the redrawing of the page when it changes.

/** @import { Run, Step, Message } from "./run.js" */
/** @typedef {{from: number, to: number}} Span */

export const state = {
  /** The original run, and the changed one if there is one. @type {Run[]} */
  runs: [],
  /** The selected key, or empty to show all keys. */
  key: "",
  /** Gossip and Merkle trees cause constant traffic that is rarely of interest. */
  hiddenTalks: new Set(["membership", "trees"]),
  /** The time ranges in view. The axis skips the time between them. @type {Span[]} */
  spans: [],
  /** @type {{run: Run, step: Step} | undefined} */
  chosen: undefined,
  /** @type {Message | undefined} */
  hovered: undefined,
  /** The index of the selected sentence in the cause, or -1. */
  sentence: -1,
  /** The time of the first difference between the two runs, or -1. */
  firstDifference: -1,
  /** @type {"ring" | "timeline"} */
  view: "timeline",
  /** The time that the ring shows. */
  playhead: 0,
  /** The name of the close-up beside the ring, or empty. */
  closeUp: "",
};

/** @type {(() => void)[]} */
export const views = [];
let frame = 0;

export function render() {
  frame = 0;
  views.forEach((view) => view());
}

export function changed() {
  frame ||= requestAnimationFrame(render);
}

/** Faults, starts and stops affect every key on a node. */
const OF_WHOLE_NODE = new Set(["fault", "peace", "up", "down"]);

export function select() {
  const { key, hiddenTalks } = state;
  /** @param {{keys: string[]}} item */
  const isOfKey = (item) => !key || item.keys.includes(key);
  /** @param {Message} message */
  const isShown = (message) => !hiddenTalks.has(message.talk) && isOfKey(message);
  for (const run of state.runs) {
    const messages = run.all.messages.filter(isShown);
    run.shown = {
      messages,
      steps: run.all.steps.filter((step) => (step.message ? isShown(step.message) : isOfKey(step) || OF_WHOLE_NODE.has(step.what))),
      requests: run.all.requests.filter(isOfKey),
      longest: messages.reduce((most, message) => Math.max(most, message.heard - message.sent), 0),
    };
  }
  changed();
}

/** @returns {Span} */
export const wholeRun = () => ({ from: state.runs[0].begin, to: Math.max(...state.runs.map((run) => run.end)) });

/** @returns {Span} */
export const inView = () => ({ from: state.spans[0].from, to: state.spans[state.spans.length - 1].to });

/** Returns the time that the ring shows. In the timeline, it is that of the selected event, or else the middle of the view. */
export function moment() {
  if (state.view === "ring") return Math.round(state.playhead);
  return state.chosen?.step.at ?? Math.round((inView().from + inView().to) / 2);
}
