// Puts the simulator into the page that it provides itself: node ci/site/playground.mjs SIMULATOR.wasm
// OUT.html

import { readFileSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import zopfli from "@gfx/zopfli";
import { simulatorOf } from "./simulator.mjs";

const [source, destination] = process.argv.slice(2);
const code = readFileSync(source);
// Zopfli writes the same format as zlib, but about 4 % less of it.
const packed = Buffer.from(await zopfli.zlibAsync(code, { numiterations: 1 }));
const page = simulatorOf(code)({ name: "page" }).replace("@SIMULATOR@", () => packed.toString("base64"));
writeFileSync(destination, page);
const megabytes = (/** @type {number} */ bytes) => (bytes / 1e6).toFixed(2);
console.log(`${destination}: ${megabytes(Buffer.byteLength(page))} MB, or ${megabytes(gzipSync(page).length)} MB compressed`);
