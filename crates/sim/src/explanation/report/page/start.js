// Starts the page, and keeps its address in step with what is shown.

import { createCharts, drawCharts } from "./charts.js";
import { showDetails } from "./details.js";
import { drawDiagrams } from "./diagram.js";
import { byId } from "./dom.js";
import { listen, showFilters } from "./input.js";
import { choose, chooseKey, chooseSentence, fit, show, zoomToChosen } from "./moves.js";
import { inflate, lowerBound, stepWith, unpack } from "./run.js";
import { inView, render, state, views } from "./state.js";
import { drawStrip } from "./strip.js";
import { showWhatIf, startExplorer } from "./what_if.js";
import { markSentence, showHead, showWhy } from "./why.js";

function readAddress() {
  const asked = new URLSearchParams(location.hash.slice(1)), [run] = state.runs;
  /** @param {string} name */
  const time = (name) => (asked.has(name) ? Number(asked.get(name)) * 1e6 : NaN);
  if (asked.has("theme")) document.documentElement.dataset.theme = asked.get("theme") ?? "";
  if (!["key", "event", "at"].some((name) => asked.has(name))) return chooseSentence(Math.max(0, Number(asked.get("why")) - 1 || 0));
  chooseKey(run.keys.find((key) => key === asked.get("key")) ?? "");
  const { steps } = run.shown, at = time("at"), half = (time("width") || 1e5) / 2;
  choose(run, asked.has("event") ? stepWith(run, Number(asked.get("event"))) : steps[at >= 0 ? lowerBound(steps, at, (it) => it.at) : -1]);
  if (Number.isFinite(at) && Number.isFinite(half)) show(at - half, at + half);
  else zoomToChosen();
}

let pending = 0;

/** Browsers refuse many changes of the address in a short time. */
function writeAddress() {
  clearTimeout(pending);
  pending = window.setTimeout(() => {
    const { from, to } = inView(), { theme } = document.documentElement.dataset;
    const event = state.chosen?.run === state.runs[0] ? state.chosen.step.seq : "";
    const view = { key: state.key, event, at: Math.round((from + to) / 2) / 1e6, width: Math.round(to - from) / 1e6 };
    const parts = Object.entries({ ...(state.spans.length > 1 && state.sentence >= 0 ? { why: state.sentence + 1 } : view), theme });
    history.replaceState(history.state, "", `#${new URLSearchParams(parts.filter(([, value]) => value).map(([name, value]) => [name, String(value)]))}`);
  }, 200);
}

async function start() {
  const head = JSON.parse(byId("data").textContent ?? "");
  const run = unpack(await inflate(byId("events").textContent ?? ""), head.cause);
  state.runs = [run];
  if (run.all.messages.every((message) => state.hiddenTalks.has(message.talk))) state.hiddenTalks.clear();
  chooseKey("");
  fit();
  readAddress();
  showHead(head);
  showWhy();
  createCharts();
  if (head.explorer) startExplorer(head.explorer);
  listen(Boolean(head.explorer));
  views.push(drawStrip, drawDiagrams, drawCharts, markSentence, showDetails, showWhatIf, showFilters, writeAddress);
  render();
  document.body.dataset.ready = "";
}

start().catch((error) => {
  byId("why").textContent = `The page cannot be shown. It needs a browser from 2024 or later. (${error})`;
  throw error;
});
