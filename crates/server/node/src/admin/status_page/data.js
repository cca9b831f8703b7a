// The types of the node's responses, and functions to fetch them.

/**
 * @typedef {{ all: number, done: number }} Progress
 * @typedef {{ name: string, peer: string | null, status: string, seen: string, zone: string, owns: number, owns_next: number, recovering: boolean,
 *   transfers: Progress }} Member
 * @typedef {{ epoch: number, phase: string, n: number, homes: string[][], next_owners: string[] | null }} RingView
 * @typedef {{ cluster: string, node: string, ring: RingView, members: Member[], staged: { node: string, change: string }[],
 *   transfers: Progress }} ClusterView
 * @typedef {{ disk_bytes: number, used_bytes?: number | null, free_bytes: number, needed_bytes: number, store_bytes: number, damaged_files: number,
 *   keys: number | null }} Disk
 * @typedef {{ what: string, after_ms: number, took_ms: number, is_answered: boolean }} Wait
 * @typedef {{ ended_at_ms: number, operation: string, key: string, outcome: string, took_ms: number, waits: Wait[] }} SlowRequest
 * @typedef {{ offset_us: number, error_us: number }} ClockOffset
 * @typedef {{ name: string, state: string, message?: string }} Check
 * @typedef {{ health?: { checks: Check[] }, recovering: number, disk: Disk | null,
 *   hints: { home: string, keys: number, bytes: number }[], memory: { bytes: number, limit_bytes: number } | null,
 *   peers: { name: string, clock: ClockOffset | null }[],
 *   flight: { failed: string | null, replayable?: boolean, lasts_seconds?: number | null } | null,
 *   slow_requests: { limit_ms: number, total: number, latest: SlowRequest[] } }} NodeStatus
 * @typedef {{ count: number, us_median: number, us_99: number, us_100: number }} Latency
 * @typedef {{ status?: NodeStatus, latencies?: { get: Latency, put: Latency }, refused?: Record<string, number>,
 *   error?: string }} Summary
 * @typedef {{ level: "problem" | "warning" | "note", lines: string[], advice: { step: string, manual: string } | null,
 *   check: string | null, members: string[] }} Finding
 * @typedef {{ cluster: ClusterView, nodes: Record<string, Summary>, pages: Record<string, string>, findings: Finding[],
 *   waits: string[] }} Overview
 *
 * @typedef {{ node: string, is_home: boolean, state: string, error: string | null, versions: string[], lacks: string[],
 *   vector_clock: string[], hints: string[] }} Replica
 * @typedef {{ dot: string, is_current: boolean, past: string[], written_at: string, kind: string, bytes: number,
 *   preview: string | null }} KeyVersion
 * @typedef {{ key: string, partition: number, homes_agree: boolean, verdict: string, replicas: Replica[], versions: KeyVersion[] }} KeyReport
 */

/** The node itself waits 3 seconds for the other members. */
const FETCH_TIMEOUT_MS = 10_000;

const NOT_RESPONDING = "The node that serves this page is not responding.";

export class LoginError extends Error {}

/** The path is relative, so that the page also works behind a proxy. @param {string} path */
export async function load(path) {
  const address = new URL(path, location.origin + location.pathname);
  const response = await fetch(address, { signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) }).catch(() => {
    throw new Error(NOT_RESPONDING);
  });
  if (response.status === 401) throw new LoginError("The node no longer accepts your login. Reload the page to log in again.");

  const type = response.headers.get("content-type") ?? "";
  if (type.startsWith("application/json")) {
    const body = await response.json().catch(() => {
      throw new Error(NOT_RESPONDING);
    });
    if (response.ok) return body;
    throw new Error(body.message);
  }
  // Proxies and Riak's API describe errors in HTML.
  const text = type.startsWith("text/plain") ? (await response.text()).trim() : response.statusText;
  throw new Error(`The response was ${response.status}: ${text}.`);
}

/** Returns the members that have answered. @param {Overview} overview @returns {[string, NodeStatus][]} */
export const answered = ({ nodes }) => Object.entries(nodes).flatMap(([name, { status }]) => (status ? [[name, status]] : []));

/** Returns `undefined` for a node that is not an active member. @param {Overview} overview @param {string} name */
export const summaryOf = ({ nodes }, name) => (Object.hasOwn(nodes, name) ? nodes[name] : undefined);

/** @param {Overview} overview */
export const presentMembers = ({ cluster }) => cluster.members.filter(({ status }) => status !== "left" && status !== "removed");

/** Earlier releases report no checks. @param {NodeStatus | undefined} status */
export const failedChecks = (status) => status?.health?.checks.filter(({ state }) => state === "failed") ?? [];

/** @param {NodeStatus | undefined} status @param {string} check */
export const hasFailed = (status, check) => failedChecks(status).some(({ name }) => name === check);
