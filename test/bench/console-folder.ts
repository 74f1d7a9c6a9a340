/** `npm run bench -- console-folder`: the time in which the console opens a large folder. Fails if the median is above 300 ms. */

import { must } from "../../server/base/assert.ts";
import { Cluster } from "../e2e/cluster.ts";
import { fillFolder } from "../e2e/web-data.ts";
import { browserPath, openConsole, Pages, startBrowser } from "../e2e/web-page.ts";
import { run } from "../soak/run.ts";

const [keyCount, rounds, goalMs] = [100_000, 9, 300];

/** Runs in the page. */
async function timeToOpen(): Promise<number> {
  const shown = async (selector: string): Promise<void> => {
    while (document.querySelector(selector) === null) await new Promise(requestAnimationFrame);
  };
  location.hash = "#keys";
  await shown('main td a[href="#keys?prefix=large/"]');
  const startMs = performance.now();
  location.hash = "#keys?prefix=large/";
  await shown("main tbody tr:nth-child(100)");
  return Math.round(performance.now() - startMs);
}

await run(async (scope) => {
  const browser = await startBrowser(scope, must(browserPath(), "Chromium is installed"));
  const node = (await Cluster.start(scope, { size: 1 })).node(1);
  await fillFolder(node, "large/", keyCount);
  const page = await openConsole(scope, await Pages.of(browser), { node, view: "#keys" });
  const timesMs: number[] = [];
  while (timesMs.length < rounds) timesMs.push(await page.evaluate(timeToOpen));
  console.log(`ms to open a folder of ${keyCount} keys: ${timesMs.join(", ")}`);
  if (2 * timesMs.filter((ms) => ms > goalMs).length > rounds)
    throw new Error(`the median is above ${goalMs} ms`);
});
