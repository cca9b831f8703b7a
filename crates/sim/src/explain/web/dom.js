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

/** @param {Child[]} items */
export const list = (items) => element("ul", {}, ...items.map((item) => element("li", {}, item)));

/** @param {[Child, Child][]} pairs */
export const definitions = (pairs) =>
  element("dl", {}, ...pairs.flatMap(([term, value]) => [element("dt", {}, term), element("dd", {}, value)]));

/**
 * Rows whose cells differ are highlighted and marked with ≠.
 * @param {string[]} head @param {string[][]} rows
 */
export function table(head, rows) {
  const body = rows.map(([name, ...cells]) => {
    const differs = new Set(cells).size > 1;
    const row = [element("th", {}, differs ? `${name} ≠` : name), ...cells.map((cell) => element("td", {}, cell))];
    return element("tr", differs ? { class: "differs" } : {}, ...row);
  });
  return element("table", {}, element("tr", {}, ...head.map((name) => element("th", {}, name))), ...body);
}
