// cartwheel fuzz -- node shop.mjs [first-sibling | retry]
import assert from "node:assert";
import { connect } from "node:net";
import { argv, env } from "node:process";
import { createInterface } from "node:readline";
import { RequestError, read, send, write } from "../fetch/cart.mjs";

const mistake = argv[2];
const CART = "/buckets/carts/keys/alice";
const SALES = "/types/counters/buckets/shop/datatypes/sales";
/** @type {string[]} */
let added = [];
let sales = 0;

/** @type {Record<string, (id: string, node: string) => Promise<void>>} */
const visits = {
  async add(id, node) {
    const { siblings, context } = await read(node + CART);
    const kept = mistake === "first-sibling" ? siblings.slice(0, 1) : siblings;
    await write(node + CART, [...new Set([...kept.flat(), id])], context);
    added.push(id);
  },
  async sell(id, node) {
    sales += 1;
    const headers = new Headers({ "Content-Type": "application/json" });
    if (mistake !== "retry") headers.set("X-Cartwheel-Request-Id", id.padStart(32, "0"));
    const increment = () => send(node + SALES, { method: "POST", headers, body: "1" });
    await increment().catch(increment);
  },
  async check(_, node) {
    const cart = (await read(node + CART)).siblings.flat();
    assert(added.every((item) => cart.includes(item)), "an item is lost");
    const { value = 0 } = await (await fetch(node + SALES)).json();
    assert(value <= sales, "a sale counts twice");
  },
};

const control = connect({ host: "127.0.0.1", port: Number(env.CARTWHEEL_FUZZ_PORT), noDelay: true });
control.write(`version 2\ntype counters {"datatype": "counter"}\nvisits add sell check\n`);
for await (const line of createInterface({ input: control })) {
  const [verb, id, name, , , port] = line.split(" ");
  if (verb === "reset") [added, sales] = [[], 0];
  if (verb !== "visit") continue;
  // Visits overlap, so this must not be awaited.
  visits[name](id, `http://127.0.0.1:${port}`).then(
    () => control.write(`ok ${id}\n`),
    (error) => {
      const result = error instanceof RequestError ? "error" : "fail";
      control.write(`${result} ${id} ${String(error).replaceAll("\n", " ")}\n`);
    },
  );
}
