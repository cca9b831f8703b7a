// The lookup of a key on its replicas.

import { load } from "./data.js";
import { byId, count, element, show, span, table, timeOfDay } from "./dom.js";

/** @import { KeyReport } from "./data.js" */

let lookups = 0;

/** Looks up the key entered in the form. Discards the result if a newer lookup has started. @param {(partition: number | undefined) => void} mark */
export async function lookUp(mark) {
  const names = ["type", "bucket", "key"].map((name) => [name, byId(name).value]).filter(([, value]) => value !== "");
  const lookup = ++lookups;
  show("verdict", span("faint", "Asking the members …"));
  /** @type {KeyReport | Error} */
  const report = await load(`replicas?${new URLSearchParams(names)}`).catch((error) => error);
  if (lookup !== lookups) return;
  if (report instanceof Error) {
    show("verdict", span("red", report.message));
    ["replicas", "versions"].forEach((id) => show(id));
    return mark(undefined);
  }
  showKey(report);
  mark(report.partition);
}

/** @param {KeyReport} report */
function showKey({ key, partition, homes_agree, verdict, replicas, versions }) {
  const siblings = versions.filter((version) => version.is_current).length;
  const where = span("faint", ` ${key}, ${siblings > 1 ? `${count(siblings)} siblings, ` : ""}partition ${partition} (marked in the ring), at ${timeOfDay(Date.now())} UTC`);
  show("verdict", element("strong", { class: homes_agree ? "green" : "red" }, verdict), where);
  const labels = (/** @type {string[]} */ dots) => ranges(versions.flatMap(({ dot }, index) => (dots.includes(dot) ? index + 1 : [])));
  const clock = (/** @type {string[]} */ dots) => element("code", {}, dots.join(" ") || "-");
  const replicaRows = replicas.map((replica) => {
    const state = span({ current: "green", empty: "" }[replica.state] ?? "red", replica.state);
    const rest = replica.error ? [replica.error] : [labels(replica.versions), labels(replica.lacks), replica.hints.join(" ") || "-", clock(replica.vector_clock)];
    return [replica.node, replica.is_home ? "home" : "other", state, ...rest];
  });
  show("replicas", table(["node", "role", "state", "~has", "~lacks", "hints for", "~vector clock"], replicaRows));
  const versionRows = versions.map((version, index) => {
    const value = version.preview === null ? span("faint", version.kind) : element("code", {}, version.preview);
    return [`v${index + 1}`, version.is_current ? "current" : "replaced", clock([version.dot]), clock(version.past), version.written_at, count(version.bytes), value];
  });
  show("versions", versions.length > 0 ? table(["version", "state", "dot", "~has read", "written", "#bytes", "~value"], versionRows) : "");
}

/** Abbreviates runs of version numbers, as in `v1–v200 v202`. @param {number[]} numbers in ascending order */
function ranges(numbers) {
  const firsts = numbers.filter((number, index) => numbers[index - 1] !== number - 1);
  const lasts = numbers.filter((number, index) => numbers[index + 1] !== number + 1);
  return firsts.map((first, run) => (first === lasts[run] ? `v${first}` : `v${first}–v${lasts[run]}`)).join(" ") || "-";
}
