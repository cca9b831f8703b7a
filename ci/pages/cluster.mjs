// A local cluster for the status page's test and screenshot.

import { createWriteStream, openSync } from "node:fs";
import { createInterface } from "node:readline";
import { cartwheel, start, work } from "./browser.mjs";

const PORT = process.env.PORT ?? "27098";

/** Runs `cartwheel cluster` against n1. @param {...string} args */
export const clusterCommand = (...args) => cartwheel("cluster", ...args, "--node", `http://127.0.0.1:${PORT}`);

/** Starts `cartwheel dev`, and returns the status page URL and the process IDs that it prints. @param {number} nodes */
export async function startCluster(nodes) {
  const dev = start("inherit", "dev", "--nodes", String(nodes), "--http-port", PORT);
  /** @type {Record<string, number>} */
  const pids = {};
  let address = "";
  for await (const line of createInterface(dev.stdout)) {
    const node = /^(n\d+) .* pid (\d+)$/.exec(line);
    if (node) pids[node[1]] = Number(node[2]);
    if (line.startsWith("status page: ")) address = line.split(" ")[2];
    if (line.startsWith("ready")) return dev.stdout.resume(), { address, pids };
  }
  throw new Error("cartwheel dev exited before it was ready");
}

/** @param {string} name */
export function restart(name) {
  const folder = `${work}/cartwheel-dev/${name}`;
  const log = createWriteStream("", { fd: openSync(`${folder}/node.log`, "a") });
  return start(log, "serve", "--config", `${folder}/node.toml`);
}

/** Stores a value, and returns the HTTP status. @param {string} key @param {string} body */
export async function put(key, body, query = "") {
  const address = `http://127.0.0.1:${PORT}/buckets/carts/keys/${encodeURIComponent(key)}${query}`;
  return (await fetch(address, { method: "PUT", body, headers: { "content-type": "text/plain" } })).status;
}

/** @param {string} key */
export const get = async (key) => (await fetch(`http://127.0.0.1:${PORT}/buckets/carts/keys/${encodeURIComponent(key)}`)).text();
