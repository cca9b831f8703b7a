// A shopping cart over HTTP, with nothing but `fetch`. See examples/README.md.

/** A request that got no response, or an error. If it was a write, it may still take effect. */
export class RequestError extends Error {}

/**
 * Like `fetch`, but throws a `RequestError` if there is no response or the node has failed.
 * @param {string} url
 * @param {RequestInit} options
 * @returns {Promise<Response>}
 */
export async function send(url, options) {
  const response = await fetch(url, options).catch((error) => {
    throw new RequestError(`${url} has not responded: ${error.cause ?? error}`);
  });
  if (response.status >= 500) throw new RequestError(`${url} has failed: ${response.status} ${await response.text()}`);
  return response;
}

/**
 * Reads all siblings of a key as JSON, and their context.
 * @param {string} url such as `http://127.0.0.1:8098/buckets/carts/keys/alice`
 * @returns {Promise<{ siblings: unknown[], context: string | null }>}
 */
export async function read(url) {
  const response = await send(url, { headers: { Accept: "multipart/mixed, application/json" } });
  const [body, context] = [await response.text(), response.headers.get("X-Riak-Vclock")];
  if (response.status === 404) return { siblings: [], context };
  if (response.status === 200) return { siblings: [JSON.parse(body)], context };
  if (response.status !== 300) throw new Error(`reading ${url} has failed: ${response.status} ${body}`);

  // Each part has its own headers. A delete that was concurrent with a write is a part too.
  const boundary = response.headers.get("Content-Type")?.split("boundary=")[1];
  const parts = body.split(`\r\n--${boundary}`).slice(1, -1);
  const siblings = parts.flatMap((part) => {
    const end = part.indexOf("\r\n\r\n");
    return /^x-riak-deleted:/im.test(part.slice(0, end)) ? [] : [JSON.parse(part.slice(end))];
  });
  return { siblings, context };
}

/**
 * Replaces the siblings of the read whose context it gets. All others stay.
 * @param {string} url
 * @param {unknown} value
 * @param {string | null} context
 * @returns {Promise<void>}
 */
export async function write(url, value, context) {
  const headers = { "Content-Type": "application/json", ...(context && { "X-Riak-Vclock": context }) };
  const response = await send(url, { method: "PUT", headers, body: JSON.stringify(value) });
  if (!response.ok) throw new Error(`writing ${url} has failed: ${response.status} ${await response.text()}`);
}

/**
 * Adds an item to the union of all siblings, and returns the new cart.
 * @param {string} url
 * @param {string} item
 * @returns {Promise<unknown[]>}
 */
export async function addItem(url, item) {
  const { siblings, context } = await read(url);
  const cart = [...new Set([...siblings.flat(), item])].sort();
  await write(url, cart, context);
  return cart;
}
