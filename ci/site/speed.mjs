// Measures how soon the playground plays, and compares its CPU time with that of the native binary.

import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { BINARY, close, open } from "../pages/browser.mjs";

const ROUNDS = 7;
const playground = `file://${resolve(process.env.CARGO_TARGET_DIR ?? "target", "playground.html")}`;

/** @param {number[]} values */
const median = (values) => values.sort((one, other) => one - other)[values.length >> 1];

/** Returns the milliseconds of CPU time of a command. @param {string} command */
function nativeTime(command) {
  const times = execFileSync("bash", ["-c", `TIMEFORMAT='%3U %3S'; { time "$0" ${command} >/dev/null 2>&1; } 2>&1`, BINARY], { encoding: "utf8" });
  return times.split(" ").reduce((sum, seconds) => sum + 1000 * Number(seconds), 0);
}

/** Runs the cart in a new instance of the page's simulator, as its worker does. */
async function browserTime() {
  const base64 = document.getElementById("payload")?.textContent ?? "";
  const packed = new Blob([Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0))]);
  const code = await new Response(packed.stream().pipeThrough(new DecompressionStream("deflate"))).arrayBuffer();
  const { instance } = await WebAssembly.instantiate(code, { host: { respond() {}, panicked() {}, progress() {} } });
  const simulator = /** @type {{memory: WebAssembly.Memory, request_buffer: (length: number) => number, handle: () => void}} */ (instance.exports);
  const { value: text } = /** @type {HTMLTextAreaElement} */ (document.getElementById("text"));
  const request = new TextEncoder().encode(JSON.stringify({ name: "digest", setup: { text, seed: "42", flaw: "" } }));
  const start = simulator.request_buffer(request.length);
  new Uint8Array(simulator.memory.buffer).set(request, start);
  const began = performance.now();
  simulator.handle();
  return performance.now() - began;
}

const ready = [];
const ratios = [];
for (let round = 0; round < ROUNDS; round += 1) {
  const { page } = await open(playground);
  ready.push(await page.evaluate(() => performance.now()));
  await page.click("#play");
  await page.select("#scenario", "shopping-cart");
  ratios.push((await page.evaluate(browserTime)) / nativeTime("sim run shopping-cart --seed 42"));
  await page.close();
}
console.log(`the first lesson plays after ${median(ready).toFixed(0)} ms`);
console.log(`the cart takes ${median(ratios).toFixed(2)} times its native CPU time`);
await close();
