/** A schedule keeps an occurrence whose local time the clocks skip. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../../../../harness/skipped.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { scenario } from "../../../../e2e/scope.ts";

const hourMs = 3_600_000;

/** At 01:00 UTC on the last Sunday of March, the clocks of Nuuk skip from 23:00 on Saturday to midnight. */
const changeIn = (year: number): Date =>
  new Date(Date.UTC(year, 2, 31 - new Date(Date.UTC(year, 2, 31)).getUTCDay(), 1));

scenario("a time in a gap that ends at midnight occurs at midnight", async (scope) => {
  const now = new Date();
  if (now.getUTCMonth() === 2 && now.getUTCDate() >= 24)
    return skipped("in the last days of March, the day of the next change may occur earlier");
  const node = (await Cluster.start(scope, { size: 1 })).node(1);
  const change = changeIn(now.getUTCFullYear() + (now.getUTCMonth() > 2 ? 1 : 0));
  const nextOf = async (time: string): Promise<unknown> => {
    const cron = `${time} ${change.getUTCDate() - 1} 3 *`;
    const body = JSON.stringify({ value: "v", cron, timeZone: "America/Nuuk" });
    const headers = { "Content-Type": "application/json" };
    const response = await node.ask("PUT", "/v1/jobs/q/schedule?name=n", { headers, body });
    return response.json()["nextAtMs"] ?? response.text;
  };
  assert.is(await nextOf("30 23"), change.getTime());
  assert.is(await nextOf("30 22"), change.getTime() - hourMs / 2);
});

test.run();
