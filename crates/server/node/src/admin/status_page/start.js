// Event handlers, and the refresh loop.

import { LoginError, load } from "./data.js";
import { byId, show, timeOfDay } from "./dom.js";
import { showFindings, showStale } from "./findings.js";
import { lookUp } from "./key.js";
import { showRing } from "./ring.js";
import { showTables } from "./tables.js";

/** @import { Overview } from "./data.js" */

const REFRESH_MS = 2_000;
/** Allows for a refresh during which the node waits for a hung member. */
const FRESH_MS = 6_000;

/** @type {Overview | undefined} */
let shown;
/** @type {{ member?: string, partition?: number }} */
const choice = {};
let isPaused = false;
let isLoading = false;
/** Whether the login was refused. Polling would make the browser ask for a password again and again. */
let isLoggedOut = false;
/** When the page stops vouching for what it shows. The wall clock also advances while the computer sleeps. */
let freshUntil = Infinity;

const isWatching = () => !isPaused && !isLoggedOut && !(document.hidden && shown);

/** @param {string} badge @param {string} why */
function withdraw(badge, why) {
  freshUntil = Infinity;
  showStale(badge, why, shown);
}

async function refresh() {
  if (isLoading || !isWatching()) return;
  isLoading = true;
  /** @type {Overview | Error} */
  const overview = await load("status.json").catch((error) => error);
  isLoading = false;
  document.body.dataset.ready = "";
  if (!isWatching()) return;
  if (overview instanceof Error) {
    isLoggedOut = overview instanceof LoginError;
    return withdraw(isLoggedOut ? "logged out" : "out of date", overview.message);
  }

  shown = overview;
  freshUntil = Date.now() + FRESH_MS;
  show("title", `Cluster ${overview.cluster.cluster}`);
  show("updated", `as seen by ${overview.cluster.node} at ${timeOfDay(Date.now())} UTC`);
  showFindings(overview);
  showRing(overview, choice);
  showTables(overview);
  if (document.hidden) onWatchingChanged();
}

function onWatchingChanged() {
  if (isLoggedOut) return;
  if (isPaused) withdraw("paused", "Updates are paused.");
  else if (document.hidden) withdraw("not updating", "Updates stop while the page is in the background.");
  else withdraw("updating", "Waiting for the node.");
  refresh();
}

function checkFreshness() {
  if (Date.now() > freshUntil) withdraw("out of date", "The node that serves this page is slow to respond.");
}

/** @param {typeof choice} change */
function choose(change) {
  Object.assign(choice, change);
  if (shown) showRing(shown, choice);
}

byId("pause").onclick = () => {
  isPaused = !isPaused;
  byId("pause").setAttribute("aria-pressed", String(isPaused));
  onWatchingChanged();
};
document.onvisibilitychange = onWatchingChanged;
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
setInterval(checkFreshness, 250);
setInterval(refresh, REFRESH_MS);
refresh();
