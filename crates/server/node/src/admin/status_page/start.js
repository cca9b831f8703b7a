// Event handlers, and the refresh loop.

import { load } from "./data.js";
import { byId, counted, element, note, show, span, timeOfDay } from "./dom.js";
import { lookUp } from "./key.js";
import { problemsOf } from "./problems.js";
import { showRing } from "./ring.js";
import { showTables } from "./tables.js";

/** @import { Overview } from "./data.js" */

const REFRESH_MS = 2_000;

/** @type {Overview | undefined} */
let shown;
/** @type {{ member?: string, partition?: number }} */
const choice = {};
let isPaused = false;

/** @param {string} badge @param {string[]} problems */
function showProblems(badge, problems) {
  show("badge", badge);
  byId("badge").className = `badge ${problems.length > 0 ? "red" : "green"}`;
  const items = problems.map((problem) => element("li", {}, span("red", problem)));
  show("problems", items.length > 0 ? element("ul", {}, ...items) : note("Nothing."));
  document.title = `${badge} · ${shown?.cluster.cluster ?? "Cartwheel"}`;
}

async function refresh() {
  /** @type {Overview | Error} */
  const overview = await load("status.json").catch((error) => error);
  if (isPaused) return;
  document.querySelector("main")?.classList.toggle("stale", overview instanceof Error);
  if (overview instanceof Error) return showProblems("out of date", [overview.message]);
  shown = overview;
  show("title", `Cluster ${overview.cluster.cluster}`);
  show("updated", `as seen by ${overview.cluster.node} at ${timeOfDay(Date.now())} UTC`);
  const problems = problemsOf(overview);
  showProblems(problems.length > 0 ? counted(problems.length, "problem") : "all members answer", problems);
  showRing(overview, choice);
  showTables(overview);
}

/** Polls the node, except while the tab is hidden. */
async function keepFresh() {
  try {
    if (!isPaused && !(document.hidden && shown)) await refresh();
  } finally {
    document.body.dataset.ready = "";
    setTimeout(keepFresh, REFRESH_MS);
  }
}

/** @param {typeof choice} change */
function choose(change) {
  Object.assign(choice, change);
  if (shown) showRing(shown, choice);
}

byId("pause").onclick = () => {
  isPaused = !isPaused;
  byId("pause").setAttribute("aria-pressed", String(isPaused));
};
byId("theme").onclick = () => {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  dataset.theme = isDark ? "light" : "dark";
};
byId("legend").onclick = ({ target }) => {
  const member = /** @type {Element} */ (target).closest("button")?.value;
  if (member !== undefined) choose({ member: member === choice.member ? undefined : member });
};
byId("lookup").onsubmit = (event) => {
  event.preventDefault();
  lookUp((partition) => choose({ partition }));
};
keepFresh();
