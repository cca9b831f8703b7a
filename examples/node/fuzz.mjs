// Tests code that uses Riak's own client, over protocol buffers. After `npm install`:
//
//     cartwheel fuzz -- node fuzz.mjs [first-sibling]
import assert from "node:assert";
import { createRequire } from "node:module";
import { connect } from "node:net";
import { argv, env, exit } from "node:process";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

const Riak = createRequire(import.meta.url)("basho-riak-client");
const CART = { bucket: "carts", key: "alice" };
/** @type {Record<string, Promise<any>>} The client for each port. */
const clients = {};
/** @type {string[]} */
let added = [];

class RequestError extends Error {}

/** @param {string} port @param {string} command @param {object} options @returns {Promise<any>} */
async function ask(port, command, options) {
  const client = await (clients[port] ??= new Promise((resolve) => {
    const nodes = [new Riak.Node({ remoteAddress: "127.0.0.1", remotePort: Number(port) })];
    // The client would wait in real time before each retry.
    const started = new Riak.Client(new Riak.Cluster({ nodes, executionAttempts: 1 }), () => resolve(started));
  }));
  return promisify(client[command]).call(client, options).catch((/** @type {unknown} */ error) => {
    throw new RequestError(String(error));
  });
}

/** @param {string} id @param {string} name @param {string} port */
async function visit(id, name, port) {
  /** @type {{ values: { value: string[] }[], vclock?: Uint8Array }} */
  const { values, vclock } = await ask(port, "fetchValue", { ...CART, convertToJs: true });
  const kept = name === "add" && argv[2] === "first-sibling" ? values.slice(0, 1) : values;
  const items = new Set(kept.flatMap((sibling) => sibling.value));
  if (name === "check") return assert(added.every((item) => items.has(item)), "an item is lost");
  await ask(port, "storeValue", { ...CART, value: [...items, id], ...(vclock && { vclock }) });
  added.push(id);
}

const control = connect({ host: "127.0.0.1", port: Number(env.CARTWHEEL_FUZZ_PORT), noDelay: true });
control.write("version 2\nvisits add check\n");
for await (const line of createInterface({ input: control })) {
  const [verb, id, name, , , , port] = line.split(" ");
  if (verb === "reset") added = [];
  if (verb !== "visit") continue;
  visit(id, name, port).then(
    () => control.write(`ok ${id}\n`),
    (error) => {
      const result = error instanceof RequestError ? "error" : "fail";
      control.write(`${result} ${id} ${String(error.message ?? error).replaceAll("\n", " ")}\n`);
    },
  );
}
exit();
