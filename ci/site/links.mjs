// Fails unless the site is self-contained and works under any path: node ci/site/links.mjs SITE_DIR
//
// lychee finds the broken links, except for those to scripts.

import { existsSync, readFileSync, readdirSync } from "node:fs";
import { dirname, join, relative } from "node:path";

const site = process.argv[2];
const pages = readdirSync(site, { recursive: true }).map((name) => join(site, String(name))).filter((path) => path.endsWith(".html"));

/** Returns a page without the contents of its scripts. @param {string} page */
const markupOf = (page) => readFileSync(page, "utf8").replace(/(<script\b[^>]*>)[\s\S]*?<\/script>/g, "$1");

/** @param {string} page @param {string} tag @param {string} link */
function problemWith(page, tag, link) {
  if (/^([a-z]+:|\/\/)/.test(link)) return tag === "a" || link.startsWith("data:") ? "" : "is loaded from another host";
  if (link.startsWith("/")) return "does not work under a subpath";
  const target = join(dirname(page), decodeURIComponent(link.replace(/[?#].*/, "")));
  if (relative(site, target).startsWith("..")) return "is outside the site";
  return tag === "script" && !existsSync(target) ? "does not exist" : "";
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
