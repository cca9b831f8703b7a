// What-if runs: asks the backend to run the scenario with changes, and shows the result next to the original.

import { address, setAddress } from "./address.js";
import { backend, download } from "./backend.js";
import { button, byId, element, field, list, table } from "./dom.js";
import { choose, nextDifference, showAround, stepsOfCause } from "./moves.js";
import { markDifferences, stepWith, unpack } from "./run.js";
import { changed, moment, select, state } from "./state.js";
import { badge, showWhy } from "./why.js";
import { seconds } from "./words.js";

/** @import { Cause, Packed } from "./run.js" */
/** @import { Badge } from "./why.js" */
/**
 * @typedef {{badge: Badge, digest: string, rows: [string, string][], lines: string[]}} Outcome
 * @typedef {{faults: {name: string, at: number}[], outcome: Outcome}} Explorer
 * @typedef {{kind: "remove", fault: number} | {kind: "move", fault: number, at_us: number}
 *   | {kind: "crash" | "pause" | "cut", node: number, at_us: number, lasts_ms: number}
 *   | {kind: "cut_link", nodes: number[], at_us: number, lasts_ms: number}
 *   | {kind: "get" | "put", node: number, key: number, at_us: number}
 *   | {kind: "quorums", n: number, r: number, w: number}} Change
 */

const SEEDS = 60;
/** @type {Explorer | undefined} */
let explorer;
/** @type {Change[]} */
let changes = [];
/** The event that was selected when each change was made. @type {WeakMap<Change, typeof state.chosen>} */
const choices = new WeakMap();
/** Incremented with each change, so that responses to earlier changes can be ignored. */
let round = 0;

/** The trace digests of the original run, and of the changed one if there is one. @type {string[]} */
export const digests = [];

/** The ring has a status line of its own, because the panel may be out of sight. @param {...(Node | string)} words */
function say(...words) {
  byId("status").replaceChildren(...words);
  byId("ring-status").replaceChildren(...byId("status").cloneNode(true).childNodes);
}

/** @param {unknown} error */
export const complain = (error) => say(element("span", { class: "red" }, error instanceof Error ? error.message : String(error)));

/** Resolves when the changes in the address have been applied. @param {Explorer} given */
export async function startExplorer(given) {
  explorer = given;
  digests[0] = given.outcome.digest;
  const [run] = state.runs;
  /** @param {string} id @param {string} title @param {string[]} names */
  const menu = (id, title, names) => element("select", { id, "aria-label": title }, ...names.map((name, index) => element("option", { value: String(index) }, name)));
  /** @param {() => unknown} action @param {string} words @param {string} key */
  const keyed = (action, words, key) => button(action, {}, `${words} `, element("kbd", {}, key));
  /** @param {...(Node | string)} parts */
  const row = (...parts) => element("p", { class: "row" }, ...parts);
  const faults = given.faults.map(({ name, at }) => `${seconds(at)} ${name}`);
  byId("what-if").hidden = false;
  byId("what-if").append(
    element("h2", {}, "What if"),
    faults.length ? row(menu("fault", "A fault", faults), keyed(takeAway, "Remove", "X"), keyed(moveHere, "Move here", "M")) : "",
    row(
      menu("node", "A node", run.lanes.slice(0, run.nodes)),
      ...Object.entries({ crash: "Crash", pause: "Pause", cut: "Cut off" }).map(([kind, words]) => button(() => strike(/** @type {"crash"} */ (kind)), {}, words)),
      element("label", {}, "at ", element("span", { id: "moment" }), " for ", element("input", { id: "lasts", type: "number", min: "0.001", step: "any", value: "1" }), " s"),
    ),
    element("p", { id: "status", role: "status" }),
    element("div", { id: "comparison", hidden: "" }, element("div", { id: "results" }),
      row(keyed(save, "Save", "S"), keyed(nextDifference, "Next difference", "D"), keyed(undo, "Undo", "U"), button(askSeeds, {}, `Run ${SEEDS} seeds`))),
  );
  if (run.cause) {
    showWhy("Running other seeds with and without each fault…");
    backend.ask("cause", {}).then((cause) => ((run.cause = cause), showWhy())).catch((error) => showWhy(error.message));
  }
  await restoreChanges();
}

async function restoreChanges() {
  if (!address.has("changes")) return;
  const { spans, chosen, key } = state;
  try {
    await apply([...JSON.parse(address.get("changes") ?? "")]);
  } catch {
    complain("The changes in the link are damaged, so this is the original run.");
  }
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
  if (step.lane < run.nodes) field("node").value = String(step.lane);
  const fault = run.faults.find((each) => each.seq === step.seq);
  const index = explorer.faults.findIndex((listed) => listed.at === fault?.at && listed.name === fault.name);
  if (index >= 0) field("fault").value = String(index);
}

/** @param {(fault: number) => Change} change */
function changeFault(change) {
  showWhatIf();
  if (!explorer?.faults.length) return say("This run has no faults. Press N to add one.");
  const fault = Number(field("fault").value), next = change(fault);
  if (changes.some((made) => JSON.stringify(made) === JSON.stringify(next))) return say("B already has this change. Select another fault, or press U to undo.");
  apply([...changes.filter((made) => !("fault" in made && made.fault === fault)), next]);
}

export const takeAway = () => changeFault((fault) => ({ kind: "remove", fault }));
export const moveHere = () => changeFault((fault) => ({ kind: "move", fault, at_us: Math.max(0, moment()) }));

export async function undo() {
  if (!changes.length) return say("There is no change to undo.");
  const choice = choices.get(changes[changes.length - 1]);
  await apply(changes.slice(0, -1));
  if (choice?.run === state.runs[0]) choose(choice.run, choice.step);
}

/** @param {"crash" | "pause" | "cut"} kind */
const strike = (kind) => addFault({ kind, node: Number(field("node").value) + 1 });

/**
 * Adds a fault at the current time. Nodes are numbered from 1.
 * @param {{kind: "crash" | "pause" | "cut", node: number} | {kind: "cut_link", nodes: number[]}} fault
 */
export function addFault(fault) {
  const lasts_ms = Math.round(Number(field("lasts").value) * 1e3);
  if (!(lasts_ms >= 1 && lasts_ms <= 1e9)) return complain("A fault must last from 0.001 to 1,000,000 seconds.");
  apply([...changes, { ...fault, at_us: Math.max(0, moment()), lasts_ms }]);
}

/** Resolves to whether the run with this change is now shown. New quorums replace earlier ones. @param {Change} change */
export async function addChange(change) {
  await apply([...changes.filter((made) => made.kind !== "quorums" || change.kind !== "quorums"), change]);
  return changes.at(-1) === change && state.runs.length > 1;
}

export const changedQuorums = () => changes.findLast((change) => change.kind === "quorums");

export const canChange = () => Boolean(explorer);

/** Fetches the outcome before the events, because a run is much faster without a recording. @param {Change[]} next */
async function apply(next) {
  const own = (round += 1), [original] = state.runs;
  next.filter((change) => !choices.has(change)).forEach((change) => choices.set(change, state.chosen));
  try {
    if (next.length) say("B is running…");
    /** @type {Outcome | undefined} */
    const outcome = next.length ? await backend.ask("outcome", { changes: next }) : undefined;
    if (own !== round) return;
    [changes, state.runs, state.firstDifference] = [next, [original], -1];
    digests.splice(1, 1, ...(outcome ? [outcome.digest] : []));
    setAddress({ changes: changes.length && JSON.stringify(changes) });
    if (state.chosen?.run !== original) state.chosen = undefined;
    showOutcome(outcome);
    say(outcome ? "Loading the events of B…" : "");
    changed();
    if (!outcome) return;
    /** @type {{events: Packed, cause: Cause | null}} */
    const { events, cause } = await backend.ask("events", { changes });
    if (own !== round) return;
    state.runs = [original, unpack(events, cause)];
    showDifference();
  } catch (error) {
    if (own === round) complain(error);
  }
}

/** @param {Outcome | undefined} outcome */
function showOutcome(outcome) {
  if (!explorer) return;
  const original = explorer.outcome;
  byId("comparison").hidden = !outcome;
  document.body.toggleAttribute("data-compared", Boolean(outcome));
  byId("badges").replaceChildren(...(outcome ? [badge("A ", original), badge("B ", outcome)] : [badge("", original)]));
  if (!outcome) return;
  byId("title-b").textContent = `B · ${outcome.lines.join("; ")}`;
  const rows = original.rows.map(([name, value], index) => [name, value, outcome.rows[index][1]]);
  byId("results").replaceChildren(list(outcome.lines), table(["", "A", "B"], rows));
}

function showDifference() {
  const [original, other] = state.runs;
  markDifferences(state.runs);
  select();
  if (other.cause) byId("results").append(element("details", {}, element("summary", {}, "Why B fails"), element("ol", {}, ...other.cause.sentences.map((sentence) => element("li", {}, sentence.text)))));
  /** @param {"all" | "shown"} which */
  const firstOf = (which) => state.runs.flatMap((run) => run[which].steps.filter((step) => step.differs).slice(0, 1).map((step) => ({ run, step }))).sort((one, next) => one.step.at - next.step.at)[0];
  const first = firstOf("all"), shown = firstOf("shown");
  if (!first) return say(original.nodes ? "The two runs have the same events." : "");
  if (state.view === "ring") return say(`The ring now plays run B: ${byId("title-b").textContent?.slice("B · ".length)}. `, "Press U to undo.");
  state.firstDifference = first.step.at;
  const ofKey = state.key && shown && shown.step.at > first.step.at ? `, and for ${state.key} at ${seconds(shown.step.at, 6)}` : "";
  say(`The runs first differ at ${seconds(first.step.at, 6)}${ofKey}. They drift apart from there, so one run can pass by chance.`);
  const alone = original.faults.filter((fault) => !other.faults.some((each) => each.at === fault.at)).flatMap((each) => stepWith(original, each.seq) ?? []);
  const later = stepsOfCause(original).filter((step) => step.at >= first.step.at);
  showAround(original, [...alone.slice(0, 1), first.step, (shown ?? first).step, ...later]);
  choose((shown ?? first).run, (shown ?? first).step);
}

export async function save() {
  if (!changes.length) return say("Change something first: only a changed run can be saved.");
  await backend.ask("save", { changes }).then(({ file, replay, text }) => {
    if (text) download(file, text);
    say(`B is saved as ${file}. Replay it with `, element("code", {}, replay));
  }, complain);
}

async function askSeeds() {
  const own = round, failures = [0, 0];
  try {
    for (let seed = 0; seed < SEEDS && own === round; seed += 1) {
      const fails = await Promise.all([[], changes].map((some) => backend.ask("seed", { changes: some, seed })));
      fails.forEach((hasFailed, index) => (failures[index] += Number(hasFailed)));
      if (own === round) say(`Of ${seed + 1} seeds, ${failures[0]} fail in A, and ${failures[1]} in B.${seed + 1 < SEEDS ? " …" : ""}`);
    }
  } catch (error) {
    complain(error);
  }
}
