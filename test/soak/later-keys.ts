/**
 * One node gets one key, and then very many others. The commands that read the old revision have to finish. The script prints
 * their times and what they show on standard error.
 *
 *   --keys N   the number of later keys
 */

import { Cluster } from "../e2e/cluster.ts";
import { checkRead, putLaterKeys, readsAt } from "../e2e/later-keys.ts";
import { numbers, run, secondsSince } from "./run.ts";

const { keys } = numbers({ keys: 700_000 });

await run(async (scope) => {
  const node = await (await Cluster.start(scope, { size: 1 })).leader();
  let startMs = performance.now();
  const revision = await putLaterKeys(node, keys);
  console.log(`${keys} keys were written in ${secondsSince(startMs)}`);
  for (const command of readsAt(revision, keys)) {
    startMs = performance.now();
    const said = await checkRead(scope, node, command);
    console.log(`kv ${command[0]}: ${secondsSince(startMs)}\n${said}`.trimEnd());
  }
});
