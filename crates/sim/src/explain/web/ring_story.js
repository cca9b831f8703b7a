// What the ring shows of a run, and how its simulated time maps to playing time.
//
// A message takes a millisecond, and then nothing happens for a second. So the ring slows down while messages
// are in flight, and skips idle time.

import { lowerBound } from "./run.js";

/** @import { Copy } from "./close_up.js" */
/** @import { ClusterView } from "./membership.js" */
/** @import { Message, Run, Step } from "./run.js" */
/**
 * @typedef {object} Story
 * @property {Run} run
 * @property {string} key
 * @property {boolean} hasGossip
 * @property {Step[]} steps The events to show.
 * @property {Message[]} messages The messages to show, in the order in which they were sent.
 * @property {number} latency The median time of these messages.
 * @property {number} longest
 * @property {Map<number, Step[]>} stores The updates of the key on each node.
 * @property {Map<string, string>} dotNames Short names for the versions of a data type, which have no write number.
 * @property {number[]} times The simulated times at which something happens.
 * @property {number[]} seconds The playing time of each.
 */

const MESSAGE_SECONDS = 1.1;
const GAP_SECONDS_MAX = 1.3;
const LEAD_IN_SECONDS = 0.5;
const DOT = /n\d+\.\d+\.\d+:\d+/g;
const NODE_EVENTS = new Set(["fault", "up", "down", "peace"]);

/** Returns the key with the most requests, or an empty string if there are none. @param {Run} run */
export function busiestKey(run) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  run.all.requests.forEach(({ keys: [key] }) => counts.set(key, (counts.get(key) ?? 0) + 1));
  return [...counts].reduce((most, entry) => (entry[1] > most[1] ? entry : most), ["", 0])[0];
}

/** Returns whether any node has ever stored `key`. @param {Run} run @param {string} key */
export const isStored = (run, key) => run.all.steps.some((step) => step.siblings >= 0 && step.keys[0] === key);

/**
 * Routine traffic is left out: Merkle exchanges that find nothing, answered probes, and gossip without news.
 * @param {Message} message @param {string} key @param {Set<string> | undefined} news The nodes and times at which gossip had an effect.
 */
function isWorthShowing(message, key, news) {
  if (message.talk !== "membership") return (message.repairs ?? message.keys).includes(key);
  if (!news) return false;
  return message.kind === "swim" ? message.fate !== "heard" : message.kind === "gossip-state" && news.has(`${message.to} ${message.heard}`);
}

/** Keeps only the first probe that each link loses after each fault. @param {Run} run @param {Message[]} messages */
function withoutRepeatedProbes(run, messages) {
  const seen = new Set();
  const kept = [];
  for (const message of messages) {
    if (message.kind === "swim" && message.fate !== "heard") {
      const loss = `${message.from} ${message.to} ${lowerBound(run.faults, message.heard + 1, (fault) => fault.at)}`;
      if (seen.has(loss)) continue;
      seen.add(loss);
    }
    kept.push(message);
  }
  return kept;
}

/**
 * @param {Run} run @param {string} key @param {boolean} hasGossip
 * @param {Set<Message | Step>} required The events that the close-up shows.
 * @returns {Story}
 */
export function storyOf(run, key, hasGossip, required) {
  // The nodes' greetings at the start would delay the first request.
  const start = Math.min(run.all.requests.find((request) => request.keys[0] === key)?.began ?? Infinity, run.faults[0]?.at ?? Infinity);
  const begin = Number.isFinite(start) ? start : run.begin;
  const news = hasGossip ? new Set(run.all.steps.filter((step) => step.what === "note").map((step) => `${step.lane} ${step.at}`)) : undefined;
  const candidates = run.all.messages.filter((message) => message.sent >= begin && (required.has(message) || isWorthShowing(message, key, news)));
  const messages = withoutRepeatedProbes(run, candidates);
  const shown = new Set(messages);
  /** @param {Step} step */
  const isNoteShown = (step) => required.has(step) || step.keys.includes(key) || NODE_EVENTS.has(step.what) || (hasGossip && step.what === "note" && !step.keys.length);
  const steps = run.all.steps.filter((step) => step.at >= begin && (step.message ? shown.has(step.message) : isNoteShown(step)));
  const latencies = messages.map((message) => message.heard - message.sent).filter(Boolean).sort((one, other) => one - other);
  const latency = latencies[latencies.length >> 1] ?? 1000;
  const lost = messages.filter((message) => message.heard === message.sent).map((message) => message.sent + latency);
  const ringChanges = run.rings.map((ring) => ring.at).filter((at) => at > begin);
  const times = [...new Set([begin - 1, ...steps.map((step) => step.at), ...lost, ...ringChanges])].sort((one, other) => one - other);
  times.push(times[times.length - 1] + latency);
  let played = 0;
  const seconds = times.map((time, index) => {
    const gap = Math.min(GAP_SECONDS_MAX, ((time - times[index - 1]) / latency) * MESSAGE_SECONDS);
    return (played += index === 0 ? 0 : index === 1 ? LEAD_IN_SECONDS : gap);
  });
  /** @type {Story["stores"]} */
  const stores = new Map();
  for (const step of run.all.steps.filter((each) => each.siblings >= 0 && each.keys[0] === key)) {
    if (!stores.get(step.lane)?.push(step)) stores.set(step.lane, [step]);
  }
  const dots = new Set(steps.flatMap((step) => (step.siblings >= 0 && step.holds?.match(DOT)) || []));
  const dotNames = new Map([...dots].map((dot, index) => [dot, `v${index + 1}`]));
  return { run, key, hasGossip, steps, messages, latency, longest: Math.max(latency, latencies.at(-1) ?? 0), stores, dotNames, times, seconds };
}

/** @param {Story} story @param {string} words */
const nameDots = ({ dotNames }, words) => words.replace(DOT, (dot) => dotNames.get(dot) ?? dot);

/** Maps a value between two ascending scales, clamped to their ends. @param {number} value @param {number[]} source @param {number[]} target */
function convert(value, source, target) {
  const high = lowerBound(source, value, (each) => each);
  if (high === 0 || high === source.length) return target[Math.max(0, high - 1)];
  const share = (value - source[high - 1]) / (source[high] - source[high - 1]);
  return target[high - 1] + share * (target[high] - target[high - 1]);
}

/** @param {Story} story @param {number} time */
export const playingTime = (story, time) => convert(time, story.times, story.seconds);

/** @param {Story} story @param {number} played */
export const simulatedTime = (story, played) => convert(played, story.seconds, story.times);

/**
 * Returns the messages that are in flight at `time`, each with the share of its way that it has covered. A lost one vanishes halfway.
 * @param {Story} story @param {number} time
 */
export function inFlight(story, time) {
  const [first, end] = [time - story.longest, time + 1].map((at) => lowerBound(story.messages, at, (message) => message.sent));
  return story.messages.slice(first, end).flatMap((message) => {
    const isDropped = message.heard === message.sent;
    const sent = playingTime(story, message.sent);
    const share = (playingTime(story, time) - sent) / (playingTime(story, isDropped ? message.sent + story.latency : message.heard) - sent);
    return share >= 0 && share < 1 ? [{ message, share: isDropped ? Math.min(share, 0.5) : share, isLost: isDropped ? share >= 0.5 : message.fate === "unheard" && share > 0.6 }] : [];
  });
}

/** Returns what `lane` last stored for the key, and whether a disk fault has hit it since. @param {Story} story @param {number} lane @param {number} time */
export function storedOn(story, lane, time) {
  const { stores, run } = story;
  const updates = stores.get(lane) ?? [];
  const last = updates[lowerBound(updates, Math.floor(time) + 1, (step) => step.at) - 1];
  const isInDoubt = last && run.faults.some((fault) => fault.seq > last.seq && fault.at <= time && fault.nodes.includes(lane) && /loses|stale disk/.test(fault.name));
  const [versions, hints = ""] = (last?.holds ?? "").split(", hint for ");
  const clocks = last?.siblings && last.clocks ? last.clocks.split("+") : [];
  return { clocks, versions: last?.siblings ? nameDots(story, versions) : "", siblings: last?.siblings ?? 0, hints, isInDoubt: Boolean(isInDoubt) };
}

/** Returns the state of each key that `lane` stores at `time`. @param {Copy[]} copies @param {number} lane @param {number} time */
export function copiesOn(copies, lane, time) {
  const latest = new Map(copies.filter((copy) => copy.lane === lane && copy.at <= time).map((copy) => [copy.key, copy]));
  return [...latest.values()].filter((copy) => copy.hash);
}

/** @param {Run} run @param {number} lane @param {number} time */
export const viewOn = (run, lane, time) => run.closeUps?.views.findLast((view) => view.lane === lane && view.at <= time);

/** Returns what `view` says about a node, in one word. @param {ClusterView} view @param {number} lane */
export function beliefAbout(view, lane) {
  const member = view.members.find((each) => each.lane === lane);
  if (!member) return "unknown";
  if (member.liveness !== "alive" && !["left", "removed"].includes(member.status)) return member.liveness;
  return member.status === "member" ? "up" : member.status;
}

/** Compares the key's primary replicas with those of the clockwise rule. @param {Story} story @param {number} time */
export function explainPlacement({ run, key }, time) {
  const index = run.rings.findLastIndex((each) => each.at <= Math.max(0, time));
  const partition = run.rings[index]?.partitions[run.keys.indexOf(key)];
  if (partition === undefined) return "";
  const { owners, lists } = run.rings[index];
  const { homes } = lists[partition];
  if (run.rings.slice(index).some((later) => later.lists[partition]?.homes.length < homes.length)) {
    return "The key is moving, so both its old and its new replicas are primary.";
  }
  const clockwise = [...new Set([...owners.slice(partition), ...owners])].slice(0, homes.length);
  /** @param {number[]} lanes */
  const names = (lanes) => lanes.map((lane) => run.lanes[lane]).join(", ");
  if (clockwise.every((lane) => homes.includes(lane))) return `Clockwise from the key: ${names(clockwise)}.`;
  return `The key is on ${names(homes)}, where clockwise would be ${names(clockwise)}. Unlike the paper, Cartwheel lists each partition's replicas, so it can even out the load while moving few copies.`;
}

/** @param {Run} run @param {number} one @param {number} other @param {number} time */
export function isCut(run, one, other, time) {
  /** @param {number[][]} groups @param {number} from @param {number} to */
  const separates = ([side, rest], from, to) => side.includes(from) && (rest.length ? rest.includes(to) : !side.includes(to));
  const active = run.faults.filter((fault) => fault.at <= time && time < fault.until);
  return active.some((fault) => fault.cuts.some((groups) => separates(groups, one, other) || separates(groups, other, one)));
}

/** @param {Run} run @param {number} lane @param {number} time */
export function isPaused(run, lane, time) {
  return run.faults.some((fault) => fault.at <= time && time < fault.until && fault.nodes.includes(lane) && /^n\d+ (pauses|is suspended)$/.test(fault.name));
}

/** The names of messages, in the words of the Dynamo paper. @type {Record<string, string>} */
const MESSAGE_NAMES = {
  "answer": "response", "read-reply": "reply", "write-reply": "ack", "compare": "Merkle hashes", "differ": "these differ",
  "keys": "key hashes", "keys-differ": "differing keys", "gossip-state": "gossip", "gossip-digest": "gossip digest", "swim": "probe",
  "no-quorum": "no quorum",
};

/** Returns the kind of a message, with the versions that it carries. @param {Message} message */
export function labelOf({ kind, text }) {
  if (kind === "answer" && /^\[\] by \S+$/.test(text)) return "not found";
  if (kind === "differ" && text.startsWith("0 ")) return "none differ";
  return `${MESSAGE_NAMES[kind] ?? kind} ${/^(\[w[^\]]*\]|w\d+)/.exec(text)?.[0] ?? ""}`.trim();
}

/** Describes an event that is no message. @param {Story} story @param {Step} step */
function narrateNote(story, { what, lane, text, seq, keys }) {
  const { run } = story;
  if (what === "fault") return run.faults.find((fault) => fault.seq === seq)?.name ?? text;
  if (what === "peace") return "The clients stop, and the simulator reads every key to check it.";
  const otherKey = keys.length && !keys.includes(story.key) ? ` (${keys[0]})` : "";
  return `${run.lanes[lane]} ${nameDots(story, text.replace(/ as n\S+:\d+/, ""))}${otherKey}`;
}

/**
 * Describes the events of one moment. Equal messages of a node share a sentence. Arrivals get none, because the
 * picture shows them.
 * @param {Story} story @param {Step[]} steps
 */
export function narrateMoment(story, steps) {
  const { lanes } = story.run;
  /** @param {Message} message */
  const wordsOf = (message) => labelOf(message) + (message.fate === "lost" || message.fate === "unheard" ? " (lost)" : "");
  const told = steps.filter(({ message, what }) => !message || what === "send");
  const groups = Map.groupBy(told, (step) => (step.message ? `${step.lane} ${wordsOf(step.message)}` : step));

  return [...groups.values()].map((group) => {
    const [{ message, lane }] = group;
    if (!message) return narrateNote(story, group[0]);
    const receivers = new Set(group.flatMap((step) => (step.message ? lanes[step.message.to] : [])));
    return `${lanes[lane]} → ${[...receivers].join(", ")}: ${wordsOf(message)}`;
  });
}
