// Fails if a page of the site has a broken link, or loads anything from another host: node ci/site/links.mjs
// SITE_DIR

import { existsSync, readFileSync, readdirSync, statSync } from "node:fs";
import { dirname, join, relative } from "node:path";

const site = process.argv[2];
const pages = readdirSync(site, { recursive: true }).map((name) => join(site, String(name))).filter((path) => path.endsWith(".html"));
/** @type {Map<string, Set<string>>} */
const anchors = new Map();

/** Returns a page without the contents of its scripts. @param {string} page */
const markupOf = (page) => readFileSync(page, "utf8").replace(/(<script\b[^>]*>)[\s\S]*?<\/script>/g, "$1");

/** @param {string} page @param {string} anchor @returns {boolean | undefined} */
function hasAnchor(page, anchor) {
  if (!anchors.has(page)) anchors.set(page, new Set([...markupOf(page).matchAll(/\sid="?([^"\s>]+)/g)].map(([, id]) => decodeURIComponent(id))));
  const [, redirect] = /http-equiv="refresh" content="0;URL=([^"]*)/.exec(readFileSync(page, "utf8").slice(0, 500)) ?? [];
  if (redirect) return hasAnchor(join(dirname(page), redirect), anchor);
  // Scripts interpret the fragments of the playground, and ranges of lines in rustdoc's source pages.
  return page.endsWith("playground.html") || /^\d+-\d+$/.test(anchor) || anchors.get(page)?.has(anchor);
}

/** @param {string} page @param {string} tag @param {string} link */
function problemWith(page, tag, link) {
  if (/^([a-z]+:|\/\/)/.test(link)) return tag === "a" || link.startsWith("data:") ? "" : "is loaded from another host";
  if (link.startsWith("/")) return "does not work under a subpath";
  const [path, anchor] = link.replace(/\?[^#]*/, "").split("#").map(decodeURIComponent);
  let target = path ? join(dirname(page), path) : page;
  if (existsSync(target) && statSync(target).isDirectory()) target = join(target, "index.html");
  if (!existsSync(target) || relative(site, target).startsWith("..")) return "does not exist";
  // Rustdoc copies the docs of traits from the standard library, together with their links within the page.
  const isOfRustdoc = !path && relative(site, page).startsWith("api/");
  return anchor && !isOfRustdoc && !hasAnchor(target, anchor) ? "has no such heading" : "";
}

let links = 0;
const problems = new Set();
for (const page of pages) {
  for (const [, tag, link] of markupOf(page).matchAll(/<([a-z]+)\b[^>]*?\s(?:href|src)="([^"]*)"/g)) {
    links += 1;
    const problem = problemWith(page, tag, link.replaceAll("&amp;", "&"));
    if (problem) problems.add(`${relative(site, page)}: ${link} ${problem}`);
  }
}
problems.forEach((problem) => console.error(problem));
console.log(`${links} links in ${pages.length} pages, ${problems.size} broken`);
process.exitCode = problems.size || !links ? 1 : 0;
