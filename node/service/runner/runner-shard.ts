/** A shard as the runner sees it. The keyspace `default` counts as one shard. */

import { Buffer } from "node:buffer";
import type { Client } from "../../../client/client.ts";
import { pendingCallAt, recordKey } from "../../../client/objects/call-rows.ts";
import type { CallPlace, PendingCall } from "../../../client/objects/call-rows.ts";
import type { Clock } from "../../../server/ports.ts";
import { voters } from "../../../server/raft/configuration.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import type { NodeConditions } from "../../../server/replica/condition/node-conditions.ts";
import { clockSkewMsMax } from "../../../server/replica/condition/wall-clocks.ts";
import type { Replica } from "../../../server/replica/loop/replica.ts";
import type { Watches } from "../../../server/replica/watch/watches.ts";
import type { FoundKeyspace } from "../../../server/state/catalog/catalog-table.ts";
import type { Shard } from "../../../server/state/catalog/catalog.ts";
import { rangeOf } from "../../../server/store/options.ts";
import type { LocalReader } from "../../running/replica-keeper.ts";

export interface IndexPage {
  readonly prefix: string;
  /** The first key that the page may have. */
  readonly start: string;
  readonly limit: number;
}

export interface RunnerShard {
  readonly group: number;
  /** Null unless this node has a replica that is in good order. */
  readonly replica: () => ReplicaView | null;
  /** Reads keys on another node. Null for `default`, because every node has a replica of it. */
  readonly fetchKeys: ((page: IndexPage) => Promise<string[]>) | null;
}

export interface RunningGroup {
  readonly replica: Pick<Replica, "leadership" | "configuration">;
  readonly watches: Watches;
}

/** The time of day on which the members agree. A node without a replica of the shard has it too. */
export interface TimeOfDay {
  readonly nowMs: () => number;
  /** Whether the node has yet to hear the clocks of the other members. */
  readonly isAwaited: () => boolean;
}

export const timeOfDayOn = (
  node: Pick<NodeConditions, "agreedWallMs" | "awaitsClocks">,
  clock: Pick<Clock, "wallMs">,
): TimeOfDay => ({
  nowMs: () => node.agreedWallMs(clock.wallMs()),
  isAwaited: () => node.awaitsClocks,
});

type Clocks = Pick<LocalReader, "wallMs" | "logTimeMs">;

/** The time by which pending calls are due. For dates and `self.now`, subtract `leadMsOf`. */
export const nowMsOf = ({ wallMs, logTimeMs }: Clocks): number => Math.max(wallMs, logTimeMs);

/** The time by which the log is ahead of the time of day. 0 if healthy clocks can differ that much. */
export const leadMsOf = ({ wallMs, logTimeMs }: Clocks): number =>
  logTimeMs - wallMs > clockSkewMsMax ? Math.floor(logTimeMs - wallMs) : 0;

/** The replica on this node at one moment. Its reads throw if the data is damaged. */
export class ReplicaView {
  readonly nowMs: number;
  readonly leadMs: number;
  readonly isLeader: boolean;
  readonly leaderId: NodeId | null;
  /** The place of this node among the voters, from 0. A learner comes after them. */
  readonly rank: number;
  readonly watches: Watches;
  readonly #reader: LocalReader;

  constructor(self: NodeId, { replica, watches }: RunningGroup, reader: LocalReader) {
    const ids = voters(replica.configuration);
    this.nowMs = nowMsOf(reader);
    this.leadMs = leadMsOf(reader);
    this.isLeader = replica.leadership.role === "leader";
    this.leaderId = replica.leadership.leaderId;
    this.rank = ids.includes(self) ? ids.indexOf(self) : ids.length;
    this.watches = watches;
    this.#reader = reader;
  }

  keys({ prefix, start, limit }: IndexPage): string[] {
    const page = this.#reader.lookup({
      type: "list",
      range: rangeOf({ prefix, start }),
      after: null,
      reverse: false,
      limit,
      keysOnly: true,
      indexOnly: true,
      bytesMax: Infinity,
      groups: null,
    });
    return page.type === "list" ? page.rows.map(({ key }) => key) : [];
  }

  call(place: CallPlace): PendingCall | null {
    const row = this.#row(recordKey(place));
    return row && pendingCallAt(place, Buffer.from(row.value).toString(), row.revision);
  }

  /** The time until a key expires. It is negative while the leader has yet to remove the key. Null without such a key. */
  remainingMs(key: string): number | null {
    const expiresMs = this.#row(key)?.expiresMs;
    return expiresMs === undefined ? null : expiresMs - this.#reader.logTimeMs;
  }

  #row(key: string) {
    const found = this.#reader.lookup({ type: "get", key });
    return found.type === "get" ? found.row : null;
  }
}

export const defaultShard = (replica: () => ReplicaView | null): RunnerShard => ({
  group: 0,
  replica,
  fetchKeys: null,
});

/** `kv` is a client of the keyspace, and `find` looks it up in the catalog of this node. */
export const keyspaceShards = (
  kv: Pick<Client, "shards">,
  find: () => FoundKeyspace | null,
  replicaOf: (shard: Shard) => ReplicaView | null,
): RunnerShard[] =>
  (find()?.shards ?? []).map(({ group, number }) => ({
    group,
    replica() {
      // The nodes of a shard change.
      const shard = find()?.shards[number];
      return shard?.group === group ? replicaOf(shard) : null;
    },
    async fetchKeys(page) {
      const keys: string[] = [];
      for await (const key of (await kv.shards())[number]?.keys(page) ?? []) keys.push(key);
      return keys;
    },
  }));
