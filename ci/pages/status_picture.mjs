// Takes the screenshot of the status page for the docs: five nodes, one of which hangs and is then killed.

import { cartwheel, close, open, waitFor } from "./browser.mjs";
import { get, put, startCluster } from "./cluster.mjs";

try {
  const { address, pids } = await startCluster(5);
  const { page } = await open(address, { height: 880 });
  await waitFor(page, "#members", "±");
  for (let cart = 0; cart < 300; cart++) await put(`cart-${cart}`, "milk").then(() => get(`cart-${cart}`));
  await put("alice", "milk, bread");
  const { replicas } = JSON.parse(cartwheel("object", "carts", "alice", "--json", "--node", new URL(address).origin));
  const victim = replicas.findLast((/** @type {{ node: string }} */ { node }) => node !== "n1").node;
  process.kill(pids[victim], "SIGSTOP");
  await put("alice", "milk, eggs", "?w=all");
  process.kill(pids[victim], "SIGKILL");
  for (let cart = 300; cart < 400; cart++) await put(`cart-${cart}`, "milk");
  await waitFor(page, "#members", "down");
  await page.type("#bucket", "carts");
  await page.type("#key", "alice\n");
  await waitFor(page, "#verdict", "No answer");
  await page.screenshot({ path: "docs/figures/status.png", fullPage: true });
} finally {
  await close();
}
