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
const EDIT = /^sed -i\S* 's\/([^/]*)\/([^/]*)\/' (\S+)$/m.source;
const COMMAND = /^(?:cartwheel|cargo run --) (sim run|explore|sweep|fuzz --scenario|shrink --scenario) (\S+)(.*)$/m.source;

/**
 * Returns a function that takes the code blocks of one page in order, and returns the links to put after each. It
 * follows the scenario files that the page writes and edits.
 * @param {string} playground The playground's address, relative to the page.
 */
export function runLinks(playground) {
  /** @type {Map<string, string>} */
  const files = new Map();
  return (/** @type {string} */ block) => {
    const links = new Set();
    const script = block.startsWith("```sh\n") ? block.replaceAll("\\\n", " ") : "";
    for (const match of script.matchAll(new RegExp([FILE, EDIT, COMMAND].join("|"), "gm"))) {
      const [, written, content, pattern, replacement, edited, command, name, options] = match;
      if (written) files.set(written, content);
      if (files.has(edited)) files.set(edited, files.get(edited)?.replace(new RegExp(pattern, "gm"), replacement) ?? "");
      const text = files.get(name);
      if (!command || !(text || BUILT_IN.has(name)) || /^file\b/m.test(text ?? "")) continue;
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
