// The playground: chooses a run, and simulates it in this browser. Choosing another one changes the address
// and reloads the page.

import { address, inflate, navigate, packText, unpackText } from "./address.js";
import { backend, download } from "./backend.js";
import { button, byId, element, field } from "./dom.js";
import { goToLine, numberLines, showEditor, showProblem, startEditor } from "./editor.js";
import { LESSONS } from "./lessons.js";
import { digests } from "./what_if.js";
import { Simulator } from "./worker.js";

/**
 * @typedef {{text: string, seed: string, flaw: string}} Setup
 * @typedef {{setup: Setup, digests: string[], view: string}} Pinned A saved run. `view` is the fragment of an address.
 * @typedef {{scenarios: {name: string, folder: string, text: string}[], menu: string[], flaws: string[], build: string}} Catalog
 */

/** The same as `SCENARIO_BYTES_MAX` in `crates/lab/explorer`. */
const SCENARIO_BYTES_MAX = 1 << 20;
const SETUP_PARTS = ["scenario", "text", "seed", "flaw"];

/** The page before any script has changed it. */
const pristinePage = /** @type {HTMLElement} */ (document.documentElement.cloneNode(true));
/** The second one searches for the cause, which takes long. @type {Simulator[]} */
const simulators = [];
/** The duration of the scenario, in seconds. */
let scenarioSeconds = 0;
/** Whether leaving the page would lose text in the editor. */
let hasUnsavedText = false;

function showProgress() {
  const busy = simulators.find((simulator) => simulator.jobs.length);
  byId("busy").hidden = !busy;
  if (!busy) return;
  const isCounting = busy.simulated > 0 && busy.simulated < scenarioSeconds;
  if (isCounting) field("progress").value = String(busy.simulated / scenarioSeconds);
  else byId("progress").removeAttribute("value");
  const counted = `Simulating: ${busy.simulated.toFixed(1)} of ${scenarioSeconds} s`;
  byId("doing").textContent = busy === simulators[1] ? "Looking for the required faults…" : isCounting ? counted : "Simulating…";
}

/** Returns the run that the address asks for. @param {Catalog} catalog @returns {Promise<Setup>} */
async function setupOfAddress(catalog) {
  const options = { seed: address.get("seed") ?? "", flaw: address.get("flaw") ?? "" };
  if (address.has("text")) return { text: await unpackText(address.get("text") ?? "", SCENARIO_BYTES_MAX), ...options };
  const name = address.get("scenario") ?? LESSONS[0].scenario;
  const scenario = catalog.scenarios.find((each) => each.name === name);
  if (!scenario) throw new Error(`There is no built-in scenario called “${name.slice(0, 80)}”. Choose one from the list.`);
  return { text: scenario.text, ...options };
}

/** @returns {Setup} */
const setupOfForm = () => ({ text: field("text").value, seed: field("seed").value, flaw: field("flaw").value });

/** Returns the address of a run. A built-in scenario is given by its name. @param {Catalog} catalog @param {Setup} setup */
async function addressOf(catalog, { text, seed, flaw }) {
  const name = catalog.scenarios.find((each) => each.text === text)?.name;
  return { scenario: name ?? "", text: name ? "" : await packText(text), seed, flaw };
}

/** @param {Catalog} catalog */
function createForm(catalog) {
  /** @param {string} value @param {string} [words] */
  const option = (value, words = value) => element("option", { value }, words);
  const listed = catalog.menu.flatMap((name) => catalog.scenarios.filter((each) => each.name === name));
  const folders = [...new Set(listed.map((each) => each.folder))];
  const groups = folders.map((folder) => element("optgroup", { label: folder || "general" }, ...listed.filter((each) => each.folder === folder).map((each) => option(each.name))));
  byId("scenario").append(option("", "your own"), ...groups);
  byId("flaw").append(option("", "none"), ...catalog.flaws.map((flaw) => option(flaw)));
  const lessons = LESSONS.map(({ scenario, title }, index) => button(() => navigate({ scenario }), { type: "button", "data-name": scenario }, `${index + 1}. ${title}`));
  byId("lessons").append("Dynamo in six lessons:", ...lessons);
  byId("scenario").onchange = () => {
    const chosen = catalog.scenarios.find((each) => each.name === field("scenario").value);
    if (!chosen) return showEditor(true);
    if (hasUnsavedText && !confirm("Replace the scenario that you have edited?")) return void (field("scenario").value = "");
    hasUnsavedText = false;
    // A scenario of the museum is made for the planted bug with its name.
    fillForm(catalog, { text: chosen.text, seed: "", flaw: catalog.flaws.includes(chosen.name) ? chosen.name : "" });
    showProblem();
  };
  byId("text").addEventListener("input", () => {
    field("scenario").value = "";
    hasUnsavedText = true;
  });
  addEventListener("beforeunload", (event) => hasUnsavedText && event.preventDefault());
  const check = () => simulators[0].ask({ name: "check", setup: setupOfForm() });
  startEditor(check);
  byId("setup").onsubmit = (event) => {
    event.preventDefault();
    stopSimulators();
    check().then(async () => {
      const parts = await addressOf(catalog, setupOfForm());
      hasUnsavedText = false;
      navigate(parts);
    }, showFailure);
  };
  byId("stop").onclick = stopSimulators;
  byId("manual").hidden = location.protocol === "file:";
  byId("setup").hidden = false;
}

const stopSimulators = () => simulators.forEach((simulator) => simulator.stop("Stopped."));

/** @param {unknown} error */
function showFailure(error) {
  const line = showProblem(error);
  if (line) goToLine(line);
}

/** @param {Catalog} catalog @param {Setup} setup */
function fillForm(catalog, { text, seed, flaw }) {
  field("text").value = text;
  field("seed").value = seed;
  field("flaw").value = catalog.flaws.includes(flaw) ? flaw : "";
  const name = catalog.scenarios.find((each) => each.text === text)?.name ?? "";
  // A link can name a built-in scenario that the menu leaves out.
  if (!byId("scenario").querySelector(`[value="${name}"]`)) byId("scenario").append(element("option", { value: name }, name));
  field("scenario").value = name;
  numberLines(0);
}

/** Returns the parts of the address that describe the view and the changes. */
const viewOfAddress = () => new URLSearchParams([...address].filter(([name]) => !SETUP_PARTS.includes(name) && name !== "theme"));

/** Saves this page with the run pinned in it. @param {Setup} setup @param {string} title */
function savePage(setup, title) {
  const page = /** @type {HTMLElement} */ (pristinePage.cloneNode(true));
  const pinned = { setup, digests, view: String(viewOfAddress()) };
  /** @type {HTMLElement} */ (page.querySelector("#data")).textContent = JSON.stringify({ playground: { pinned } }).replaceAll("<", "\\u003c");
  download(`${title.replace(/[^\w.-]+/g, "-").slice(0, 100)}-${setup.seed}.html`, `<!doctype html>\n${page.outerHTML}`);
}

async function copyLink() {
  const isCopied = await navigator.clipboard?.writeText(location.href).then(() => true, () => false);
  byId("share").textContent = isCopied ? "Copied" : "Copy the address bar instead";
  setTimeout(() => (byId("share").textContent = "Copy link"), 3000);
}

/** Compares the digests of the runs with those that were saved. Call this when the address has been applied. @param {Pinned | null} pinned */
export function showReplay(pinned) {
  if (!pinned || SETUP_PARTS.some((name) => address.has(name))) return;
  const hasSameChanges = address.get("changes") === new URLSearchParams(pinned.view).get("changes");
  const lines = pinned.digests.slice(0, hasSameChanges ? 2 : 1).map((expected, index) => {
    const name = pinned.digests.length > 1 ? `Run ${"AB"[index]}` : "The run";
    return digests[index] === expected
      ? element("b", { class: "green" }, `✓ ${name} has replayed with the saved trace digest, ${expected}. `)
      : element("b", { class: "red" }, `✗ ${name} does not match: its trace digest is ${digests[index] ?? "missing"}, but ${expected} was saved. `);
  });
  // A screen reader would announce each replacement.
  if (byId("replay").textContent !== lines.map((line) => line.textContent).join("")) byId("replay").replaceChildren(...lines);
}

/** Shows a note whenever the form differs from the run. @param {Setup} running */
function watchForm(running) {
  const update = () => {
    const isSame = JSON.stringify(setupOfForm()) === JSON.stringify(running);
    byId("not-run").textContent = isSame ? "" : "Press Run to apply your changes. Until then, the link and a saved file have the previous run.";
  };
  ["input", "change"].forEach((name) => byId("setup").addEventListener(name, update));
}

/**
 * Simulates the run that the address or the saved page asks for. Returns nothing if that fails, after showing why.
 * @param {Pinned | null} pinned
 */
export async function openPlayground(pinned) {
  document.body.dataset.view = "none";
  byId("title").textContent = "Cartwheel playground";
  const program = await WebAssembly.compile(await new Response(inflate(byId("payload").textContent ?? "")).arrayBuffer());
  simulators.push(new Simulator(program, showProgress), new Simulator(program, showProgress));
  /** @type {Catalog} */
  const catalog = await simulators[0].ask({ name: "catalog" });
  createForm(catalog);
  byId("share").onclick = copyLink;
  const isPinned = pinned && !SETUP_PARTS.some((name) => address.has(name));
  if (isPinned && !address.size) new URLSearchParams(pinned.view).forEach((value, name) => address.set(name, value));
  try {
    const setup = isPinned ? pinned.setup : await setupOfAddress(catalog);
    fillForm(catalog, setup);
    watchForm(setupOfForm());
    byId("lessons").querySelector(`[data-name="${field("scenario").value}"]`)?.setAttribute("aria-pressed", "true");
    const { seed, seconds } = await simulators[0].ask({ name: "check", setup });
    field("seed").placeholder = seed;
    scenarioSeconds = seconds;
    const opened = await simulators[0].ask({ name: "open", setup });
    backend.ask = (name, question) => simulators[Number(name === "cause")].ask({ name, setup, question });
    document.title = `${opened.head.title}, seed ${seed}`;
    field("download").disabled = false;
    byId("download").onclick = () => savePage({ ...setup, seed }, opened.head.title);
    return opened;
  } catch (error) {
    showFailure(error);
    return undefined;
  }
}
