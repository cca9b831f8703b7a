// Starts the page, and keeps its address in step with what is shown.

import { address, inflate, setAddress } from "./address.js";
import { createCharts, drawCharts } from "./charts.js";
import { startCloseUps } from "./close_up.js";
import { showDetails } from "./details.js";
import { drawDiagrams } from "./diagram.js";
import { byId } from "./dom.js";
import { listen, showFilters, switchTheme } from "./input.js";
import { closeUpOfLesson, linkLessons, openInPlayground, openOnServer } from "./lessons.js";
import { choose, chooseKey, chooseSentence, fit, show, zoomToChosen } from "./moves.js";
import { openPlayground, showReplay } from "./playground.js";
import { startControls } from "./ring_controls.js";
import { drawRing, ringAddress, startRing } from "./ring_player.js";
import { lowerBound, stepWith, unpack } from "./run.js";
import { inView, render, state, views } from "./state.js";
import { drawStrip } from "./strip.js";
import { showWhatIf, startExplorer } from "./what_if.js";
import { markSentence, showHead, showWhy } from "./why.js";

function readAddress() {
  const asked = address, [run] = state.runs;
  /** @param {string} name */
  const time = (name) => (asked.has(name) ? Number(asked.get(name)) * 1e6 : NaN);
  if (!["key", "event", "at"].some((name) => asked.has(name))) return chooseSentence(Math.max(0, Number(asked.get("why")) - 1 || 0));
  chooseKey(run.keys.find((key) => key === asked.get("key")) ?? "");
  const { steps } = run.shown, at = time("at"), half = (time("width") || 1e5) / 2;
  choose(run, asked.has("event") ? stepWith(run, Number(asked.get("event"))) : steps[at >= 0 ? lowerBound(steps, at, (it) => it.at) : -1]);
  if (Number.isFinite(at) && Number.isFinite(half)) show(at - half, at + half);
  else zoomToChosen();
}

let pending = 0;

function updateAddress() {
  pending = 0;
  const { from, to } = inView(), { theme } = document.documentElement.dataset;
  const isRing = state.view === "ring", isAtCause = !isRing && state.spans.length > 1 && state.sentence >= 0;
  const event = state.chosen?.run === state.runs[0] ? state.chosen.step.seq : "";
  const span = isRing ? {} : { at: Math.round((from + to) / 2) / 1e6, width: Math.round(to - from) / 1e6 };
  const view = isAtCause ? { why: state.sentence + 1 } : { key: state.key, event, ...span };
  setAddress({ why: "", key: "", event: "", at: "", width: "", view: isRing ? "ring" : "", ...view, ...ringAddress(), theme });
}

/** Browsers refuse many changes of the address in a short time. */
function writeAddress() {
  pending ||= window.setTimeout(updateAddress, 400);
}

async function start() {
  if (address.has("theme")) document.documentElement.dataset.theme = address.get("theme") ?? "";
  byId("theme").onclick = switchTheme;
  addEventListener("popstate", () => location.reload());
  const data = JSON.parse(byId("data").textContent ?? "");
  const opened = data.playground ? await openPlayground(data.playground.pinned) : { head: data, events: await new Response(inflate(byId("payload").textContent ?? "")).json() };
  if (opened) {
    const { head, events } = opened;
    const run = unpack(events, head.cause);
    state.runs = [run];
    if (run.all.messages.every((message) => state.hiddenTalks.has(message.talk))) state.hiddenTalks.clear();
    chooseKey("");
    fit();
    readAddress();
    showHead({ ...head, badge: (head.explorer?.outcome ?? head).badge });
    showWhy();
    createCharts();
    if (head.explorer) startControls();
    const restored = head.explorer && startExplorer(head.explorer);
    startCloseUps(closeUpOfLesson(head.title));
    startRing(head);
    if (head.explorer) linkLessons(head.title, data.playground ? openInPlayground : openOnServer);
    listen(Boolean(head.explorer));
    // These two use the address, which must be up to date.
    ["share", "download"].forEach((id) => byId(id).addEventListener("click", updateAddress, { capture: true }));
    views.push(drawRing, drawStrip, drawDiagrams, drawCharts, markSentence, showDetails, showWhatIf, showFilters);
    render();
    await restored;
    const compareDigests = () => showReplay(data.playground?.pinned);
    views.push(writeAddress, compareDigests);
    compareDigests();
  }
  document.body.dataset.ready = "";
}

start().catch((error) => {
  document.body.dataset.view = "";
  byId("why").textContent = `The page cannot be shown. It needs a browser from 2024 or later. (${error})`;
  throw error;
});
