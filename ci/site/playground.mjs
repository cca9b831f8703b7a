// Puts the simulator into the page that it provides itself: node ci/site/playground.mjs SIMULATOR.wasm
// OUT.html

import { readFileSync, writeFileSync } from "node:fs";
import { deflateSync, gzipSync } from "node:zlib";
import { simulatorOf } from "./simulator.mjs";

const [source, destination] = process.argv.slice(2);
const code = readFileSync(source);
const page = simulatorOf(code)({ name: "page" }).replace("@SIMULATOR@", () => deflateSync(code, { level: 9 }).toString("base64"));
writeFileSync(destination, page);
const megabytes = (/** @type {number} */ bytes) => (bytes / 1e6).toFixed(2);
console.log(`${destination}: ${megabytes(Buffer.byteLength(page))} MB, or ${megabytes(gzipSync(page).length)} MB compressed`);
