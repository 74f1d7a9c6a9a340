/** Reads the window around a cut (`client/objects/cut.ts`) from the shards of a keyspace: its revisions, and its steps. */

import { KvError, type Client } from "../../client/client.ts";
import { isDeliveryKey, stepOf, type DeliveryStep } from "../../client/objects/cut.ts";
import { jsonOf, notOfNode } from "../../client/requests/reply.ts";
import { queryText } from "../../client/requests/request-parts.ts";
import { textOf } from "../../client/values/bytes.ts";
import { after } from "../../client/values/time.ts";
import { watchPath } from "../../client/watch/watch.ts";
import { eventOfJson } from "../../server/store/format/event-json.ts";
import type { ChangeEvent } from "../../server/store/watching.ts";

type ShardClient = Pick<Client, "follow" | "request">;

/** Maximum time to read the changes of a window. */
const stepsMsMax = 30_000;
/** A replica that lacks the end of the window is asked again after this time, because its next report comes only after seconds. */
const behindMs = 20;

/** All methods reject with a `KvError`. */
export class CutWindow {
  readonly #shards: readonly ShardClient[];
  readonly #prefix: string;

  /** Only the keys with `prefix` are read, so a token needs no other right. */
  constructor(shards: readonly ShardClient[], prefix: string) {
    this.#shards = shards;
    this.#prefix = prefix;
  }

  /** The newest revision of each shard. */
  revisions(): Promise<number[]> {
    const path = `/v1/kv${queryText({ prefix: this.#prefix, keys: "true", limit: "1" })}`;
    return Promise.all(
      this.#shards.map(async (shard) => {
        const { revision } = jsonOf(await shard.request({ method: "GET", path }));
        if (typeof revision !== "number") throw notOfNode();
        return revision;
      }),
    );
  }

  /** The steps of deliveries after the revisions `start`, up to the revisions `end`. */
  async steps(start: readonly number[], end: readonly number[]): Promise<DeliveryStep[]> {
    const ended = new AbortController();
    const cancel = after(stepsMsMax, () => ended.abort());
    const steps: DeliveryStep[] = [];
    const readShard = async (client: ShardClient, shard: number): Promise<void> => {
      const range = { since: start[shard] ?? 0, until: end[shard] ?? 0 };
      for await (const change of this.changes(client, range, ended.signal)) {
        const step = isDeliveryKey(change.key) ? stepIn(change, shard) : null;
        if (step !== null) steps.push(step);
      }
    };
    try {
      await Promise.all(this.#shards.map(readShard));
      return steps;
    } finally {
      cancel();
      ended.abort();
    }
  }

  /** A change may come twice if a connection breaks. */
  async *changes(
    client: ShardClient,
    { since, until }: { readonly since: number; readonly until: number },
    signal: AbortSignal,
  ): AsyncGenerator<ChangeEvent> {
    let revision = since;
    const path = () => watchPath({ prefix: this.#prefix, prev: true }, { revision });
    while (revision < until) {
      for await (const events of client.follow({ path, read: eventOfJson }, { signal })) {
        for (const event of events) {
          if (event.revision > until) return;
          if (event.type !== "progress") yield event;
          if (event.type === "progress" || event.isLast) revision = event.revision;
        }
        if (revision === until) return;
        if (events.at(-1)?.type === "progress") break;
      }
      await new Promise<void>((resolve) => void after(behindMs, resolve));
    }
  }
}

function stepIn(change: ChangeEvent, shard: number): DeliveryStep | null {
  const { key, revision, row, before, revisionsBefore } = change;
  if (before === null && revisionsBefore !== null)
    throw new KvError("compacted", "the history lacks the old values of a change");
  const values = { before: before && textOf(before.value), after: row && textOf(row.value) };
  return stepOf({ key, shard, revision, ...values });
}
