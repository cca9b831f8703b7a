// DOM helpers. Strings only ever become text nodes, so user data cannot inject markup.

/** @typedef {Node | string} Child */

/** @param {string} id */
export const byId = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/** @template {Element} T @param {T} made @param {Record<string, string | number>} attributes @param {Child[]} children */
function filled(made, attributes, children) {
  Object.entries(attributes).forEach(([attribute, value]) => made.setAttribute(attribute, String(value)));
  made.append(...children);
  return made;
}

/** @param {string} name @param {Record<string, string | number>} attributes @param {...Child} children */
export const element = (name, attributes, ...children) => filled(document.createElement(name), attributes, children);

/** @param {string} name @param {Record<string, string | number>} attributes @param {...Child} children */
export const shape = (name, attributes, ...children) =>
  filled(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

/** @param {string} classes @param {...Child} children */
export const span = (classes, ...children) => element("span", { class: classes }, ...children);

/** @param {string} text */
export const note = (text) => element("p", { class: "faint" }, text);

/** Skips unchanged content and restores focus, so that refreshes do not disturb the user. @param {string} id @param {...Child} children */
export function show(id, ...children) {
  const [place, fresh, focused] = [byId(id), element("div", {}, ...children), document.activeElement];
  if (place.innerHTML === fresh.innerHTML) return;
  place.replaceChildren(...fresh.childNodes);
  if (focused?.id && !focused.isConnected) byId(focused.id)?.focus({ preventScroll: true });
}

/**
 * A heading prefixed with `#` marks a numeric column, and `~` a long text column. The last cell of a short row spans the rest.
 * @param {string[]} head @param {Child[][]} rows
 */
export function table(head, rows) {
  const classes = head.map((name) => ({ "#": "number", "~": "long" })[name[0]] ?? "");
  const headings = head.map((name, column) => element("th", { class: classes[column], scope: "col" }, name.replace(/^[#~]/, "")));
  const body = rows.map(([first, ...cells]) => {
    const rest = cells.map((cell, index) => {
      const colspan = index === cells.length - 1 ? head.length - cells.length : 1;
      return element("td", { class: colspan > 1 ? "long" : classes[index + 1], colspan }, cell);
    });
    return element("tr", {}, element("th", { scope: "row" }, first), ...rest);
  });
  return element("table", {}, element("thead", {}, element("tr", {}, ...headings)), element("tbody", {}, ...body));
}

/** Draws a bar segment. Both numbers are fractions from 0 to 1. @param {number} from @param {number} width */
export const bar = (from, width, classes = "") =>
  shape(
    "svg",
    { class: `bar ${classes}`, viewBox: "0 0 1 1", preserveAspectRatio: "none", "aria-hidden": "true" },
    shape("rect", { x: from.toFixed(2), width: Math.max(width, 0.02).toFixed(2), height: 1 }),
  );

/** @param {number} number */
export const count = (number) => number.toLocaleString("en");

/** @param {number} number @param {string} noun */
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 4);
  const number = bytes / 1024 ** power;
  return `${number.toFixed(power > 0 && number < 10 ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** Uses UTC, like the nodes' logs. @param {number} ms */
export const timeOfDay = (ms) => new Date(ms).toISOString().slice(11, 19);
