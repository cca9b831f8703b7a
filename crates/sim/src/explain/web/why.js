// The left column: the cause of a failure or the faults of a passing run, and the verdict with its caveats.

import { button, byId, definitions, element, list, prose } from "./dom.js";
import { choose, chooseSentence, zoomToChosen } from "./moves.js";
import { stepWith } from "./run.js";
import { state } from "./state.js";
import { counted, duration, seconds } from "./words.js";

/**
 * @typedef {{passes: boolean, label: string, headline: string}} Badge
 *
 * @typedef {object} Head The texts of `head.rs`.
 * @property {string} title
 * @property {string} about
 * @property {string} facts
 * @property {string} verdict
 * @property {string} summary
 * @property {Badge} badge
 * @property {[string, string, string][]} guarantees
 * @property {[string, string[]][]} notes
 * @property {[string, string[]][]} findings
 * @property {string[]} kept
 * @property {[string, boolean][]} expectations
 * @property {[string, number][]} counters
 */

/** @param {string} prefix @param {{badge: Badge}} run */
export const badge = (prefix, { badge: { passes, label, headline } }) =>
  label === "not checked" ? element("span", { class: "badge" }, ...prose(headline)) :
  element("span", { class: `badge ${passes ? "green" : "red"}` }, ...prose(`${prefix}${passes ? "✓" : "✗"} ${headline}`));

/** @param {Head} head */
export const isLesson = (head) => head.title.startsWith("lesson-");

/** @param {Head} head */
export function showHead(head) {
  byId("title").textContent = head.title;
  byId("badges").replaceChildren(badge("", head));
  byId("about").replaceChildren(...prose(head.about));
  byId("facts").textContent = head.facts;
  /** @param {string} title @param {Node} content @param {boolean} [isOpen] */
  const folded = (title, content, isOpen) => element("details", isOpen ? { open: "" } : {}, element("summary", {}, title), content);
  const hasCause = Boolean(state.runs[0].cause);
  const rulings = head.guarantees.map(([words, ruling, style]) => element("span", {}, ...prose(`${words}: `), element("span", { class: style }, ...prose(ruling))));
  const expectations = head.expectations.filter(([what]) => !what.includes(" broken: ")).map(([what, holds]) => `${holds ? "✓" : "✗"} ${what}`);
  const findings = head.findings.flatMap(([title, lines]) => [element("p", {}, element("b", {}, ...prose(title))), list(lines)]);
  byId("verdict").append(
    element("h2", {}, "Verdict: ", element("b", { class: head.badge.passes ? "green" : head.verdict === "not checked" ? "" : "red" }, head.badge.label)),
    element("p", {}, ...prose(`${head.summary.replace(/^all /, "All ")}.`)),
    rulings.length ? folded("Guarantees", list(rulings), !hasCause && !isLesson(head)) : "",
    hasCause ? folded("All violations", element("div", {}, ...findings)) : element("div", {}, ...findings),
    ...head.notes.map(([title, lines]) => folded(title, list(lines))),
    head.kept.length ? folded("Oracles that hold", element("p", {}, head.kept.join(", "))) : "",
    expectations.length ? folded("Expectations", list(expectations), head.verdict === "green" && head.expectations.some(([, holds]) => !holds)) : "",
    head.counters.length ? folded("Counters", definitions(head.counters.map(([name, count]) => [name.replaceAll("_", " "), String(count)]))) : "",
  );
}

/** @param {string} [note] A line below the cause, such as a progress message. */
export function showWhy(note = "") {
  const [run] = state.runs;
  if (!run.nodes) {
    byId("why").replaceChildren(element("p", {}, "Runs of the leader-based design record no events, so there is only the verdict."));
    return;
  }
  if (!run.cause) {
    const faults = run.faults.map((fault) => {
      const lasts = fault.until > fault.at ? ` for ${duration(fault.until - fault.at)}` : "";
      const open = () => (choose(run, stepWith(run, fault.seq)), zoomToChosen());
      return element("li", {}, button(open, { class: "link" }, seconds(fault.at)), ` ${fault.name}`, element("small", {}, lasts));
    });
    const traffic = `${counted(run.all.requests.length, "request")} and ${counted(run.all.messages.length, "message")}`;
    const summary = `${traffic} in ${duration(run.end - run.begin)}${faults.length ? `, with ${counted(faults.length, "fault")}:` : "."}`;
    byId("why").replaceChildren(element("h2", {}, "What happened"), element("p", {}, summary), element("ul", { class: "faults" }, ...faults));
    return;
  }
  const items = run.cause.sentences.map(({ text, event }, index) => {
    const number = element("span", { class: "number" }, String(index + 1));
    return element("li", {}, button(() => chooseSentence(index), event ? {} : { disabled: "" }, number, element("span", {}, ...prose(text))));
  });
  const title = element("h2", {}, "Why ", element("kbd", {}, "J"), " ", element("kbd", {}, "K"));
  byId("why").replaceChildren(title, element("ol", { class: "chain" }, ...items), element("p", { class: "faint", role: "status" }, ...prose(note)));
  markSentence();
}

export function markSentence() {
  byId("why").querySelectorAll("ol button").forEach((item, index) => item.setAttribute("aria-current", String(index === state.sentence)));
}
