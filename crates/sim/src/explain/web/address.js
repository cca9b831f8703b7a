// The page's address, whose fragment holds the run, its changes and the view. Anybody can write one, so every
// part is untrusted.

/** The parts of the address. They outlive a fragment that the browser refuses to update. */
export const address = new URLSearchParams(location.hash.slice(1));

/** Sets parts of the address, and removes those that are empty. @param {Record<string, string | number | undefined>} parts */
export function setAddress(parts) {
  for (const [name, value] of Object.entries(parts)) {
    if (value) address.set(name, String(value));
    else address.delete(name);
  }
  history.replaceState(null, "", `#${address}`);
}

/** Returns the parts of the address that last from one scenario to the next. */
export const chosenLooks = () => [...address].filter(([name]) => name === "theme" || name === "projector");

/** Opens the page again with another address. @param {Record<string, string>} parts */
export function navigate(parts) {
  const given = [...Object.entries(parts), ...chosenLooks()].filter(([, value]) => value);
  history.pushState(null, "", `#${new URLSearchParams(given)}`);
  location.reload();
}

/** Compresses a text into characters that an address can hold. @param {string} text */
export async function packText(text) {
  const stream = new Blob([text]).stream().pipeThrough(new CompressionStream("deflate"));
  const bytes = new Uint8Array(await new Response(stream).arrayBuffer());
  const base64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  return base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** Decodes base64 in either alphabet, and decompresses it. @param {string} base64 */
export function inflate(base64) {
  const text = atob(base64.replaceAll("-", "+").replaceAll("_", "/"));
  const bytes = new Uint8Array(text.length);
  for (let index = 0; index < text.length; index += 1) bytes[index] = text.charCodeAt(index);
  return new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"));
}

/** Reverses `packText`, but stops after `bytesMax`. @param {string} packed @param {number} bytesMax */
export async function unpackText(packed, bytesMax) {
  const parts = [];
  let bytes = 0;
  try {
    const reader = inflate(packed).getReader();
    while (bytes <= bytesMax) {
      const { value } = await reader.read();
      if (!value) return await new Blob(parts).text();
      parts.push(value);
      bytes += value.length;
    }
    await reader.cancel();
  } catch {
    throw new Error("The scenario in the link is damaged. The link may have been cut short.");
  }
  throw new Error(`The scenario in the link is too long: the limit is ${bytesMax} bytes.`);
}
