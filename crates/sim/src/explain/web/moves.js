// Navigation of the view and the selection: by time, by event, along the cause, and between differences.

import { lowerBound, stepWith } from "./run.js";
import { changed, inView, moment, select, state, wholeRun } from "./state.js";

/** @import { Run, Step } from "./run.js" */
/** @import { Span } from "./state.js" */

/** Shows a time range, clamped to the run. @param {number} from @param {number} to */
export function show(from, to) {
  const whole = wholeRun(), edge = (whole.to - whole.from) * 0.01;
  const width = Math.max(10, Math.min(whole.to - whole.from + 2 * edge, to - from));
  const start = Math.max(whole.from - edge, Math.min(from, whole.to + edge - width));
  state.spans = [{ from: start, to: start + width }];
  changed();
}

export const fit = () => show(-1e15, 1e15);

/** Returns the span in view that is closest to `time`. @param {number} time */
export function spanAt(time) {
  /** @param {Span} span */
  const distance = (span) => Math.max(span.from - time, time - span.to);
  return state.spans.reduce((best, span) => (distance(span) < distance(best) ? span : best));
}

/** @param {number} factor @param {number} [around] */
export function zoom(factor, around) {
  const time = around ?? (state.spans.length > 1 || isVisible(moment()) ? moment() : (inView().from + inView().to) / 2);
  const { from, to } = spanAt(time);
  show(time - (time - from) * factor, time + (to - time) * factor);
}

/** @param {number} time */
const isVisible = (time) => state.spans.some((span) => span.from <= time && time <= span.to);

/** Returns the time that a few messages take around `step`. @param {Run} run @param {Step} step */
function reach(run, step) {
  const at = lowerBound(run.all.messages, step.at, (message) => message.sent);
  const times = run.all.messages.slice(Math.max(0, at - 50), at + 50).map((message) => message.heard - message.sent).sort((one, other) => one - other);
  return Math.max(500, 3 * (times[times.length >> 1] ?? 0));
}

export function zoomToChosen() {
  if (!state.chosen) return;
  const { run, step } = state.chosen, half = 3 * reach(run, step);
  show(step.at - half, step.at + half);
}

/** @param {Run} run @param {Step | undefined} step */
export function choose(run, step) {
  state.chosen = step && { run, step };
  state.sentence = run === state.runs[0] && step ? (run.cause?.sentences.findIndex((sentence) => sentence.event === step.seq) ?? -1) : -1;
  if (step && !isVisible(step.at)) {
    const { from, to } = spanAt(step.at);
    show(step.at - (to - from) / 2, step.at + (to - from) / 2);
  }
  changed();
}

/** @param {string} key */
export function chooseKey(key) {
  state.key = key;
  select();
}

/**
 * Selects the next visible event that satisfies `isWanted`, in the direction `by`.
 * @param {1 | -1} by @param {(step: Step) => boolean} [isWanted]
 */
export function go(by, isWanted = () => true) {
  const run = state.chosen?.run ?? state.runs[0], { steps } = run.shown, seq = state.chosen?.step.seq;
  let place = seq === undefined ? lowerBound(steps, inView().from, (step) => step.at) : lowerBound(steps, seq + Math.max(by, 0), (step) => step.seq);
  if (by < 0) place -= 1;
  while (steps[place] && !isWanted(steps[place])) place += by;
  if (steps[place]) choose(run, steps[place]);
  return place in steps;
}

/** Selects the other end of the selected message. */
export function follow() {
  const { run, step } = state.chosen ?? {};
  const other = step?.message?.steps.find((end) => end !== step);
  if (run && other) choose(run, other);
}

/** Selects the next event that mentions a write or a request, wrapping around at the end. @param {string} typed */
export function find(typed) {
  const word = /^[CW]\d/.test(typed) ? typed.toLowerCase() : typed;
  /** @param {Step} step */
  const names = (step) => step.message?.request === word || (step.text.includes(word) && (/\W/.test(word) || step.text.split(/\W/).includes(word)));
  if (!(state.chosen && go(1, names))) {
    const run = state.chosen?.run ?? state.runs[0], first = run.shown.steps.find(names) ?? run.all.steps.find(names);
    if (!first) return false;
    reveal(run, first);
  }
  zoomToChosen();
  return true;
}

/** Selects `step`, and clears any filters that would hide it. @param {Run} run @param {Step} step */
export function reveal(run, step) {
  if (state.key && (step.message || step.keys.length) && !step.keys.includes(state.key)) state.key = step.keys[0] ?? "";
  state.hiddenTalks.delete(step.message?.talk ?? "");
  select();
  choose(run, step);
}

/** Shows the surroundings of `steps`, and skips the time between them. @param {Run} run @param {Step[]} steps */
export function showAround(run, steps) {
  const spans = steps.flatMap((step) => [step.at, step.message?.sent ?? step.at].map((at) => ({ from: at - reach(run, step), to: at + reach(run, step) })));
  state.spans = [];
  for (const span of spans.sort((one, other) => one.from - other.from)) {
    const last = state.spans[state.spans.length - 1];
    if (last && span.from - last.to < span.to - span.from) last.to = Math.max(last.to, span.to);
    else state.spans.push(span);
  }
  changed();
}

/** @param {Run} run */
export const stepsOfCause = (run) => (run.cause?.sentences ?? []).flatMap((sentence) => stepWith(run, sentence.event) ?? []);

export function showCause() {
  const [run] = state.runs, steps = stepsOfCause(run);
  if (!steps.length) return;
  steps.forEach((step) => state.hiddenTalks.delete(step.message?.talk ?? ""));
  chooseKey(run.cause?.key ?? "");
  showAround(run, steps);
}

/** @param {number} index */
export function chooseSentence(index) {
  const [run] = state.runs, step = stepWith(run, run.cause?.sentences[index]?.event ?? null);
  if (!step) return;
  showCause();
  choose(run, step);
  state.sentence = index;
}

/** Selects the next event that occurs in only one of the two runs. */
export function nextDifference() {
  const after = state.chosen?.step.differs ? state.chosen.step.at : -1;
  const found = state.runs.flatMap((run) => {
    const step = run.shown.steps.find((each) => each.differs && each.at > after);
    return step ? [{ run, step }] : [];
  });
  const [first] = found.sort((one, other) => one.step.at - other.step.at);
  if (first) choose(first.run, first.step);
}
