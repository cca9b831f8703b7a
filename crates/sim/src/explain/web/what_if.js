// The panel "What if": takes the reader's changes, and shows the changed run next to the original.

import { address, setAddress } from "./address.js";
import { backend, download } from "./backend.js";
import { ChangedRun } from "./changed_run.js";
import { button, byId, element, field, list, prose, showNumbered, table } from "./dom.js";
import { choose, nextDifference, showAround, stepsOfCause } from "./moves.js";
import { isDownAt, isUnstartedAt, markDifferences, stepWith } from "./run.js";
import { settingsForm, showSettings } from "./settings.js";
import { changed, moment, select, state } from "./state.js";
import { badge, showWhy } from "./why.js";
import { seconds } from "./words.js";

/** @import { Change, Controls, NewFault, Outcome } from "./changed_run.js" */
/** @import { Run } from "./run.js" */
/**
 * @typedef {{faults: {name: string, at: number}[], outcome: Outcome}} Explorer
 * @typedef {Pick<typeof state, "chosen" | "playhead">} Place Where the reader was in the run.
 * @typedef {{added: Change} | {undone: Place | undefined}} Action
 *
 * @typedef {object} Follower Another view that follows the changes.
 * @property {() => void} onAsked
 * @property {(controls: Controls) => void} onControls
 * @property {(action: Action) => void} onShown
 */

const SEEDS = 60;
/** @type {Explorer | undefined} */
let explorer;
/** @type {Follower | undefined} */
let follower;
/** @type {WeakMap<Change, Place>} */
const placesOfChanges = new WeakMap();
/** What the reader did last, until its run is shown. @type {Action | undefined} */
let lastAction;
const runB = new ChangedRun({ onAsked: showAsked, onOutcome: showOutcome, onRun: showRun, onRefusal: showRefusal });

/** The trace digests of the original run, and of the changed one if there is one. @type {string[]} */
export const digests = [];

/**
 * The state of B and the reply to a command have a line each, so that neither hides the other. The ring repeats
 * them, because the panel may be out of sight.
 * @param {"state-of-b" | "notice"} line @param {(Node | string)[]} words
 */
function showStatus(line, words) {
  byId(line).replaceChildren(...words);
  byId("ring-status").replaceChildren(...byId("notice").cloneNode(true).childNodes);
}

/** @param {...(Node | string)} words */
export const say = (...words) => showStatus("notice", words);

/** @param {unknown} error */
export const complain = (error) => say(element("span", { class: "red" }, ...prose(error instanceof Error ? error.message : String(error))));

/** @param {Follower} given */
export const followChanges = (given) => void (follower = given);

export const canChange = () => Boolean(explorer);

/** @param {Explorer} given */
function createPanel({ faults }) {
  /** @param {string} id @param {() => unknown} action @param {string} words @param {string} key */
  const keyed = (id, action, words, key) => button(action, { id }, `${words} `, element("kbd", {}, key));
  /** @param {string} id @param {...(Node | string)} parts */
  const row = (id, ...parts) => element("p", { class: "row", id }, ...parts);
  const faultOptions = faults.map(({ name, at }, index) => element("option", { value: String(index) }, `${seconds(at)} ${name}`));
  const strikes = /** @type {const} */ ([["crash", "Crash"], ["pause", "Pause"], ["cut", "Cut off"]]);

  byId("what-if").hidden = false;
  byId("what-if").append(
    element("h2", {}, "What if"),
    faults.length ? row("faults", element("select", { id: "fault", "aria-label": "A fault" }, ...faultOptions), keyed("remove", takeAway, "Remove", "X"), keyed("move", moveHere, "Move here", "M")) : "",
    row("new-fault",
      element("select", { id: "node", "aria-label": "A node" }),
      ...strikes.map(([kind, words]) => button(() => addFault({ kind, node: Number(field("node").value) }), { id: `add-${kind}` }, words)),
      element("label", {}, "at ", element("span", { id: "moment" }), " for ", element("input", { id: "lasts", type: "number", min: "0.001", step: "any", value: "1" }), " s")),
    settingsForm((setting, value) => addChange({ kind: "set", setting, value })),
    // These come before the texts that change, so that they stay under the pointer.
    row("commands", keyed("undo", undo, "Undo", "U"), keyed("save", save, "Save", "S"), keyed("next-difference", nextDifference, "Next difference", "D"), button(askSeeds, { id: "run-seeds" }, `Run ${SEEDS} seeds`)),
    element("div", { id: "status", role: "status" }, element("p", { id: "state-of-b" }), element("p", { id: "notice" })),
    element("div", { id: "results" }),
  );
}

/** Resolves when the changes in the address have been applied. @param {Explorer} given */
export async function startExplorer(given) {
  explorer = given;
  digests[0] = given.outcome.digest;
  createPanel(given);
  showControls(given.outcome.controls);
  const [run] = state.runs;
  if (run.cause) {
    showWhy("Running other seeds with and without each fault…");
    backend.ask("cause", {}).then((cause) => ((run.cause = cause), showWhy())).catch((error) => showWhy(error.message));
  }
  await restoreChanges();
}

/** @returns {Change[] | undefined} */
function changesOfAddress() {
  try {
    const changes = JSON.parse(address.get("changes") ?? "");
    return changes.every((/** @type {Change} */ change) => typeof change.kind === "string") ? changes : undefined;
  } catch {
    return undefined;
  }
}

async function restoreChanges() {
  if (!address.has("changes")) return;
  const changes = changesOfAddress();
  if (!changes) return complain("The changes in the link are damaged, so this is the original run.");

  const { spans, chosen, key } = state;
  await runB.replace(changes);
  // The ring has chosen a key in the meantime, if the address has none.
  Object.assign(state, { spans, key: state.view === "ring" ? state.key : key, chosen: chosen ?? state.chosen });
  select();
}

/** @type {unknown} */
let followed;

/** Updates the menus to match the selected event. */
export function showWhatIf() {
  if (!explorer) return;
  byId("moment").textContent = seconds(Math.max(0, moment()));
  const { run, step } = state.chosen ?? {};
  if (!run || !step || step === followed) return;
  followed = step;
  if (step.lane < Math.min(run.nodes, byId("node").childElementCount)) field("node").value = String(step.lane + 1);
  const fault = run.faults.find((each) => each.seq === step.seq);
  const index = explorer.faults.findIndex((listed) => listed.at === fault?.at && listed.name === fault.name);
  if (index >= 0) field("fault").value = String(index);
}

/** @param {(fault: number) => Change} change */
function changeFault(change) {
  showWhatIf();
  if (!explorer?.faults.length) return say("This run has no faults. Press N to add one.");
  addChange(change(Number(field("fault").value)));
}

export const takeAway = () => changeFault((fault) => ({ kind: "remove", fault }));
export const moveHere = () => changeFault((fault) => ({ kind: "move", fault, at_us: Math.max(0, moment()) }));

/** Adds a fault at the current time. @param {NewFault} fault */
export function addFault(fault) {
  const lasts_ms = Math.round(Number(field("lasts").value) * 1e3);
  if (!(lasts_ms >= 1 && lasts_ms <= 1e9)) return complain("A fault must last from 0.001 to 1,000,000 seconds.");
  const at_us = Math.max(0, moment());
  const isCurrent = !("pending" in document.body.dataset);
  const run = state.runs[state.runs.length - 1];
  if (isCurrent && "node" in fault && (isDownAt(run, fault.node - 1, at_us) || isUnstartedAt(run, fault.node - 1, at_us))) {
    return say(`n${fault.node} is not running at ${seconds(at_us)}. Choose another node or time.`);
  }
  addChange({ ...fault, at_us, lasts_ms });
}

/** Returns whether `change` would do nothing, as after a double click. @param {Change} change */
function isRepeated(change) {
  const isSame = (/** @type {unknown} */ made) => JSON.stringify(made) === JSON.stringify(change);
  const { changes } = runB;
  if ("fault" in change) return isSame(changes.findLast((made) => "fault" in made && made.fault === change.fault));
  if (!("lasts_ms" in change)) return isSame(changes.at(-1));

  const { at_us, lasts_ms } = change;
  return changes.some((made) => "lasts_ms" in made && made.at_us <= at_us && at_us < made.at_us + made.lasts_ms * 1e3 && isSame({ ...made, at_us, lasts_ms }));
}

/** @param {Change} change */
export function addChange(change) {
  if (isRepeated(change)) return say("B already has this change.");
  placesOfChanges.set(change, { chosen: state.chosen, playhead: state.playhead });
  act({ added: change }, [...runB.changes, change]);
}

export function undo() {
  const last = runB.changes.at(-1);
  if (!last) return say("There is no change to undo.");
  act({ undone: placesOfChanges.get(last) }, runB.changes.slice(0, -1));
}

/** @param {Action} action @param {Change[]} changes */
function act(action, changes) {
  lastAction = action;
  say();
  follower?.onAsked();
  runB.replace(changes);
}

/** Removes the results of the previous B. Its diagrams stay, dimmed, so that the page does not jump. */
function showAsked() {
  if (!explorer) return;
  const { changes } = runB;
  const isChanged = changes.length > 0;
  setAddress({ changes: isChanged ? JSON.stringify(changes) : "" });
  digests.length = 1;

  document.body.toggleAttribute("data-pending", true);
  document.body.toggleAttribute("data-compared", isChanged);
  byId("results").replaceChildren();
  byId("badges").replaceChildren(badge(isChanged ? "A " : "", explorer.outcome), isChanged ? element("span", { class: "badge" }, "B is running…") : "");
  byId("title-b").textContent = isChanged ? "B is running…" : "";
  showStatus("state-of-b", [byId("title-b").textContent]);
  changed();
}

/** @param {unknown} error */
function showRefusal(error) {
  lastAction = undefined;
  complain(error);
}

/** @param {Controls} controls */
function showControls(controls) {
  showNumbered("node", controls.nodes + controls.spares, "n");
  showSettings(controls.settings);
  follower?.onControls(controls);
}

/** @param {Outcome | undefined} outcome */
function showOutcome(outcome) {
  if (!explorer) return;
  const original = explorer.outcome;
  showControls((outcome ?? original).controls);
  if (!outcome) return;

  digests[1] = outcome.digest;
  byId("badges").replaceChildren(badge("A ", original), badge("B ", outcome));
  const rows = original.rows.map(([name, value], index) => [name, value, outcome.rows[index][1]]);
  byId("results").replaceChildren(list(outcome.lines), table(["", "A", "B"], rows));
  showStatus("state-of-b", ["Loading the events of B…"]);
}

/** @param {Outcome | undefined} outcome @param {Run | undefined} run */
function showRun(outcome, run) {
  const [original] = state.runs;
  state.runs = run ? [original, run] : [original];
  state.firstDifference = -1;
  if (state.chosen?.run !== original) state.chosen = undefined;
  document.body.toggleAttribute("data-pending", false);
  byId("title-b").textContent = outcome ? `B · ${outcome.lines.join("; ")}` : "";
  if (run) markDifferences(state.runs);
  select();
  showStatus("state-of-b", [run ? showDifference(original, run) : ""]);

  if (outcome && run?.cause) {
    const sentences = run.cause.sentences.map(({ text }) => element("li", {}, ...prose(text)));
    byId("results").append(element("details", {}, element("summary", {}, "Why B fails"), element("ol", {}, ...sentences)));
    showSettings(outcome.controls.settings);
  }

  const action = lastAction;
  lastAction = undefined;
  const chosen = action && "undone" in action ? action.undone?.chosen : undefined;
  if (chosen?.run === original && state.view === "timeline") choose(chosen.run, chosen.step);
  if (action) follower?.onShown(action);
}

/** Moves the timeline to the first difference, and describes it. @param {Run} original @param {Run} other */
function showDifference(original, other) {
  /** @param {"all" | "shown"} which */
  const firstOf = (which) => state.runs.flatMap((run) => run[which].steps.filter((step) => step.differs).slice(0, 1).map((step) => ({ run, step }))).sort((one, next) => one.step.at - next.step.at)[0];
  const first = firstOf("all"), shown = firstOf("shown");
  if (!first) return original.nodes ? "The two runs have the same events." : "";
  if (state.view === "ring") return "The ring shows run B.";

  state.firstDifference = first.step.at;
  const alone = original.faults.filter((fault) => !other.faults.some((each) => each.at === fault.at)).flatMap((each) => stepWith(original, each.seq) ?? []);
  const later = stepsOfCause(original).filter((step) => step.at >= first.step.at);
  showAround(original, [...alone.slice(0, 1), first.step, (shown ?? first).step, ...later]);
  choose((shown ?? first).run, (shown ?? first).step);
  const ofKey = state.key && shown && shown.step.at > first.step.at ? `, and for ${state.key} at ${seconds(shown.step.at, 6)}` : "";
  return `The runs first differ at ${seconds(first.step.at, 6)}${ofKey}. They drift apart from there, so one run can pass by chance.`;
}

/** The changes whose file is being written. @type {readonly Change[] | undefined} */
let saving;

export async function save() {
  const { changes } = runB;
  if (!changes.length) return say("Change something first: only a changed run can be saved.");
  if (saving === changes) return;
  saving = changes;
  say("Saving B…");
  await backend.ask("save", { changes }).then(({ file, replay, text, lines }) => {
    if (text) download(file, text);
    const which = runB.changes === changes ? "B" : `The earlier B (${lines.join("; ")})`;
    say(`${which} is saved as ${file}. Replay it with `, element("code", {}, replay));
  }, complain);
  if (saving === changes) saving = undefined;
}

/** The changes whose seeds are being run. @type {readonly Change[] | undefined} */
let counting;

async function askSeeds() {
  const { changes } = runB, failures = [0, 0];
  if (counting === changes) return;
  counting = changes;
  try {
    for (let seed = 0; seed < SEEDS && runB.changes === changes; seed += 1) {
      const fails = await Promise.all([[], changes].map((some) => backend.ask("seed", { changes: some, seed })));
      fails.forEach((hasFailed, index) => (failures[index] += Number(hasFailed)));
      if (runB.changes === changes) say(`Of ${seed + 1} seeds, ${failures[0]} fail in A, and ${failures[1]} in B.${seed + 1 < SEEDS ? " …" : ""}`);
    }
  } catch (error) {
    if (runB.changes === changes) complain(error);
  }
  if (counting === changes) counting = undefined;
}
