// Takes the screenshots of the report pages for the README and the docs.

import { cartwheel, close, explore, open, press, waitFor, work } from "./browser.mjs";

const FLAW = ["--flaw", "amnesia-reuses-actor"];

const address = await explore("amnesia-reuses-actor", ...FLAW);
const { page } = await open(address, { height: 700 });
await waitFor(page, "#why", "without that fault");
await press(page, "j", "j");
await page.screenshot({ path: "docs/figures/cause.png" });
await page.setViewport({ width: 1440, height: 800 });
await press(page, "j", "j", "x");
await waitFor(page, "#status", "first differ");
await press(page, "Shift");
await page.screenshot({ path: "docs/figures/what-if.png" });

cartwheel("sim", "run", "shopping-cart", "--seed", "42", "--report", "run.html");
await (await open(`file://${work}/run.html#view=timeline`, { height: 800 })).page.screenshot({ path: "docs/figures/report.png" });
await close();
