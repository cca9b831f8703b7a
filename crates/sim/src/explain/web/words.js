// Formatting of times, counts and keys. All times on the page are in microseconds.

/** @param {number} us @param {number} [digits] */
export const seconds = (us, digits = 3) => `${(Math.floor(us / 10 ** (6 - digits)) / 10 ** digits).toFixed(digits)} s`;

/** @param {number} us */
export function duration(us) {
  if (us >= 1e6) return `${+(us / 1e6).toPrecision(3)} s`;
  return us >= 1e3 ? `${+(us / 1e3).toPrecision(3)} ms` : `${Math.round(us)} µs`;
}

/** @param {number} count @param {string} noun */
export const counted = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

/** @param {string} key */
export const withoutBucket = (key) => key.slice(key.indexOf("/") + 1);
