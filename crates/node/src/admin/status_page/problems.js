// Says in words what an operator should look at.

import { answered, isClockOff, isDiskFull } from "./data.js";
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
  const clocks = answered(overview).find(([name]) => name === overview.cluster.node)?.[1].peers.flatMap(({ name, clock }) => {
    if (!clock || !isClockOff(clock)) return [];
    return `The clocks of ${name} and ${overview.cluster.node} differ by ${(Math.abs(clock.offset_us) / 1e6).toFixed(1)} s.`;
  });
  return [...problems, ...own, ...(clocks ?? [])];
}

/** @param {NodeStatus} status @param {Set<string>} silent */
function problemsOfNode({ serves, held_back, suspected, recovering, disk, memory, certificates }, silent) {
  const unreached = suspected.filter((name) => !silent.has(name));
  const expiring = certificates.filter(({ days_left }) => days_left <= CERTIFICATE_DAYS_MIN).map(({ subject, file, days_left }) => {
    const when = days_left < 0 ? "has expired" : `expires in ${counted(days_left, "day")}`;
    return `has a certificate that ${when}: ${subject} in ${file}`;
  });
  return [
    !serves && `takes no requests${held_back ? `: ${held_back}` : ""}`,
    unreached.length > 0 && `suspects ${unreached.join(", ")}`,
    recovering > 0 && `has to recover ${counted(recovering, "partition")}`,
    !disk && "gets no answer from its disk",
    disk && isDiskFull(disk) && `has ${size(Math.max(disk.free_bytes - disk.needed_bytes, 0))} left for writes`,
    disk && disk.damaged_files > 0 && `has found ${counted(disk.damaged_files, "damaged file")}`,
    memory && memory.bytes > 0.9 * memory.limit_bytes && `uses ${size(memory.bytes)} of ${size(memory.limit_bytes)} of memory`,
    ...new Set(expiring),
  ].filter(Boolean);
}
