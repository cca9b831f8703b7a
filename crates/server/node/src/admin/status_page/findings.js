// The badge, and the list of what needs an operator's attention. The node decides what is on it.

import { byId, counted, element, show, span } from "./dom.js";
import { pageLink } from "./ring.js";

/** @import { Finding, Overview } from "./data.js" */

export const LEVEL_COLOURS = { problem: "red", warning: "amber", note: "" };

/** @param {Overview} overview */
export function showFindings(overview) {
  const { cluster, findings } = overview;
  const [problems, warnings] = ["problem", "warning"].map((name) => findings.filter(({ level }) => level === name).length);
  if (problems > 0) showBadge(counted(problems, "problem"), "red", cluster.cluster);
  else if (warnings > 0) showBadge(counted(warnings, "warning"), "amber", cluster.cluster);
  else showBadge("all members answer", "green", cluster.cluster);
  document.body.classList.remove("stale");
  show("stale");
  show("findings", ...findings.map((finding) => findingItem(overview, finding)));
}

/** Withdraws every claim about the present. @param {string} badge @param {string} why @param {Overview | undefined} last */
export function showStale(badge, why, last) {
  showBadge(badge, "amber", last?.cluster.cluster ?? "Cartwheel");
  document.body.classList.add("stale");
  if (!last) return show("stale", why);
  const others = last.cluster.members.filter(({ name, status }) => name !== last.cluster.node && status === "member");
  const links = linksTo(last, others.map(({ name }) => name));
  show("stale", `${why} What is shown below may no longer be true.`, ...links);
}

/** Sets what is in backticks as code. @param {string} text */
export const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? element("code", {}, part) : part));

/** @param {string} text @param {string} colour @param {string} cluster */
function showBadge(text, colour, cluster) {
  show("badge", text);
  byId("badge").className = `badge ${colour}`;
  document.title = `${text} · ${cluster}`;
}

/** @param {Overview} overview @param {Finding} finding */
function findingItem(overview, { level, lines, advice, members }) {
  const parts = lines.map((line) => element("div", { class: `what ${LEVEL_COLOURS[level]}` }, ...withCode(line)));
  if (advice) {
    const more = span("faint", ` Manual: ${advice.manual}`, ...linksTo(overview, members.filter((name) => name !== overview.cluster.node)));
    parts.push(element("div", {}, element("strong", {}, "Next: "), ...withCode(advice.step), more));
  }
  return element("li", { class: level }, ...parts);
}

/** @param {Overview} overview @param {string[]} names */
const linksTo = (overview, names) =>
  names.filter((name) => Object.hasOwn(overview.pages, name)).flatMap((name) => [" · ", pageLink(overview, name, `page of ${name}`)]);
