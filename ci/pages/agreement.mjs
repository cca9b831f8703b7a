// Checks that the words beside the ring agree with its picture, and use the glossary's terms.

import assert from "node:assert/strict";

/**
 * @typedef {object} Frame What the page shows at one step.
 * @property {string} clock
 * @property {string} all The whole text of the ring, its narration and its close-up.
 * @property {string[]} sentences The latest lines of the narration.
 * @property {Record<string, string>} cards The text on each node.
 * @property {string[]} labels The labels of the messages in flight.
 * @property {number} cuts The number of links that are cut.
 * @property {string} caption
 * @property {Record<string, {isRunning: boolean, beliefs: Record<string, string>, ring: string}>} rows The table of the members.
 */

/** Presses Step until the run ends. It runs in the page, because a lesson has hundreds of steps. @returns {Promise<Frame[]>} */
export async function framesToEnd() {
  const all = (/** @type {string} */ selector, /** @type {ParentNode} */ root = document) => [...root.querySelectorAll(selector)];
  const texts = (/** @type {string} */ selector) => all(selector).map((each) => each.textContent);
  const position = /** @type {HTMLInputElement} */ (all("#position")[0]);

  const frames = [];
  for (let before; position.value !== before; ) {
    before = position.value;
    const cards = all("#scene > rect.card").map((card) => {
      const words = [];
      for (let next = card.nextElementSibling; next?.matches("text, circle"); next = next.nextElementSibling) words.push(next.textContent);
      return [words[0].slice(0, 2), words.join("|")];
    });
    const rows = all(".beliefs tr:has(.belief)").map((row) => [all("b", row)[0].textContent, {
      isRunning: !row.matches(".stopped"),
      beliefs: Object.fromEntries(all(".belief", row).map((cell, index) => [`n${index + 1}`, cell.textContent])),
      ring: all("td b", row)[0].textContent,
    }]);
    frames.push({
      clock: texts("#clock")[0],
      all: texts("#stage")[0],
      sentences: texts("#narration .now"),
      cards: Object.fromEntries(cards),
      labels: texts("#scene g.moving"),
      cuts: all("#scene .link.cut").length,
      caption: texts(".caption")[0] ?? "",
      rows: Object.fromEntries(rows),
    });
    /** @type {HTMLElement} */ (all("#step-forth")[0]).click();
    await new Promise(requestAnimationFrame);
  }
  return frames;
}

/** @param {Frame} frame @param {string} node @param {string} about @param {string} belief */
const believes = ({ rows }, node, about, belief) => !rows[node] || rows[node].beliefs[about] === belief;

/** @param {Frame} frame @param {(row: Frame["rows"][string]) => boolean} isCounted */
function share({ rows }, isCounted) {
  const running = Object.values(rows).filter((row) => row.isRunning);
  return `${running.filter(isCounted).length} of ${running.length}`;
}

/** What the picture must show when a sentence appears. @type {[RegExp, (frame: Frame, ...parts: string[]) => boolean][]} */
const CLAIMS = [
  [/^\w+ → [^:]+: (.*?)(?: \(lost\))?$/, ({ labels }, label) => labels.some((shown) => label.startsWith(shown.replace("…", "")))],
  [/^(n\d) (?:crashes|stops running)/, ({ cards }, node) => cards[node].includes("not running")],
  [/^(n\d) starts/, ({ cards }, node) => !/not running|not started/.test(cards[node])],
  [/is cut/, ({ cuts }) => cuts > 0],
  [/^(n\d) (?:coordinates|merges|confirms|stores a hint|deletes the hint)[^(]*: \[(.*?)\][^(]*$/, ({ cards }, node, writes) => writes.split(" ").every((write) => cards[node].includes(write))],
  [/^(n\d) .*(?:with|synced) a hint for (n\d)$/, ({ cards }, node, home) => new RegExp(`hint for.*${home}`).test(cards[node])],
  [/^(n\d) has delivered a hint to (n\d)$/, ({ cards }, node, home) => !new RegExp(`hint for.*${home}`).test(cards[node])],
  [/^(n\d) .* its copy$/, ({ cards }, node) => !/w\d/.test(cards[node])],
  [/^(n\d) suspects (n\d)/, (frame, node, about) => believes(frame, node, about, "suspected")],
  [/^(n\d) marks (n\d) as down/, (frame, node, about) => believes(frame, node, about, "down")],
  [/^(n\d) (?:hears from|learns from n\d that) (n\d)/, (frame, node, about) => believes(frame, node, about, "up")],
  [/^(n\d) learns the status of (n\d): (\w+)/, (frame, node, about, status) => believes(frame, node, about, status === "member" ? "up" : status)],
  [/^(n\d) adopts ring (\d+)/, ({ rows }, node, ring) => !rows[node] || rows[node].ring === ring],
  [/^(n\d) is (not )?running/, ({ rows }, node, not) => rows[node].isRunning === !not],
  [/^(n\d) is .*marked as down by (\d of \d)/, (frame, node, count) => share(frame, (row) => row.beliefs[node] === "down") === count],
  [/^(n\d) is .*suspected by (\d of \d)/, (frame, node, count) => share(frame, (row) => row.beliefs[node] === "suspected") === count],
  [/^(n\d) is known to (\d of \d)/, (frame, node, count) => share(frame, (row) => row.beliefs[node] !== "?") === count],
  [/^Ring (\d+) has reached (\d of \d)/, (frame, ring, count) => share(frame, (row) => row.ring === ring) === count],
  [/^All running nodes/, ({ rows }) => new Set(Object.values(rows).filter((row) => row.isRunning).map((row) => JSON.stringify(row))).size === 1],
];

/** Checks the new sentences and the caption of each frame. @param {Frame[]} frames */
export function checkAgreement(frames) {
  let claims = 0;
  for (const [index, frame] of frames.entries()) {
    const context = JSON.stringify({ ...frame, all: undefined });
    // In the glossary, a node is down only in another node's view. No lesson has a request that is refused.
    assert.doesNotMatch([...frame.sentences, ...Object.values(frame.cards), frame.caption].join("\n"), /(?<!as )down|refus|`/, context);

    const isNew = index > 0 && String(frame.sentences) !== String(frames[index - 1].sentences);
    for (const sentence of [...(isNew ? frame.sentences : []), frame.caption]) {
      for (const [pattern, holds] of CLAIMS) {
        const parts = pattern.exec(sentence);
        assert.ok(!parts || holds(frame, ...parts.slice(1)), `the picture does not show “${sentence}”: ${context}`);
        claims += Number(Boolean(parts));
      }
    }
  }
  assert.ok(claims >= 5, `only ${claims} sentences were checked`);
}
