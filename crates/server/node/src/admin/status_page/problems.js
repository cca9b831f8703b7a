// Descriptions of the problems that need an operator's attention.

import { answered, failedChecks } from "./data.js";
import { counted, size } from "./dom.js";

/** @import { NodeStatus, Overview } from "./data.js" */

const CERTIFICATE_DAYS_MIN = 30;

/** @param {Overview} overview */
export function problemsOf(overview) {
  const silent = Object.entries(overview.nodes).filter(([, { error }]) => error);
  const problems = silent.map(([name, { error }]) => `${name} does not answer: ${error}`);
  const names = new Set(silent.map(([name]) => name));
  const unseen = overview.cluster.ring.homes.filter((homes) => homes.every((home) => names.has(home))).length;
  if (unseen > 0) problems.push(`No home answers for ${counted(unseen, "partition")}.`);
  const own = answered(overview).flatMap(([name, status]) => problemsOfNode(status, names).map((problem) => `${name} ${problem}.`));
  const checks = answered(overview).flatMap(([node, status]) => failedChecks(status).map(({ name, message }) => `${name} on ${node}: ${message}.`));
  return [...problems, ...checks, ...own];
}

/** @param {NodeStatus} status @param {Set<string>} silent */
function problemsOfNode({ health, serves, held_back, suspected, disk, memory, certificates }, silent) {
  const unreached = suspected.filter((name) => !silent.has(name));
  const expiring = certificates.filter(({ days_left }) => days_left <= CERTIFICATE_DAYS_MIN).map(({ subject, file, days_left }) => {
    const when = days_left < 0 ? "has expired" : `expires in ${counted(days_left, "day")}`;
    return `has a certificate that ${when}: ${subject} in ${file}`;
  });
  return [
    !health && !serves && `is not serving requests${held_back ? `: ${held_back}` : ""}`,
    unreached.length > 0 && `suspects ${unreached.join(", ")}`,
    disk && disk.damaged_files > 0 && `has found ${counted(disk.damaged_files, "damaged file")}`,
    memory && memory.bytes > 0.9 * memory.limit_bytes && `uses ${size(memory.bytes)} of ${size(memory.limit_bytes)} of memory`,
    ...new Set(expiring),
  ].filter(Boolean);
}
