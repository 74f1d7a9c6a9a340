/**
 * A job for another shard key is stored with its sender, and added later. So the nodes cannot reject its group in the transaction
 * of the method. If they lack the feature `job-groups`, such a job would hold up the later jobs of its object.
 */

import { isPassing, KvError } from "../values/error.ts";
import type { ObjectHost } from "./object-host.ts";

/** A feature stays enabled. */
const confirmed = new WeakSet<ObjectHost>();

/** Rejects if the nodes reject groups. `key` is the key of the sender, whose shard is asked. */
export async function requireGroups(host: ObjectHost, key: string): Promise<void> {
  if (confirmed.has(host)) return;
  const job = { op: "addJob", queue: `${key}/groups`, value: "", group: "any" } as const;
  try {
    // Without a condition, `otherwise` is never executed.
    await host.kv.txn().otherwise(job).commit();
    confirmed.add(host);
  } catch (error) {
    if (!KvError.is(error)) throw error;
    // After an outage, the transaction of the method might succeed unchecked. Other failures would reject it too.
    if (isPassing(error) || error.field?.endsWith("group") === true)
      throw error.withOutcome("not_applied");
  }
}
