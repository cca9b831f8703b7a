// Decoding of the events that `data.rs` writes.

/** @import { CloseUpData } from "./close_up.js" */
/**
 * @typedef {{text: string, event: number | null}} Sentence
 * @typedef {{sentences: Sentence[], key: string | null}} Cause
 * @typedef {{name: string, text: string, at: number, until: number, nodes: number[], cuts: number[][][], seq: number}} Fault
 * @typedef {{at: number, owners: number[], partitions: number[], lists: Record<number, {homes: number[], fallbacks: number[]}>}} Ring
 * @typedef {Record<string, number[]>} Columns
 *
 * @typedef {object} Packed
 * @property {number} begin
 * @property {number} end
 * @property {number} peace The time at which all faults end, or -1.
 * @property {number} nodes The number of nodes. Their lanes come first, then the clients' lanes, then the world.
 * @property {string[]} lanes
 * @property {string[]} talks
 * @property {string[]} kinds
 * @property {string[]} whats
 * @property {string[]} texts
 * @property {string[]} keys
 * @property {string[]} names
 * @property {number[][]} keySets
 * @property {Fault[]} faults
 * @property {number[][]} exchanges The messages of each Merkle exchange that found differing keys.
 * @property {CloseUpData | null} closeUps Only small simulated runs have them.
 * @property {Ring[]} rings
 * @property {[number, number, number][]} downs The node, the start time and the end time.
 * @property {[number, number, number][]} samples The time, the number of hints, and the highest sibling count.
 * @property {Columns} messages
 * @property {Columns} steps
 * @property {Columns} notes
 * @property {Columns} requests
 *
 * @typedef {object} Message
 * @property {number} from
 * @property {number} to
 * @property {string} kind
 * @property {string} talk
 * @property {string[]} keys
 * @property {string} text
 * @property {number} sent
 * @property {number} heard The arrival time, or the send time if the message never arrives.
 * @property {string} fate
 * @property {string} request
 * @property {Step[]} steps
 * @property {string[]} [repairs] The keys that its Merkle exchange found to differ.
 * @property {boolean} [differs] Whether the other run has no such message.
 *
 * @typedef {object} Step
 * @property {number} seq
 * @property {number} at
 * @property {number} lane
 * @property {string} what
 * @property {string[]} keys
 * @property {string} text
 * @property {Message} [message]
 * @property {number} siblings The sibling count, or -1 unless a record was updated.
 * @property {string} holds
 * @property {string} [clocks] The vector clocks of the stored versions, separated by `+`. Only short runs have them.
 * @property {boolean} [differs]
 *
 * @typedef {{keys: string[], began: number, ended: number, ok: number}} Request
 * @typedef {{steps: Step[], messages: Message[], requests: Request[], longest: number}} Selection
 * @typedef {Omit<Packed, "messages" | "steps" | "notes" | "requests"> & {all: Selection, shown: Selection, messageRows: Message[], cause: Cause | null}} Run
 */

const FATES = ["in flight", "lost", "heard", "unheard"];

/** @param {Packed} packed @param {Cause | null} cause @returns {Run} */
export function unpack({ messages: m, steps: s, notes: n, requests: r, ...frame }, cause) {
  const keySets = frame.keySets.map((set) => set.map((key) => frame.keys[key]));
  let sent = 0, seq = 0, newest = 0, note = -1, at = 0, began = 0;
  /** @type {Message[]} */
  const messages = m.from.map((from, row) => ({
    from,
    to: m.to[row],
    kind: frame.kinds[m.kind[row] >> 3],
    talk: frame.talks[m.kind[row] & 7],
    keys: keySets[m.keys[row]],
    text: frame.texts[m.text[row]],
    sent: (sent += m.sent[row]),
    heard: sent + m.took[row],
    fate: FATES[m.fate[row]],
    request: frame.names[m.request[row]] ?? "",
    steps: [],
    differs: false,
  }));
  for (const rows of frame.exchanges) {
    const { keys } = messages[rows[rows.length - 1]];
    rows.forEach((row) => (messages[row].repairs = keys));
  }
  /** @type {Step[]} */
  const steps = s.what.map((code, row) => {
    const what = frame.whats[code >> 1];
    seq += s.seq[row];
    if (code % 2 === 0) {
      at += n.at[(note += 1)];
      const [keys, text, holds] = [keySets[n.keys[note]], frame.texts[n.text[note]], frame.texts[n.holds[note]]];
      return { seq, at, lane: n.lane[note], what, keys, text, message: undefined, siblings: n.siblings[note], holds: holds ?? text, clocks: frame.texts[n.clocks[note]], differs: false };
    }
    const message = messages[newest - s.back[row]];
    newest = Math.max(newest, newest - s.back[row]);
    const [time, lane] = what === "send" ? [message.sent, message.from] : [message.heard, message.to];
    const step = { seq, at: time, lane, what, keys: message.keys, text: message.text, message, siblings: -1, holds: "", differs: false };
    message.steps.push(step);
    return step;
  });
  const requests = r.ok.map((ok, row) => ({ keys: keySets[r.keys[row]], began: (began += r.began[row]), ended: began + r.took[row], ok }));
  const all = { steps, messages: messages.toSorted((one, other) => one.sent - other.sent), requests, longest: 0 };
  return { ...frame, end: Math.max(frame.end, frame.begin + 1), all, shown: all, messageRows: messages, cause };
}

/**
 * Returns the index of the first item in a sorted list whose sort key is at least `value`.
 * @template T @param {T[]} items @param {number} value @param {(item: T) => number} of
 */
export function lowerBound(items, value, of) {
  let low = 0, high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (of(items[middle]) < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** @param {Run} run @param {number | null} seq @returns {Step | undefined} */
export function stepWith(run, seq) {
  const step = run.all.steps[lowerBound(run.all.steps, seq ?? 0, (each) => each.seq)];
  return step?.seq === seq ? step : undefined;
}

/** Returns whether the process of a node is not running. @param {Run} run @param {number} lane @param {number} time */
export const isDownAt = (run, lane, time) => run.downs.some(([node, from, until]) => node === lane && from <= time && (time < until || until >= run.end));

/** Returns whether a spare node has yet to start. Only a run with close-ups records that. @param {Run} run @param {number} lane @param {number} time */
export const isUnstartedAt = (run, lane, time) => run.closeUps?.views.every((view) => view.lane !== lane || view.at > Math.max(0, time)) ?? false;

/**
 * Marks the steps that occur in only one of two runs. Faults are skipped: they are the change, not its effect.
 * @param {Run[]} runs
 */
export function markDifferences(runs) {
  const steps = runs.map((run) => run.all.steps.filter((step) => step.what !== "fault"));
  steps.forEach((own, index) => {
    // The runs can have different numbers of nodes and clients.
    const otherLanes = runs[index].lanes.map((name) => runs[1 - index].lanes.indexOf(name));
    /** @param {Step} one @param {Step} other */
    const isSame = (one, other) =>
      otherLanes[one.lane] === other.lane && one.what === other.what && one.text === other.text && one.keys[0] === other.keys[0] &&
      (one.message && otherLanes[one.message.to]) === other.message?.to && one.message?.fate === other.message?.fate;
    const others = steps[1 - index];
    let first = 0;
    for (const step of own) {
      while (first < others.length && others[first].at < step.at) first += 1;
      let at = first;
      while (others[at]?.at === step.at && !isSame(step, others[at])) at += 1;
      step.differs = others[at]?.at !== step.at;
    }
    runs[index].all.messages.forEach((message) => (message.differs = message.steps.some((step) => step.differs)));
  });
}
