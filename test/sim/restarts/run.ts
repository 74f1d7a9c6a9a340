/**
 * `npm run sim -- restarts …`: plays orders of stop, delete and start, also with deletions while the nodes run.
 * The seeds take the orders in turn. Without flags, it plays each order once.
 */

import { Coverage } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import { describeSeed, runChosenSeeds } from "../seed-flags.ts";
import { checkOrder, ordersOfAnyDeletion } from "./orders.ts";

const orders = ordersOfAnyDeletion();
const endings = { new: "a new cluster", kept: "the old cluster", advised: "advice was needed" };

async function simulate(seed: number) {
  const coverage = new Coverage();
  const order = must(orders[seed % orders.length], "a seed has an order");
  try {
    coverage.add(endings[await checkOrder(order, seed)]);
    return { seed, coverage, failure: null };
  } catch (error) {
    return { seed, coverage, failure: String(error) };
  }
}

if (process.argv.length === 2) process.argv.push("--seeds", `0-${orders.length - 1}`);
await runChosenSeeds("restarts", { simulate, describe: describeSeed });
