/** The data of objects on this node, read without waiting. */

import { Buffer } from "node:buffer";
import type { Client } from "../../client/client.ts";
import { FetchedData } from "../../client/objects/fetched-data.ts";
import type { ObjectData, RowRange, StoredRow } from "../../client/objects/object-data.ts";
import type { ObjectHost } from "../../client/objects/object-host.ts";
import { shardOfKey } from "../../client/wire/shard-key.ts";
import { layoutOf, type FoundKeyspace } from "../../server/state/catalog/catalog-table.ts";
import type { Shard } from "../../server/state/catalog/catalog.ts";
import { rangeOf } from "../../server/store/options.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { LocalReader } from "../running/replica-keeper.ts";
import { leadMsOf, nowMsOf } from "./runner/runner-shard.ts";

const listBytesMax = 32 << 20;

/** `reader` returns null while this node has no data that it can vouch for. Then methods get the time of `nowMs`. */
export const localData =
  (kv: Pick<Client, "get" | "list">, reader: () => LocalReader | null, nowMs?: () => number) =>
  (): ObjectData | Promise<ObjectData> => {
    const read = reader();
    return read === null ? laterData(kv, reader, nowMs) : new LocalData(read);
  };

/**
 * `find` looks the keyspace up in the catalog of this node. `readerOf` returns null unless this node has a replica of the
 * shard that is in good order.
 */
export const keyspaceData = (
  kv: Pick<Client, "get" | "list">,
  { find, nowMs }: { readonly find: () => FoundKeyspace | null; readonly nowMs: () => number },
  readerOf: (shard: Shard) => LocalReader | null,
): Pick<ObjectHost, "data" | "layout"> => ({
  data(key) {
    const found = find();
    const shard = found?.shards[shardOfKey(key, layoutOf(found))];
    const read = shard === undefined ? null : readerOf(shard);
    return read === null ? new FetchedData(kv, nowMs) : new ReplicaData(read);
  },
  layout() {
    const found = find();
    return found !== null && found.shards.length > 1 ? layoutOf(found) : null;
  },
});

async function laterData(
  kv: Pick<Client, "get" | "list">,
  reader: () => LocalReader | null,
  nowMs?: () => number,
): Promise<ObjectData> {
  // Waits until the node serves, or rejects with the reason why it does not.
  await kv.get("any");
  const read = reader();
  // A node that is left behind serves by the data of other nodes.
  return read === null ? new FetchedData(kv, nowMs) : new LocalData(read);
}

class LocalData implements ObjectData {
  readonly nowMs: number;
  readonly leadMs: number;
  readonly #reader: LocalReader;

  constructor(reader: LocalReader) {
    this.nowMs = nowMsOf(reader);
    this.leadMs = leadMsOf(reader);
    this.#reader = reader;
  }

  get(key: string): StoredRow | null {
    const found = this.#reader.lookup({ type: "get", key });
    return found.type !== "get" || found.row === null ? null : stored(found.row);
  }

  async newestRevision(key: string): Promise<number | null> {
    const answer = await this.#reader.store?.get(key);
    return answer?.ok === true ? (answer.row?.revision ?? 0) : null;
  }

  list({ limit, reverse, prefix, start, end }: RowRange): readonly StoredRow[] {
    const found: StoredRow[] = [];
    const range = rangeOf({ prefix, start, ...(end === undefined ? {} : { end }) });
    for (let after: string | null = null; found.length < limit;) {
      const page = this.#reader.lookup({
        type: "list",
        range,
        after,
        reverse,
        limit: limit - found.length,
        keysOnly: false,
        bytesMax: listBytesMax,
        groups: null,
      });
      if (page.type !== "list") break;
      for (const row of page.rows) found.push(stored(row));
      after = page.last;
      if (!page.more || after === null) break;
    }
    return found;
  }
}

class ReplicaData extends LocalData {
  /** Another node may have answered the previous try, so this replica may still lack what that try has seen. */
  readonly isConfirmed = false;
}

const stored = ({ key, value, revision }: Row): StoredRow => ({
  key,
  json: Buffer.from(value).toString(),
  revision,
});
