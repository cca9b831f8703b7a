// Uses Riak as a LevelDB, through riakdown. With `one-key`, all items share one value.
import assert from "node:assert";
import { argv } from "node:process";
import riakdown from "riakdown";
import { request, serve } from "./protocol.mjs";

const databases = {};
let added = [];

const open = ({ pb }) => (databases[pb] ??= riakdown(`riak://127.0.0.1:${pb}/items`));

/** riakdown never calls back if its connection closes, so this watches the socket, and then starts anew. */
function call(ports, method, ...args) {
  const db = open(ports);
  const socket = db._client.connection.client;
  return request((done) => {
    const lost = () => {
      delete databases[ports.pb];
      done("the connection has closed");
    };
    socket.once("close", lost);
    db[method](...args, (...results) => {
      socket.off("close", lost);
      done(...results);
    });
  });
}

async function add(id, ports) {
  if (argv[2] === "one-key") {
    const [old = "", options = {}] = await call(ports, "get", "all").catch(() => []);
    await call(ports, "put", "all", `${old} ${id}`, options);
  } else {
    await call(ports, "put", `item${id}`, id);
  }
  added.push(id);
}

async function check(_, ports) {
  const iterator = open(ports).iterator({});
  const found = [];
  for (;;) {
    const [key, value] = await request((done) => iterator.next(done));
    if (!key) break;
    found.push(...String(value).split(" "));
  }
  assert(added.every((id) => found.includes(id)), "an item is lost");
}

await serve({ add, check }, () => (added = []));
