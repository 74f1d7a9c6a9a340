/**
 * Sends each request of a keyspace to the leader of its shard.
 *
 *   1. The first answer tells the *layout*: the number of shards, and the depth of their keys. A keyspace without shards
 *      has none, and needs nothing else of this file.
 *   2. From then on each shard has a *channel*, with its own order of nodes and its own slots. So a shard that is down
 *      delays no call of another one.
 *   3. The client loads the *map* once: the nodes and the leader of each shard. Later answers correct the leaders.
 *
 * The path of a call names no shard. The node finds it, and relays the request if necessary. So an old map or a wrong guess
 * costs a hop, and never gives a wrong result. Only a shared request names its shard, so that the node need not search its
 * body. If the node rejects it, its calls are sent again.
 *
 * The client of one shard does name its shard in the path. It waits for the layout, and names the id of the keyspace that
 * has this layout, because a later keyspace of the same name may have another one.
 */

import type { Call } from "../requests/call.ts";
import { likelyShardOf } from "../requests/likely-shard.ts";
import type { RequestChannel } from "../requests/port.ts";
import { jsonOf } from "../requests/reply.ts";
import { WaitingCalls } from "../requests/waiting-calls.ts";
import { keyspaceHeader, KvError } from "../values/error.ts";
import { shardOfKey, type ShardLayout } from "../wire/shard-key.ts";
import type { KeyspaceEndpoints } from "./keyspace-endpoints.ts";
import { KeyspaceRoute } from "./keyspace-route.ts";

/** The pause before the client asks again for a map that it has not got. */
const againMs = 2_000;

export interface ShardMapOptions {
  readonly timeoutMs: number;
  readonly closing: AbortSignal;
  /** `shard` is null for the requests that concern several shards, or one that is not known. */
  readonly newChannel: (route: KeyspaceRoute, shard: number | null) => NodesChannel;
  /** Learns the addresses of all nodes. Null if the client uses only the given endpoints, for which a map says nothing. */
  readonly findNodes: (() => Promise<void>) | null;
}

export interface NodesChannel extends RequestChannel {
  readonly endpoints: KeyspaceEndpoints;
}

/** A shard of the keyspace with this id. `shard` is undefined if the keyspace has no shards. */
interface FixedShard {
  readonly id: string | null;
  readonly shard: number | undefined;
}

type Sending = <T>(
  call: Call,
  send: (channel: RequestChannel, call: Call) => Promise<T>,
) => Promise<T>;

export class ShardMap {
  /** Sends requests for the whole keyspace. */
  readonly whole: RequestChannel;
  readonly #options: ShardMapOptions;
  readonly #route: KeyspaceRoute;
  readonly #any: NodesChannel;
  readonly #channels = new Map<number, NodesChannel>();
  /** The calls that wait for the map. */
  readonly #waiting: WaitingCalls<null>;
  #loading: Promise<void> | null = null;
  /** The id of the keyspace whose map was loaded. Undefined before the first map. */
  #loadedId: string | null | undefined;
  #askedMs = -Infinity;

  constructor(name: string, options: ShardMapOptions) {
    this.#options = options;
    this.#route = new KeyspaceRoute(name, {
      hint: (leaderId, shard) => this.#channelOf(shard).endpoints.hint(leaderId),
    });
    this.#any = options.newChannel(this.#route, null);
    this.#waiting = new WaitingCalls(options.timeoutMs, options.closing);
    this.whole = this.#channelBy(this.#sendToWhole);
  }

  /** The layout in the last answer. Null before the first one, and for a keyspace without shards. */
  get layout(): ShardLayout | null {
    return this.#route.layout;
  }

  /** Sends requests to the shard that has the key now. */
  channelOfKey(key: string): RequestChannel {
    const sendOnce: Sending = async (call, send) => {
      const beganMs = performance.now();
      if (this.#lacksLayout) await this.load(call);
      const { id, layout } = this.#route;
      const shard = layout === null ? undefined : shardOfKey(key, layout);
      return this.#sendTo({ id, shard })({ ...call, spentMs: performance.now() - beganMs }, send);
    };
    return this.#channelBy((call, send) =>
      sendOnce(call, send).catch((error: unknown) => {
        if (!isAbsent(error, keyspaceHeader)) throw error;
        // The answer has told the new layout. A call with a pin fails again.
        return sendOnce(call, send);
      }),
    );
  }

  /** One channel for each shard of the last known layout. They fail after the keyspace was deleted. */
  channelsOfShards(): RequestChannel[] {
    const { id, layout } = this.#route;
    return Array.from({ length: layout?.shards ?? 1 }, (_, shard) =>
      this.#channelBy(this.#sendTo({ id, shard: layout === null ? undefined : shard })),
    );
  }

  /** Whether the keyspace may have shards that the client does not know. */
  get #lacksLayout(): boolean {
    return this.layout === null && this.#loadedId !== this.#route.id;
  }

  /** Asks for the map, unless the client knows whether the keyspace has shards. */
  async findLayout(): Promise<void> {
    if (this.#lacksLayout) await this.#load();
  }

  /** Asks for the map. An error has the outcome that `call` has if it is not sent. */
  async load(call: Pick<Call, "signal" | "write">): Promise<void> {
    const { begun, begin } = this.#waiting.add(call, null);
    const loading = this.#load();
    loading.then(begin, begin);
    await begun;
    await loading.catch((error: unknown) => {
      throw KvError.is(error) ? error.withOutcome(call.write ? "not_applied" : undefined) : error;
    });
  }

  #load(): Promise<void> {
    return (this.#loading ??= this.#ask().finally(() => (this.#loading = null)));
  }

  async #ask(): Promise<void> {
    const read = { method: "GET", write: false, repeatable: true } as const;
    const reply = await this.#any.requests.ask({ ...read, path: "/v1/shards" });
    this.#loadedId = this.#route.id;
    const { shards } = jsonOf(reply);
    if (!Array.isArray(shards)) return;
    for (const [shard, json] of shards.slice(0, this.layout?.shards ?? 0).entries()) {
      const { nodes, leader } = (json ?? {}) as Readonly<Record<string, unknown>>;
      const ids = Array.isArray(nodes) ? (nodes as number[]) : [];
      this.#channelOf(shard).endpoints.place(ids, typeof leader === "number" ? leader : null);
    }
  }

  readonly #sendToWhole: Sending = (call, send) => {
    const { shardHint: shard } = call;
    if (typeof shard !== "number" || this.layout === null)
      return send(this.#channelFor(call), call);
    return send(this.#channelFor(call), { ...call, shard }).catch((error: unknown) => {
      // A later keyspace of the same name has fewer shards.
      if (!isAbsent(error, "shard")) throw error;
      return send(this.#any, call);
    });
  };

  #sendTo({ id, shard }: FixedShard): Sending {
    const named = id === null ? {} : { [keyspaceHeader]: id };
    return (call, send) => {
      const fixed = { ...call, shard, headers: { ...call.headers, ...named } };
      return send(this.#channelFor(fixed), fixed);
    };
  }

  #channelFor(call: Call): RequestChannel {
    const { layout } = this;
    if (layout === null) return this.#any;
    if (this.#loadedId !== this.#route.id) this.#loadBeside();
    return this.#channelOf(call.shard ?? likelyShardOf(call, layout));
  }

  /** No call waits for this. */
  #loadBeside(): void {
    const { findNodes } = this.#options;
    if (findNodes === null || performance.now() - this.#askedMs < againMs) return;
    this.#askedMs = performance.now();
    this.#load().then(findNodes, () => {});
  }

  #channelOf(shard: number | null): NodesChannel {
    if (shard === null || shard >= (this.layout?.shards ?? 0)) return this.#any;
    const channel = this.#channels.get(shard) ?? this.#options.newChannel(this.#route, shard);
    this.#channels.set(shard, channel);
    return channel;
  }

  #channelBy(sending: Sending): RequestChannel {
    const { requests: any } = this.#any;
    return {
      requests: {
        ask: (given) => sending(given, ({ requests }, call) => requests.ask(call)),
        open: (given, how) => sending(given, ({ requests }, call) => requests.open(call, how)),
        get clusterId() {
          return any.clusterId;
        },
      },
      slots: { ask: (given) => sending(given, ({ slots }, call) => slots.ask(call)) },
    };
  }
}

/** Whether the request was not executed because the keyspace does not have the shard or the id that it names. */
const isAbsent = (error: unknown, field: string): boolean =>
  KvError.is(error, "no_keyspace") && error.field === field && error.outcome !== "unknown";
