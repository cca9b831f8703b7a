// The history of one shopping cart: its versions, what each changed, and what a union of siblings brings back.

/**
 * @typedef {object} CartAccess A get when its response arrives, or a put when it is sent.
 * @property {number} at
 * @property {string} client
 * @property {string} key
 * @property {number[]} seen The writes that the get returns, or that the put replaces.
 * @property {{write: number, items: number[] | null} | null} written A delete has no list of items.
 *
 * @typedef {object} CartVersion
 * @property {number} write
 * @property {number} at
 * @property {string} client
 * @property {CartVersion[]} parents The versions that its client had read.
 * @property {number} depth The length of its longest chain of ancestors.
 * @property {boolean} isDelete
 * @property {string[]} items
 * @property {string[]} added
 * @property {string[]} removed
 * @property {Map<string, number>} removals The items that it or an ancestor removed, each with that write.
 */

/** The workload's items are numbers, which are easily mistaken for those of writes and clocks. */
const GROCERIES = ["milk", "eggs", "bread", "tea", "rice", "jam", "figs", "salt", "oats", "soap", "nuts", "honey"];

/** @param {CartVersion[]} versions */
export const unionOf = (versions) => [...new Set(versions.flatMap((version) => version.items))];

/** Returns the items in the union of `versions` that their history has removed. @param {CartVersion[]} versions */
export const returnedItems = (versions) => unionOf(versions).filter((item) => versions.some((version) => version.removals.has(item)));

/** Returns the versions of a cart in the order of their puts. @param {CartAccess[]} accesses */
export function cartVersions(accesses) {
  const numbers = [...new Set(accesses.flatMap((access) => access.written?.items ?? []))];
  /** @type {CartVersion[]} */
  const versions = [];

  for (const { at, client, seen, written } of accesses) {
    if (!written) continue;
    const parents = versions.filter((version) => seen.includes(version.write));
    const depth = Math.max(0, ...parents.map((parent) => parent.depth + 1));

    const before = unionOf(parents);
    const items = (written.items ?? []).map((number) => GROCERIES[numbers.indexOf(number)] ?? `item ${number}`);
    const added = items.filter((item) => !before.includes(item));
    const removed = before.filter((item) => !items.includes(item));
    const removals = new Map(parents.flatMap((parent) => [...parent.removals]));
    for (const item of removed) removals.set(item, written.write);

    versions.push({ write: written.write, at, client, parents, depth, isDelete: !written.items, items, added, removed, removals });
  }
  return versions;
}

/** @param {CartVersion} version */
export function describeEdit({ client, isDelete, added, removed }) {
  if (isDelete) return `${client} deletes the cart`;
  const edits = [];
  if (removed.length) edits.push(`removes ${removed.join(", ")}`);
  if (added.length) edits.push(`adds ${added.join(", ")}`);
  return `${client} ${edits.join(" and ") || "changes nothing"}`;
}

/** Explains an item that one sibling has removed and another still has, if there is one. @param {CartVersion[]} siblings */
export function explainReturn(siblings) {
  for (const item of returnedItems(siblings)) {
    const remover = siblings.find((version) => version.removals.has(item) && !version.items.includes(item));
    const keeper = siblings.find((version) => version.items.includes(item));
    if (remover && keeper) return `A removed item is back: w${remover.removals.get(item)} removed ${item}, but w${keeper.write} still has it.`;
  }
  return "";
}
