// The program's side of `cartwheel fuzz -- COMMAND`.
import { connect } from "node:net";
import { env, exit } from "node:process";
import { createInterface } from "node:readline";

export class RequestError extends Error {}

/** Runs a function that takes a callback. Its error counts as that of a request. */
export function request(start) {
  return new Promise((resolve, reject) => {
    start((error, ...results) => (error ? reject(new RequestError(String(error))) : resolve(results)));
  });
}

export async function serve(visits, reset) {
  const control = connect({ host: "127.0.0.1", port: Number(env.CARTWHEEL_FUZZ_PORT), noDelay: true });
  control.write(`version 2\nvisits ${Object.keys(visits).join(" ")}\n`);
  for await (const line of createInterface({ input: control })) {
    const [verb, id, name, , , http, pb] = line.split(" ");
    if (verb === "reset") reset();
    if (verb !== "visit") continue;
    visits[name](id, { http: Number(http), pb: Number(pb) }).then(
      () => control.write(`ok ${id}\n`),
      (error) => {
        const result = error instanceof RequestError ? "error" : "fail";
        control.write(`${result} ${id} ${String(error).replaceAll("\n", " ")}\n`);
      },
    );
  }
  exit();
}
