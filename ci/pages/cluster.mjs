// Runs a cluster for the test and the picture of the status page.

import { createInterface } from "node:readline";
import { start } from "./browser.mjs";

const PORT = process.env.PORT ?? "27098";

/** Returns the address of the status page and the ids of the processes, as `cartwheel dev` prints them. @param {number} nodes */
export async function startCluster(nodes) {
  const dev = start("inherit", "dev", "--nodes", String(nodes), "--http-port", PORT);
  /** @type {Record<string, number>} */
  const pids = {};
  for await (const line of createInterface(dev.stdout)) {
    const node = /^(n\d+) .* pid (\d+)$/.exec(line);
    if (node) pids[node[1]] = Number(node[2]);
    if (line.startsWith("status page: ")) return dev.stdout.resume(), { address: line.split(" ")[2], pids };
  }
  throw new Error("cartwheel dev has ended without the address of the status page");
}

/** @param {string} name */
export const restart = (name) => start("ignore", "serve", "--config", `cartwheel-dev/${name}/node.toml`);

/** Returns the status of the response. @param {string} key @param {string} body */
export async function put(key, body, query = "") {
  const address = `http://127.0.0.1:${PORT}/buckets/carts/keys/${encodeURIComponent(key)}${query}`;
  return (await fetch(address, { method: "PUT", body, headers: { "content-type": "text/plain" } })).status;
}

/** @param {string} key */
export const get = async (key) => (await fetch(`http://127.0.0.1:${PORT}/buckets/carts/keys/${encodeURIComponent(key)}`)).text();
