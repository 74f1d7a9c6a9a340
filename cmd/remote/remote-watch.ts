/** Watches of keys and elections through the client, as the contract of the store has them. */

import { KvError, type Client, type LineReader } from "../../client/client.ts";
import { after } from "../../client/values/time.ts";
import { watchPath } from "../../client/watch/watch.ts";
import { WatchPlaces, type WatchPlace } from "../../client/watch/watch-place.ts";
import { definedIn } from "../../server/domains/keys/fields.ts";
import { valueOfJson, type JsonRow } from "../../server/store/format/json-row.ts";
import { pathOfName } from "../../server/store/format/key-path.ts";
import { eventOfJson } from "../../server/store/format/event-json.ts";
import { index } from "../../server/raft/entry.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { ElectionLeader, LeaderEvent, LeaderEvents } from "../../server/store/sessions.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import type {
  WatchAnswer,
  WatchEvent,
  WatchOptions,
  WatchOver,
} from "../../server/store/watching.ts";
import { failureOf } from "../../node/outbound/answers.ts";

type Json = Readonly<Record<string, unknown>>;

export async function watchRemote(
  kv: Pick<Client, "follow">,
  options: Parameters<CommandStore["watch"]>[0],
): Promise<WatchAnswer> {
  const { key, prefix, start, end, since, sinceEach, before } = options;
  const selection = { ...definedIn({ key, prefix, start, end }), prev: before === true };
  return open(kv, watchReader(selection, new WatchPlaces(sinceEach ?? since)), options);
}

/** Reads every change once. `place` knows what the connections before have brought. */
export const watchReader = (
  selection: Parameters<typeof watchPath>[0],
  place: WatchPlace | WatchPlaces,
): LineReader<WatchEvent> => ({
  path: () => watchPath(selection, place),
  pin: place.pin,
  readsShards: true,
  begin: () => place.begin(),
  read: (json) => {
    const isNew = place.next(json) !== null || json["type"] === "progress";
    const revisions = json["revisions"] as readonly number[] | undefined;
    if (revisions !== undefined) return { type: "progress", revision: index(0), revisions };
    return isNew ? eventOfJson(json) : null;
  },
});

export async function watchRemoteLeaders(
  kv: Pick<Client, "follow">,
  name: string,
  signal: AbortSignal | undefined,
): Promise<Result<{ readonly events: LeaderEvents }>> {
  const path = `/v1/elections/${pathOfName(name)}?watch`;
  let told: string | null = null;
  const read = (json: Json): LeaderEvent | null => {
    const event = leaderEventOfJson(json);
    if (event?.type !== "leader") return event;
    // Each connection begins with the current leader, which may be known from the last connection.
    const now = JSON.stringify(json["leader"]);
    const isKnown = now === told;
    told = now;
    return isKnown ? { type: "progress", revision: event.revision } : event;
  };
  const opened = await open(kv, { path: () => path, read }, definedIn({ signal }));
  return opened.ok ? { ok: true, events: eachOf(opened.batches) } : opened;
}

async function* eachOf<T>(batches: AsyncIterable<readonly T[]>): AsyncGenerator<T> {
  for await (const batch of batches) yield* batch;
}

type Batches<T> = AsyncGenerator<readonly (T | WatchOver)[]>;

/** Fails if no node can be watched now. After that, the client continues with any node. */
async function open<T>(
  kv: Pick<Client, "follow">,
  reader: LineReader<T>,
  { forMs, signal }: Pick<WatchOptions, "forMs" | "signal">,
): Promise<Failure | { readonly ok: true; readonly batches: Batches<T> }> {
  const given = new AbortController();
  const cancel = forMs === undefined ? () => {} : after(forMs, () => given.abort());
  const ends = signal === undefined ? given.signal : AbortSignal.any([given.signal, signal]);
  const lines = kv.follow(reader, { signal: ends });
  try {
    const { value: first } = await lines.next();
    return { ok: true, batches: batchesOf(lines, first, cancel) };
  } catch (error) {
    cancel();
    if (KvError.is(error)) return failureOf(error);
    throw error;
  }
}

async function* batchesOf<T>(
  lines: AsyncGenerator<readonly T[], never>,
  first: readonly T[],
  cancel: () => void,
): Batches<T> {
  try {
    yield first;
    yield* lines;
  } catch (error) {
    if (!KvError.is(error)) throw error;
    if (error.code !== "aborted") yield [{ type: "over", failure: failureOf(error) }];
  } finally {
    cancel();
    await lines.return(undefined as never);
  }
}

function leaderEventOfJson({ type, revision: number, leader: about }: Json): LeaderEvent | null {
  if (typeof number !== "number" || !Number.isSafeInteger(number)) return null;
  const revision = index(number);
  if (type === "progress") return { type, revision };
  const leader = leaderOfJson(about);
  return type === "leader" && leader !== undefined ? { type, leader, revision } : null;
}

/** Null if there is no leader. Undefined if `json` says neither. */
function leaderOfJson(json: unknown): ElectionLeader | null | undefined {
  if (json === null) return null;
  if (typeof json !== "object") return undefined;
  const { token, ...value } = json as Partial<JsonRow> & { readonly token?: unknown };
  return typeof token === "number" ? { token, value: valueOfJson(value) } : undefined;
}
