// Calls the WebAssembly simulator from Node, as `worker.js` does in a browser.

import { readFileSync } from "node:fs";
import { inflateSync } from "node:zlib";

/** Returns a function that sends one request to the simulator. @param {BufferSource} code */
export function simulatorOf(code) {
  let response = "";
  /** @param {number} start @param {number} length */
  const textAt = (start, length) => Buffer.from(exports.memory.buffer, start, length).toString();
  const host = {
    /** @param {number} start @param {number} length */
    respond: (start, length) => (response = textAt(start, length)),
    /** @param {number} start @param {number} length */
    panicked: (start, length) => console.error(textAt(start, length)),
    progress() {},
  };
  const exports = /** @type {{memory: WebAssembly.Memory, request_buffer: (length: number) => number, handle: () => void}} */ (
    new WebAssembly.Instance(new WebAssembly.Module(code), { host }).exports
  );
  return (/** @type {object} */ request) => {
    const bytes = Buffer.from(JSON.stringify(request));
    const start = exports.request_buffer(bytes.length);
    new Uint8Array(exports.memory.buffer).set(bytes, start);
    exports.handle();
    const { ok, error } = JSON.parse(response);
    if (error) throw new Error(error);
    return ok;
  };
}

/** Returns the simulator that a built playground contains. @param {string} path */
export function simulatorIn(path) {
  const [, payload] = /id="payload">([^<]*)/.exec(readFileSync(path, "utf8")) ?? [];
  return simulatorOf(inflateSync(Buffer.from(payload, "base64")));
}
