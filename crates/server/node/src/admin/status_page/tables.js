// The tables of members and their reports.

import { answered, failedChecks, hasFailed, presentMembers, summaryOf } from "./data.js";
import { bar, byId, count, counted, element, note, show, size, span, table, timeOfDay } from "./dom.js";
import { LEVEL_COLOURS, withCode } from "./findings.js";
import { named, pageLink } from "./ring.js";

/** @import { Disk, Latency, Member, NodeStatus, Overview, SlowRequest } from "./data.js" */
/** @import { Child } from "./dom.js" */

const SLOW_ROWS_MAX = 12;

/** @param {Overview} overview */
export function showTables(overview) {
  const rows = presentMembers(overview).map((member) => memberRow(overview, member));
  show("members", table(["node", "~health", "peer address", "status", `seen by ${overview.cluster.node}`, "zone", "#owns", "#keys", "#memory", "#clock ahead"], rows));
  showRequests(overview);
  showDisks(overview);
  showTransfers(overview);
  showHints(overview);
  show("flight", ...answered(overview).map(([name, status]) => element("p", {}, `${name}: ${recordingOf(status)}`)));
  showSlowRequests(overview);
}

/** @param {Overview} overview @param {Member} member @returns {Child[]} */
function memberRow(overview, { name, peer, status, seen, zone, owns, owns_next }) {
  const summary = summaryOf(overview, name);
  const colour = { self: "green", alive: "green", suspected: "red", down: "red" }[seen] ?? "";
  const row = [pageLink(overview, name, named(overview, name)), healthCell(overview, name), peer ?? "-", status, span(colour, seen), zone || "-", owns === owns_next ? `${owns}` : `${owns} → ${owns_next}`];
  const [keys, memory] = [summary?.status?.disk?.keys, summary?.status?.memory];
  const clock = summaryOf(overview, overview.cluster.node)?.status?.peers.find((peer) => peer.name === name)?.clock;
  const offset = clock ? `${count(Math.round(clock.offset_us / 1e3) || 0)} ± ${Math.ceil(clock.error_us / 1e3)} ms` : "-";
  return [...row, typeof keys === "number" ? count(keys) : "-", memory ? size(memory.bytes) : "-", offset];
}

/** @param {Overview} overview @param {string} name */
function healthCell(overview, name) {
  const { status, error } = summaryOf(overview, name) ?? {};
  if (error) return span("red", "no answer");
  if (!status) return "-";
  const failed = failedChecks(status).map((check) => check.name);
  if (failed.length === 0) return status.health ? span("green", "ok") : "unknown";
  const worst = overview.findings.find(({ check, members }) => check && members.includes(name));
  return span(LEVEL_COLOURS[worst?.level ?? "problem"], failed.join(", "));
}

/** @param {Overview} overview */
function showRequests(overview) {
  const cells = (/** @type {Latency} */ latency) => [count(latency.count), ...[latency.us_median, latency.us_99].map((us) => (latency.count ? (us / 1e3).toFixed(1) : "-"))];
  const rows = Object.entries(overview.nodes).map(([name, { latencies, refused }]) =>
    latencies ? [name, refusedCell(refused), ...cells(latencies.get), ...cells(latencies.put)] : [name, span("red", "no answer")],
  );
  show("requests", table(["node", "#refused", "#gets", "#median", "#99%", "#puts", "#median", "#99%"], rows));
}

/** @param {Record<string, number> | undefined} refused */
function refusedCell(refused) {
  if (!refused) return "unknown";
  const total = Object.values(refused).reduce((sum, requests) => sum + requests, 0);
  return span(total > 0 ? "red" : "", count(total));
}

/** @param {Overview} overview */
function showDisks(overview) {
  const rows = Object.entries(overview.nodes).map(([name, { status }]) => {
    const disk = status?.disk;
    if (!disk) return [name, span("red", "no answer")];
    return [name, usedCell(disk, hasFailed(status, "disk_nearly_full") ? "red" : ""), size(disk.free_bytes), size(disk.disk_bytes), size(disk.store_bytes)];
  });
  show("disks", table(["node", "used", "#free", "#size", "#store"], rows));
}

/** As in `df`, space that the file system reserves is left out, and the share is rounded up. @param {Disk} disk @param {string} colour */
function usedCell({ used_bytes, free_bytes }, colour) {
  if (typeof used_bytes !== "number") return "unknown";
  const used = used_bytes / Math.max(used_bytes + free_bytes, 1);
  return span("", bar(0, used, colour), `${Math.ceil(100 * used)}%`);
}

/** @param {Overview} overview */
function showTransfers(overview) {
  const { staged, ring, transfers: { all, done } } = overview.cluster;
  const progress = all > 0 ? [bar(0, done / all), `${done} of ${counted(all, "transfer")} done, `] : [];
  const change = ring.phase === "settled" ? [] : [element("p", {}, ...progress, ring.phase)];
  const sentences = [
    ...overview.waits.map((wait) => `Waiting: ${wait}.`),
    ...answered(overview).filter(([, status]) => status.recovering > 0).map(([name, status]) => `${name} is recovering ${counted(status.recovering, "partition")}.`),
    ...staged.map(({ node, change }) => `Staged, but not committed: ${change} ${node}.`),
  ];
  const parts = [...change, ...sentences.map((sentence) => element("p", {}, ...withCode(sentence)))];
  show("transfers", ...(parts.length > 0 ? parts : [none(overview)]));
}

/** @param {Overview} overview */
function showHints(overview) {
  const rows = answered(overview).flatMap(([name, { hints }]) => hints.map(({ home, keys, bytes }) => [home, name, count(keys), size(bytes)]));
  show("hints", rows.length > 0 ? table(["for", "kept by", "#keys", "#size"], rows) : none(overview));
}

/** @param {Overview} overview */
function showSlowRequests(overview) {
  const reports = answered(overview).map(([name, status]) => ({ name, ...status.slow_requests }));
  const limits = [...new Set(reports.map(({ limit_ms }) => (limit_ms > 0 ? `${count(limit_ms)} ms or more` : "not recorded")))];
  byId("slow-limit").textContent = `${limits.join(", or ")}; ${count(reports.reduce((sum, { total }) => sum + total, 0))} since the nodes started`;
  const latest = reports.flatMap(({ name, latest }) => latest.map((request) => ({ name, ...request })));
  latest.sort((a, b) => b.ended_at_ms - a.ended_at_ms);
  const rows = latest.slice(0, SLOW_ROWS_MAX).map((request) => [timeOfDay(request.ended_at_ms), request.name, request.operation, request.key, request.outcome, count(request.took_ms), waitsOf(request)]);
  show("slow", rows.length > 0 ? table(["UTC", "node", "request", "~key", "outcome", "#ms", "waited for"], rows) : none(overview));
}

/** @param {NodeStatus} status */
function recordingOf({ flight }) {
  if (!flight) return "off";
  if (flight.failed) return `stopped: ${flight.failed}`;
  if (typeof flight.replayable !== "boolean") return "on";
  const minutes = Math.ceil((flight.lasts_seconds ?? 0) / 60);
  const time = minutes < 120 ? counted(minutes, "minute") : counted(Math.round(minutes / 60), "hour");
  return (flight.replayable ? "can be re-executed" : "keeps only summaries") + (minutes ? `, for about ${time}` : "");
}

/** Omits negligible waits, which only appear in the log. @param {SlowRequest} request */
function waitsOf({ waits, took_ms }) {
  const lines = waits.filter((wait) => wait.took_ms >= took_ms / 20).map((wait) => {
    const picture = bar(wait.after_ms / took_ms, wait.took_ms / took_ms, wait.is_answered ? "" : "red");
    return element("div", { class: "wait" }, picture, `${wait.what}: ${count(wait.took_ms)} ms${wait.is_answered ? "" : ", no answer"}`);
  });
  return element("div", {}, ...lines);
}

/** @param {Overview} overview */
const none = ({ nodes }) => note(Object.values(nodes).some(({ error }) => error) ? "None on the members that answer." : "None.");
