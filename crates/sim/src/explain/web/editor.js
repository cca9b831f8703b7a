// The playground's editor for scenarios, which marks the line of an error.

import { byId, element, field, prose } from "./dom.js";
import { SimulatorError } from "./worker.js";

const LINE_HEIGHT = 18;

/** @param {boolean} isOpen */
export function showEditor(isOpen) {
  byId("editor").hidden = !isOpen;
  byId("edit").setAttribute("aria-expanded", String(isOpen));
}

/** @param {number} marked A line, or 0. */
export function numberLines(marked) {
  const numbers = field("text").value.split("\n").map((_, index) => `${index + 1}\n`);
  const mark = marked ? element("mark", {}, `✗ ${marked}\n`) : "";
  byId("lines").replaceChildren(numbers.slice(0, Math.max(0, marked - 1)).join(""), mark, numbers.slice(marked).join(""));
  byId("lines").scrollTop = byId("text").scrollTop;
}

/** Shows an error, or clears it. Returns its line, or 0. @param {unknown} [error] */
export function showProblem(error) {
  const line = error instanceof SimulatorError ? error.line : 0;
  const message = error instanceof Error ? error.message : String(error ?? "");
  byId("problem").replaceChildren(...prose(message.replace(/^scenario:(\d+):/, "Line $1:")).filter(Boolean));
  byId("text").setAttribute("aria-invalid", String(line > 0));
  numberLines(line);
  return line;
}

/** Opens the editor with the cursor in `line`. @param {number} line */
export function goToLine(line) {
  const text = field("text");
  const start = text.value.split("\n").slice(0, line - 1).reduce((sum, earlier) => sum + earlier.length + 1, 0);
  showEditor(true);
  text.focus();
  text.setSelectionRange(start, start);
  text.scrollTop = (line - 5) * LINE_HEIGHT;
}

/** @param {() => Promise<unknown>} check Fails if the text is not valid. */
export function startEditor(check) {
  let pending = 0;
  byId("edit").onclick = () => showEditor(Boolean(byId("editor").hidden));
  byId("text").onscroll = () => (byId("lines").scrollTop = byId("text").scrollTop);
  byId("text").addEventListener("input", () => {
    numberLines(0);
    clearTimeout(pending);
    pending = window.setTimeout(() => check().then(() => showProblem(), showProblem), 400);
  });
}
