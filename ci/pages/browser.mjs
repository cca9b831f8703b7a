// Helpers that start `cartwheel` and a headless Chromium for the page tests, the benchmark and the
// screenshots.

import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";
import { createInterface } from "node:readline";
import puppeteer from "puppeteer-core";

/** @import { Page } from "puppeteer-core" */

export const BINARY = resolve(process.env.CARTWHEEL_BINARY ?? join(process.env.CARGO_TARGET_DIR ?? "target", "release/cartwheel"));
const places = (process.env.PATH ?? "").split(delimiter).flatMap((folder) => ["chromium", "google-chrome"].map((name) => join(folder, name)));
const executablePath = places.find(existsSync);
if (!executablePath) throw new Error("No browser is on the PATH. Install chromium.");

export const work = mkdtempSync(join(tmpdir(), "cartwheel-pages-"));
const browser = await puppeteer.launch({ executablePath, args: ["--no-sandbox", "--disable-gpu"] });
/** @type {import("node:child_process").ChildProcess[]} */
const servers = [];

/** Returns the output of a command. @param {...string} args */
export function cartwheel(...args) {
  const { status, stdout, stderr, error } = spawnSync(BINARY, args, { cwd: work, encoding: "utf8", maxBuffer: 1 << 28 });
  if (status !== 0 && status !== 1) throw error ?? new Error(stderr);
  return stdout;
}

/** Starts a process that runs until `close`. @param {"inherit" | import("node:stream").Stream} log @param {...string} args */
export function start(log, ...args) {
  const server = spawn(BINARY, args, { cwd: work, stdio: ["ignore", "pipe", log] });
  servers.push(server);
  return server;
}

/** Starts a server, and returns the first address in its output that matches. @param {RegExp} address @param {...string} args */
export async function serve(address, ...args) {
  const server = start("inherit", ...args);
  for await (const line of createInterface(server.stdout)) {
    const found = address.exec(line);
    if (found) return server.stdout.resume(), found[0];
  }
  throw new Error(`cartwheel ${args.join(" ")} exited without printing an address`);
}

/** @param {...string} args */
export const explore = (...args) => serve(/http:\S+/, "explore", ...args);

/** Opens a page, and collects its script errors and its requests. @param {string} address */
export async function open(address, { width = 1440, height = 900, theme = "light", scale = 1, isAwaited = true } = {}) {
  const page = await browser.newPage();
  /** @type {unknown[]} */
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  /** @type {string[]} */
  const requests = [];
  page.on("request", (request) => requests.push(request.url()));
  await page.setViewport({ width, height, deviceScaleFactor: scale });
  await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
  await page.goto(address);
  if (isAwaited) await page.waitForSelector("body[data-ready]", { timeout: 120_000 });
  return { page, errors, requests };
}

/** Presses keys, waiting for a redraw after each. @param {Page} page @param {...import("puppeteer-core").KeyInput} keys */
export async function press(page, ...keys) {
  for (const key of keys) {
    await page.keyboard.press(key);
    await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
  }
}

/** @param {Page} page @param {string} selector */
export const textOf = (page, selector) => page.$eval(selector, (element) => element.textContent ?? "");

/** @param {Page} page @param {string} selector @param {string} words */
export async function waitFor(page, selector, words) {
  const has = (/** @type {string[]} */ ...[place, text]) => document.querySelector(place)?.textContent?.includes(text);
  await page.waitForFunction(has, { timeout: 120_000, polling: 20 }, selector, words);
  return textOf(page, selector);
}

/** Returns whether an element lies within the window, with nothing in front of it. @param {Page} page @param {string} selector */
export function isInSight(page, selector) {
  return page.$eval(selector, (element) => {
    const { left, top, right, bottom, width } = element.getBoundingClientRect();
    const isInside = width > 0 && left >= 0 && top >= -1 && right <= innerWidth && bottom <= innerHeight + 1;
    return isInside && element.contains(document.elementFromPoint((left + right) / 2, (top + bottom) / 2));
  });
}

/** Waits until the page shows the run with all changes so far. @param {Page} page */
export async function settle(page) {
  await page.waitForSelector("body:not([data-pending])", { timeout: 120_000 });
  await press(page, "Shift");
}

export async function close() {
  await browser.close();
  const running = servers.filter((server) => server.exitCode === null && server.signalCode === null);
  await Promise.all(running.map((server) => new Promise((ended) => server.once("exit", ended).kill())));

  const logs = readdirSync(work, { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith("node.log"));
  const lines = logs.flatMap((log) => readFileSync(join(work, log), "utf8").split("\n"));
  rmSync(work, { recursive: true, force: true });
  const panic = lines.find((line) => line.includes("panicked"));
  if (panic) throw new Error(`A node has panicked: ${panic}`);
}
