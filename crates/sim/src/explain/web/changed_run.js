// Keeps run B in step with the reader's changes, whenever and in whichever order the backend replies.
//
// The list of changes is updated at the click, and everything else follows from it: a reply counts only if
// the list is still the one that it answers.

import { backend } from "./backend.js";
import { unpack } from "./run.js";

/** @import { Run } from "./run.js" */
/** @import { Setting } from "./settings.js" */
/** @import { Badge } from "./why.js" */
/**
 * @typedef {{n: number, r: number, w: number}} Quorums
 * @typedef {{nodes: number, spares: number, keys: string[], quorums: Quorums, settings: Setting[]}} Controls `keys` is empty if no request can be added.
 * @typedef {{badge: Badge, digest: string, rows: [string, string][], lines: string[], controls: Controls}} Outcome
 * @typedef {{kind: "crash" | "pause" | "cut", node: number} | {kind: "cut_link", nodes: number[]}} NewFault Nodes are numbered from 1.
 * @typedef {{kind: "remove", fault: number} | {kind: "move", fault: number, at_us: number}
 *   | NewFault & {at_us: number, lasts_ms: number}
 *   | {kind: "get" | "put", node: number, key: number, at_us: number}
 *   | {kind: "quorums"} & Partial<Quorums>
 *   | {kind: "set", setting: string, value: string}} Change
 * @typedef {{changes: readonly Change[], outcome?: Outcome, run?: Run}} Complete
 *
 * @typedef {object} Progress What happens to a list of changes, in this order. Without changes, there is no outcome or run.
 * @property {() => void} onAsked
 * @property {(outcome: Outcome | undefined) => void} onOutcome
 * @property {(outcome: Outcome | undefined, run: Run | undefined) => void} onRun
 * @property {(error: unknown) => void} onRefusal The list is then replaced by one that works.
 */

export class ChangedRun {
  /** What the reader has asked for. It is replaced, never modified. @type {readonly Change[]} */
  changes = [];
  /** The last run that has arrived in full. @type {Complete} */
  #complete = { changes: [] };
  /** The changes that have been part of a valid scenario. @type {WeakSet<Change>} */
  #accepted = new WeakSet();

  /** @param {Progress} progress */
  constructor(progress) {
    this.progress = progress;
  }

  /** Resolves when this run is shown, or another one has replaced it. @param {readonly Change[]} list */
  async replace(list) {
    const changes = (this.changes = [...list]);
    const known = /** @type {Complete[]} */ ([this.#complete, { changes: [] }]).find((each) => JSON.stringify(each.changes) === JSON.stringify(changes));
    this.progress.onAsked();
    try {
      // A run is much faster without a recording, so the outcome comes first.
      const outcome = known ? known.outcome : await backend.ask("outcome", { changes });
      if (this.changes !== changes) return;
      changes.forEach((change) => this.#accepted.add(change));
      this.progress.onOutcome(outcome);

      const recording = known ? undefined : await backend.ask("events", { changes });
      if (this.changes !== changes) return;
      this.#complete = { changes, outcome, run: known ? known.run : unpack(recording.events, recording.cause) };
    } catch (error) {
      return this.#dropRefused(changes, error);
    }
    this.progress.onRun(this.#complete.outcome, this.#complete.run);
  }

  /**
   * Takes back the first change that the backend refuses, and keeps those that the reader has made since.
   * @param {readonly Change[]} changes @param {unknown} error @returns {Promise<void>}
   */
  async #dropRefused(changes, error) {
    const untried = changes.filter((change) => !this.#accepted.has(change));
    let refusal = { change: untried.at(-1), error };
    for (const change of untried.slice(0, -1)) {
      if (this.changes !== changes) return;
      try {
        await backend.ask("outcome", { changes: changes.slice(0, changes.indexOf(change) + 1) });
        this.#accepted.add(change);
      } catch (earlier) {
        refusal = { change, error: earlier };
        break;
      }
    }
    if (this.changes !== changes) return;

    this.progress.onRefusal(refusal.error);
    return this.replace(refusal.change ? changes.filter((change) => change !== refusal.change) : this.#complete.changes);
  }
}
