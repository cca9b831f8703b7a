import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { env } from "node:process";
import test from "node:test";

import { addItem, read, write } from "./cart.mjs";

test("the next writer reconciles the siblings of concurrent writes", async () => {
  const url = `${env.CARTWHEEL_NODE ?? "http://127.0.0.1:8098"}/buckets/carts/keys/${randomUUID()}`;
  await addItem(url, "milk");

  // Three devices have read the same cart. Two add an item, and one deletes the cart.
  const { context } = await read(url);
  await write(url, ["bread", "milk"], context);
  await write(url, ["milk", "žemle"], context);
  await fetch(url, { method: "DELETE", headers: { "X-Riak-Vclock": context } });
  assert.equal((await read(url)).siblings.length, 2);

  await addItem(url, "tea");
  assert.deepEqual((await read(url)).siblings, [["bread", "milk", "tea", "žemle"]]);
});
