/**
 * What an idle tab of the console costs its node: the requests that it sends, times the processor time that the node needs for
 * each. Exit code 1 if that is 0.1 % of a core or more.
 */

import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { pauseFor } from "../e2e/wait.ts";
import { browserPath, openConsole, Pages, startBrowser } from "../e2e/web-page.ts";
import { numbers, run } from "../soak/run.ts";

const { seconds, repeats } = numbers({ seconds: 10, repeats: 1_000 });
const shareMax = 0.001;

async function cpuSeconds(node: ClusterNode): Promise<number> {
  const { text } = await node.ask("GET", "/metrics");
  return Number(/^process_cpu_seconds_total (.+)/m.exec(text)?.[1]);
}

/**
 * The node's own work is a part of the result. Asking the other nodes for their figures hardly is, because requests within one
 * second share them.
 */
async function secondsFor(node: ClusterNode, path: string): Promise<number> {
  const before = await cpuSeconds(node);
  for (let count = 0; count < repeats; count++) await node.ask("GET", path);
  return ((await cpuSeconds(node)) - before) / repeats;
}

await run(async (scope) => {
  const path = browserPath();
  if (path === null) throw new Error("there is no Chromium here (Debian: chromium)");
  const [cluster, browser] = await Promise.all([Cluster.start(scope), startBrowser(scope, path)]);
  const node = cluster.node(1);
  const page = await openConsole(scope, await Pages.of(browser), { node });
  await page.getByText(/^All 3 nodes are up/).waitFor();
  const sent: string[] = [];
  page.on("request", (request) => sent.push(new URL(request.url()).pathname));
  await pauseFor(1_000 * seconds);
  await page.close();
  let share = 0;
  for (const asked of new Set(sent)) {
    const count = sent.filter((each) => each === asked).length;
    const each = await secondsFor(node, asked);
    share += (count * each) / seconds;
    console.log(`${asked}: ${count} in ${seconds} s, ${(1_000 * each).toFixed(2)} ms each`);
  }
  console.log(`an idle tab costs about ${(100 * share).toFixed(3)} % of a core`);
  if (!(share > 0 && share < shareMax)) throw new Error("that is not between 0 and 0.1 %");
});
