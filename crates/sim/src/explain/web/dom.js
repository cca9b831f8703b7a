// DOM helpers. Strings only ever become text nodes, so user data can never become markup.

/** @typedef {Node | string} Child */

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} id */
export const field = (id) => /** @type {HTMLInputElement} */ (byId(id));

/** @param {string} name @param {Record<string, string>} attributes @param {...Child} children */
export function element(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  Object.entries(attributes).forEach(([attribute, value]) => made.setAttribute(attribute, value));
  made.append(...children);
  return made;
}

/** @param {() => unknown} action @param {Record<string, string>} attributes @param {...Child} children */
export function button(action, attributes, ...children) {
  const made = element("button", attributes, ...children);
  made.onclick = action;
  return made;
}

/** Splits a text at its `code spans`, which get the odd indexes. @param {string} text */
const splitAtCode = (text) => text.split(/`([^`\n]+)`/);

/** @param {string} text */
export const codeSpans = (text) => splitAtCode(text).filter((_, index) => index % 2);

/** Sets the `code spans` of a text as code. @param {string} text @returns {Child[]} */
export const prose = (text) => splitAtCode(text).map((part, index) => (index % 2 ? element("code", {}, part) : part));

/** @param {Child[]} items */
export const list = (items) => element("ul", {}, ...items.map((item) => element("li", {}, ...(typeof item === "string" ? prose(item) : [item]))));

/** Gives a menu the options 1 to `count`. Refilling it without need would close it. @param {string} id @param {number} count @param {string} [prefix] */
export function showNumbered(id, count, prefix = "") {
  if (byId(id).childElementCount === count) return;
  const selected = Number(field(id).value);
  byId(id).replaceChildren(...Array.from({ length: count }, (_, index) => element("option", { value: String(index + 1) }, `${prefix}${index + 1}`)));
  if (selected >= 1 && selected <= count) field(id).value = String(selected);
}

/** @param {[Child, Child][]} pairs */
export const definitions = (pairs) =>
  element("dl", {}, ...pairs.flatMap(([term, value]) => [element("dt", {}, term), element("dd", {}, value)]));

/** Lets a line break between the words of a name such as `NoLostAck`. @param {string} text */
const breakable = (text) => text.split(/(?<=[a-z])(?=[A-Z])/).flatMap((part, index) => (index ? [element("wbr"), part] : [part]));

/**
 * Rows whose cells differ are highlighted and marked with ≠.
 * @param {string[]} head @param {string[][]} rows
 */
export function table(head, rows) {
  const body = rows.map(([name, ...cells]) => {
    const differs = new Set(cells).size > 1;
    const row = [element("th", {}, differs ? `${name} ≠` : name), ...cells.map((cell) => element("td", {}, ...breakable(cell)))];
    return element("tr", differs ? { class: "differs" } : {}, ...row);
  });
  return element("table", {}, element("tr", {}, ...head.map((name) => element("th", {}, name))), ...body);
}
