/** A key that is renewed at the last moment does not expire. The nodes are simulated, and `deadlines/` has the same rule under faults. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../client/client.ts";
import { story } from "../server/domains/jobs/lab/job-scene.ts";

const ttlMs = 2_500;
/** A request reaches the leader within this time. */
const lastMomentMs = 20;

/** Each function writes the key `k` with a deadline, and returns the function that renews it. */
const kinds: Readonly<Record<string, (kv: Client) => Promise<() => Promise<unknown>>>> = {
  "a time to live": async (kv) => {
    await kv.put("k", "", { ttl: ttlMs });
    return () => kv.touch("k", ttlMs);
  },
  "a date": async (kv) => {
    await kv.put("k", "", { expiresAt: Date.now() + ttlMs });
    return () => kv.touch("k", new Date(Date.now() + ttlMs));
  },
  "a lease": async (kv) => {
    // The leases of the library renew themselves.
    const { bytes } = await kv.request({
      method: "POST",
      path: "/v1/leases",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ ttl: `${ttlMs}ms` }),
    });
    const { id } = JSON.parse(new TextDecoder().decode(bytes)) as { id: number };
    await kv.put("k", "", { lease: id });
    return () => kv.request({ method: "POST", path: `/v1/leases/${id}/keepalive` });
  },
};

for (const [name, write] of Object.entries(kinds)) {
  story(
    `${name} that is renewed at the last moment ends at its new deadline`,
    async (lab) => {
      const { kv } = lab.leader;
      await kv.put("first", "");
      // This key causes a sweep shortly before the renewal.
      await kv.put("earlier", "", { ttl: ttlMs - 2 * lastMomentMs });
      const deadlineMs = lab.now + ttlMs;
      const renew = await write(kv);
      await lab.sleep(deadlineMs - lastMomentMs - lab.now);
      // The leader then finds the key overdue, because the renewal is in its log but not applied yet.
      for (const node of lab.nodes) node.slowDisk(200);
      await renew();
      assert.ok(lab.now > deadlineMs + 100, "the renewal was in flight at the old deadline");
      lab.heal();

      await lab.sleep(deadlineMs + ttlMs - 2 * lastMomentMs - lab.now);
      assert.ok(await kv.get("k"), "the key has expired early");
      await lab.sleep(500);
      assert.is(await kv.get("k"), undefined);
    },
    3,
  );
}

test.run();
