// Prepares the manual for mdBook, from the pages as they are: node ci/site/book.mjs OUT_DIR
//
// The table of contents comes from docs/README.md. Linked source files are copied, and commands that run a
// scenario get a link to the playground.

import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { runLinks } from "./run_links.mjs";

const source = join(process.argv[2], "src");
const LINK = /(\]\()([^)#\s:]+)((?:#[^)\s]*)?\))/g;
const FENCE = /(^```.*\n[\s\S]*?^```$)/m;

/** mdBook turns README.md into index.html, but not the links to it. @param {string} path */
const chapterPath = (path) => path.replace(/(^|\/)README\.md$/, "$1index.md");

/** @param {string} path @param {string} text */
function write(path, text) {
  mkdirSync(dirname(join(source, path)), { recursive: true });
  writeFileSync(join(source, path), text);
}

/** @param {string} page */
const titleOf = (page) => /^# (.*)/m.exec(readFileSync(page, "utf8"))?.[1] ?? page;

/** Returns the parts of the manual, each with its title and pages. */
function contents() {
  const parts = [{ title: "", pages: ["README.md", "docs/README.md"] }];
  const seen = new Set(parts[0].pages);
  for (const line of readFileSync("docs/README.md", "utf8").split("\n")) {
    const title = /^\| ([^|[]+) \| \|$/.exec(line)?.[1];
    if (title) parts.push({ title: title[0].toUpperCase() + title.slice(1), pages: [] });
    for (const [, , target] of line.matchAll(LINK)) {
      const page = join("docs", target);
      if (page.endsWith(".md") && !seen.has(page)) parts[parts.length - 1].pages.push(page);
      seen.add(page);
    }
  }
  const all = readdirSync("docs", { recursive: true }).map((name) => join("docs", String(name)));
  const missing = all.filter((page) => page.endsWith(".md") && !seen.has(page));
  if (missing.length) throw new Error(`docs/README.md does not list ${missing.join(", ")}`);
  return parts;
}

/** Copies what a link points to, and returns the link's target in the site. @param {string} page @param {string} target */
function publish(page, target) {
  const path = join(dirname(page), target);
  if (!existsSync(path)) throw new Error(`${page} links to ${target}, which does not exist`);
  if (path.endsWith(".md")) return chapterPath(target);
  if (statSync(path).isDirectory()) throw new Error(`${page} links to the directory ${target}; link to a file in it`);
  // A browser would download a source file instead of showing it.
  const suffix = /\.(svg|png)$/.test(basename(path)) ? "" : ".txt";
  cpSync(path, join(source, path + suffix), { dereference: true });
  return target + suffix;
}

/** @param {string} page */
function convert(page) {
  const linksAfter = runLinks(relative(dirname(page), "playground.html"));
  // The odd parts are code blocks.
  const parts = readFileSync(page, "utf8").split(FENCE).map((part, index) =>
    index % 2 ? part + linksAfter(part) : part.replace(LINK, (_, open, target, close) => open + publish(page, target) + close));
  write(chapterPath(page), parts.join(""));
}

const summary = ["# Summary", ""];
for (const { title, pages } of contents()) {
  pages.forEach(convert);
  summary.push(title && `\n# ${title}\n`, ...pages.map((page) => `- [${titleOf(page)}](${chapterPath(page)})`));
  if (!title) summary.push("- [Playground and API](more.md)");
}
write("SUMMARY.md", summary.join("\n"));
const crates = ["client", "app", "sim", "core", "check"].map((name) => `- [\`cartwheel-${name}\`](api/cartwheel_${name}/index.html)`);
write("more.md", `# Playground and API

The [playground](playground.html) runs the simulator in your browser, with nothing to install. It starts with five short
lessons on Dynamo. [Its page in the manual](docs/lab/playground.md) explains how to share and save a run.

The API documentation of the Rust crates:

${crates.join("\n")}
`);
writeFileSync(join(source, "../book.toml"), `[book]
title = "Cartwheel"

[build]
create-missing = false

[output.html]
no-section-label = true
input-404 = ""
print.enable = false
# Running an example would send it to another host.
playground.runnable = false
smart-punctuation = false
`);
