// The Merkle exchanges that are worth watching, and what each has found by a given time.
//
// A tree node is named by its path, with one hexadecimal digit for each level. The root's path is empty.

import { counted, withoutBucket } from "./words.js";

/** @import { CloseUpData, Copy } from "./close_up.js" */
/** @import { Message, Run } from "./run.js" */
/**
 * @typedef {{partition: number, turns: {row: number, paths: string[], root?: number}[]}} PackedExchange
 * @typedef {{message: Message, paths: string[], root?: number}} Turn
 *
 * @typedef {object} Exchange
 * @property {Turn[]} turns The leader's questions, alternating with the peer's replies.
 * @property {number[]} pair The lanes of the leader and the peer.
 * @property {number} from
 * @property {number} until
 *
 * @typedef {object} Descent The progress of an exchange.
 * @property {Turn[]} turns
 * @property {Map<string, "asked" | "same" | "differs">} marks The tree nodes whose hashes were sent.
 * @property {string[]} found The keys that differ.
 */

export const TREE_DEPTH = 4;

/** @param {number} hash */
export const hashInHex = (hash) => (hash >>> 0).toString(16).padStart(8, "0").slice(0, 4);

/** A tree node's hash is the XOR of the keys below it. @param {Copy[]} copies @param {string} path */
export const hashBelow = (copies, path) => copies.filter((copy) => copy.leaf.startsWith(path)).reduce((hash, copy) => hash ^ copy.hash, 0);

/**
 * Returns the exchanges that find different roots. Of the many others, it keeps those that confirm a repair or
 * the final state.
 * @param {Run} run @param {CloseUpData} data @param {number} partition
 */
export function notableExchanges(run, data, partition) {
  const lastWrite = data.copies.findLast((copy) => copy.partition === partition)?.at ?? 0;
  const lastChange = Math.max(lastWrite, run.faults[0]?.at ?? 0);
  const unconfirmed = new Set();
  /** @type {Exchange[]} */
  const notable = [];

  for (const packed of data.exchanges) {
    if (packed.partition !== partition || packed.turns.length < 2) continue;
    const turns = packed.turns.map((turn) => ({ ...turn, message: run.messageRows[turn.row] }));
    const { from, to, sent } = turns[0].message;
    const pair = [from, to];

    const hasDifference = turns[1].paths.length > 0;
    const confirmsRepair = unconfirmed.delete(String(pair));
    const confirmsEnd = sent > lastChange && !unconfirmed.size && (notable.at(-1)?.from ?? 0) <= lastChange;
    if (hasDifference) unconfirmed.add(String(pair));
    if (hasDifference || confirmsRepair || confirmsEnd) notable.push({ turns, pair, from: sent, until: turns[turns.length - 1].message.heard });
  }
  return notable;
}

/**
 * Returns the exchange to show at `time`: the oldest one in flight, or else the latest, unless a write has
 * made it obsolete. Failing that, it is the next one.
 * @param {Exchange[]} exchanges @param {number[]} writeTimes @param {number} time
 */
export function exchangeAt(exchanges, writeTimes, time) {
  const begun = exchanges.filter((exchange) => exchange.from <= time);
  const current = begun.find((exchange) => time <= exchange.until) ?? begun.at(-1);
  if (current && !writeTimes.some((at) => current.until < at && at <= time)) return current;
  return exchanges.at(begun.length);
}

/** @param {Exchange | undefined} exchange @param {number} time @returns {Descent} */
export function descentOf(exchange, time) {
  const turns = exchange?.turns.filter((turn) => turn.message.sent <= time) ?? [];
  /** @type {Descent} */
  const descent = { turns, marks: new Map(), found: [] };

  for (const [index, { message, paths }] of turns.entries()) {
    if (message.kind === "compare") {
      for (const path of paths) descent.marks.set(path, "asked");
    } else if (message.kind === "differ") {
      for (const path of turns[index - 1].paths) descent.marks.set(path, paths.includes(path) ? "differs" : "same");
    } else if (message.kind === "keys-differ") {
      descent.found.push(...message.keys);
    }
  }
  return descent;
}

/** Describes the latest message of an exchange. @param {Run} run @param {Turn[]} turns */
export function describeTurn(run, turns) {
  const { message, paths, root } = turns[turns.length - 1];
  const sender = run.lanes[message.from];
  if (message.fate === "lost" || message.fate === "unheard") return `The message from ${sender} is lost. The next exchange starts at the root again.`;
  if (root !== undefined) return `${sender} sends only its root hash, ${hashInHex(root)}.`;
  if (message.kind === "compare") return `${sender} descends to level ${paths[0].length}, and sends the ${paths.length} hashes below what differs.`;
  if (message.kind === "keys") return `${sender} lists its keys in ${paths.length === 1 ? "a leaf that differs" : `${paths.length} leaves that differ`}.`;
  if (message.kind === "keys-differ") return `${sender} names the keys to repair: ${message.keys.map(withoutBucket).join(", ") || "none"}.`;

  const question = turns[turns.length - 2];
  if (question.root !== undefined) {
    return paths.length ? `${sender} has another root hash, so some key differs.` : `${sender} has the same root hash. One comparison shows that all keys agree.`;
  }
  return `${sender} finds ${counted(paths.length, "difference")} in ${question.paths.length} hashes. Everything below the others is skipped.`;
}

/** @param {Descent} descent */
export function describeCost({ marks, found }) {
  return `${marks.size} ${marks.size === 1 ? "hash" : "hashes"} sent, ${counted(found.length, "differing key")} found`;
}
