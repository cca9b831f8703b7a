// Finds the commands in the manual that run a scenario, and links each to the same run in the playground.

import { readdirSync } from "node:fs";
import { basename } from "node:path";
import { deflateSync } from "node:zlib";

const BUILT_IN = new Set(
  readdirSync("sim-scenarios", { recursive: true })
    .map(String)
    .filter((path) => path.endsWith(".toml"))
    .map((path) => basename(path, ".toml")),
);
const FILE = /^cat > (\S+) <<'?EOF'?\n([\s\S]*?)^EOF$/m.source;
const COMMAND = /^(?:cartwheel|cargo run --) (sim run|explore|sweep|fuzz|shrink)(?: --scenario)? (\S+)(.*)$/m.source;

/**
 * Applies the `--set` options to a scenario. Returns `undefined` unless each names exactly one of its lines.
 * @param {string} text
 * @param {string} options
 */
function withSettings(text, options) {
  const lines = text.split("\n");
  for (const [, key, value] of options.matchAll(/--set ([^=]+)=(\S+)/g)) {
    const matching = lines.filter((line) => line.startsWith(`${key} = `));
    if (matching.length !== 1 || !/^\d+$/.test(value)) return undefined;
    lines[lines.indexOf(matching[0])] = `${key} = ${value}`;
  }
  return lines.join("\n");
}

/**
 * Returns a function that takes the code blocks of one page in order, and returns the links to put after each. It
 * follows the scenario files that the page writes.
 * @param {string} playground The playground's address, relative to the page.
 */
export function runLinks(playground) {
  /** @type {Map<string, string>} */
  const files = new Map();
  return (/** @type {string} */ block) => {
    const links = new Set();
    const script = block.startsWith("```sh\n") ? block.replaceAll("\\\n", " ") : "";
    for (const match of script.matchAll(new RegExp([FILE, COMMAND].join("|"), "gm"))) {
      const [, written, content, command, name, options] = match;
      if (written) files.set(written, content);
      if (!command || !(files.has(name) || BUILT_IN.has(name))) continue;
      const text = withSettings(files.get(name) ?? "", command === "sweep" ? "" : options);
      if (text === undefined || /^file\b/m.test(text)) continue;
      // A campaign starts at seed 0.
      const seed = /--seed (\d+)/.exec(options)?.[1] ?? (command.startsWith("fuzz") ? "0" : "");
      const flaw = /--flaw (\S+)/.exec(options)?.[1] ?? "";
      const scenario = text ? { text: deflateSync(text).toString("base64url") } : { scenario: name };
      const address = new URLSearchParams(Object.entries({ ...scenario, seed, flaw }).filter(([, value]) => value));
      const what = command === "sweep" ? `one run of \`${name}\`, as the file has it,` : `\`${name}\`${seed && ` with seed ${seed}`}`;
      links.add(`[▶ Open ${what} in the playground](${playground}#${address})`);
    }
    return links.size ? `\n\n${[...links].join("<br>\n")}` : "";
  };
}
