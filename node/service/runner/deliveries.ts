/**
 * Delivers the outgoing calls. A delivery to a shard that is down takes as long as the timeouts of the client, so
 * many of them would fill their kind runner. So after one has failed, that shard gets one delivery at a time until it answers.
 */

import type { Client } from "../../../client/client.ts";
import {
  recordKey,
  storedCallIn,
  type CallPlace,
  type Fired,
} from "../../../client/objects/call-rows.ts";
import { deliverOutgoing } from "../../../client/objects/delivery.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { keyOfObject } from "../../../client/objects/object-run.ts";
import { shardOfKey, type ShardLayout } from "../../../client/wire/shard-key.ts";
import { JobLines } from "./job-lines.ts";

export class Deliveries {
  readonly #kv: Pick<Client, "get" | "txn">;
  readonly #lines: JobLines;
  readonly #layout: () => ShardLayout | null;
  /** The shards whose last delivery has failed. True while another one is tried. */
  readonly #down = new Map<number | null, boolean>();

  /** `layout` returns null for a keyspace without shards. */
  constructor(kv: Pick<Client, "get" | "list" | "txn">, layout: () => ShardLayout | null) {
    this.#kv = kv;
    this.#lines = new JobLines(kv);
    this.#layout = layout;
  }

  /** Resolves to null if the call has to wait for its receiver, or for an earlier job. Rejects in an outage. */
  async run(kind: AnyKind, place: CallPlace): Promise<Fired | null> {
    const shard = this.#down.size === 0 ? null : await this.#receiverOf(place);
    if (this.#down.get(shard) === true) return null;
    const isProbe = this.#down.has(shard);
    if (isProbe) this.#down.set(shard, true);
    try {
      const fired = await this.#lines.run(place, (arrival) =>
        deliverOutgoing(this.#kv, kind, place, arrival),
      );
      this.#down.delete(shard);
      return fired;
    } catch (error) {
      const failed = shard ?? (await this.#receiverOf(place));
      if (failed !== null && (isProbe || !this.#down.has(failed))) this.#down.set(failed, false);
      throw error;
    }
  }

  /** Null if the record has no receiver. */
  async #receiverOf(place: CallPlace): Promise<number | null> {
    const record = await this.#kv.get(recordKey(place), { level: "local" });
    const to = record && storedCallIn(record.text())?.to;
    if (typeof to !== "object" || to === null) return null;
    const key = "queue" in to ? `${to.queue}/` : keyOfObject(to.kind, to.id);
    const layout = this.#layout();
    return layout === null ? 0 : shardOfKey(key, layout);
  }
}
