/** The states of objects, as they change on any node. */

import { KvError, type Client } from "../../client/client.ts";
import { keyOfObject } from "../../client/objects/object-run.ts";
import { stateIn, type StateReader } from "../../client/objects/stored-state.ts";
import { shardOfRevision } from "../../client/wire/shard-key.ts";

export interface ObjectChange<S> {
  readonly id: string;
  /** An object that was deleted has its first state again, as soon as its rows are removed. */
  readonly state: S;
  readonly revision: number;
  /** Only if the changes come from several shards: the `since` that misses no later change. */
  readonly revisions?: readonly number[];
}

export interface ChangesOptions {
  /** Only the changes of this object. */
  readonly id?: string;
  /** Begin after this revision, or after the `revisions` of a change. Default: with the changes from now on. */
  readonly since?: number | readonly number[] | undefined;
  readonly signal?: AbortSignal;
}

/**
 * If the node has forgotten some of the changes, this yields the newest state of each object that has changed since. A
 * node forgets them when it gets a snapshot of the others, or when a standby becomes a cluster.
 */
export async function* changesOf<S extends object>(
  whole: Pick<Client, "get" | "keys" | "list" | "watch" | "shardOf">,
  reader: StateReader<S>,
  { id, since, signal }: ChangesOptions = {},
): AsyncGenerator<ObjectChange<S>, void> {
  const { name } = reader.kind;
  const prefix = `${name}/`;
  const key = id === undefined ? null : keyOfObject(name, id);
  const kv = key === null ? whole : whole.shardOf(key);
  const ended = signal === undefined ? {} : { signal };
  let from: readonly number[] =
    typeof since === "number" ? [since] : [...(since ?? (await newestRevisions(kv, ended)))];
  /** The revision in `from` of the shard that `revision` names. */
  const reached = (revision: number): number =>
    from[from.length === 1 ? 0 : shardOfRevision(revision)] ?? 0;
  const placed = (change: ObjectChange<S>): ObjectChange<S> =>
    from.length === 1 ? change : { ...change, revisions: [...from] };
  const get = (at: string) => kv.get(at, ended);
  /** Null for a row, a tombstone, and a value that a program has written without a method. */
  const changed = (at: string, text: string, revision: number) => {
    const objectId = at.slice(prefix.length);
    const state = objectId.includes("/") ? null : stateIn(reader, { key: at, json: text }, get);
    const changeTo = (to: S): ObjectChange<S> => ({ id: objectId, state: to, revision });
    return state instanceof Promise ? state.then(changeTo) : state && changeTo(state);
  };
  for (;;) {
    let oldest: number | undefined;
    try {
      const ofRevision: ObjectChange<S>[] = [];
      const selection = key === null ? { prefix } : { key };
      for await (const change of kv.watch({ ...selection, since: from }, ended)) {
        const text = change.type === "put" ? change.text() : "{}";
        const found = changed(change.key, text, change.revision);
        if (found !== null) ofRevision.push(found instanceof Promise ? await found : found);
        if (!change.last) continue;
        // One revision may change several objects, so only the last of them may name it as reached.
        const last = ofRevision.pop();
        for (const each of ofRevision.splice(0)) yield placed(each);
        from = change.revisions;
        if (last !== undefined) yield placed(last);
      }
      return;
    } catch (error) {
      if (!KvError.is(error, "compacted")) throw error;
      oldest = error.oldestRevision;
    }
    const rest = { delimiter: "/", level: "local", ...ended } as const;
    const states = kv.list({
      prefix: key ?? prefix,
      ...rest,
      ...(oldest === undefined ? {} : { minRevision: oldest }),
    });
    for await (const entry of states) {
      if (entry.revision <= reached(entry.revision) || (key !== null && entry.key !== key))
        continue;
      const found = changed(entry.key, entry.text(), entry.revision);
      if (found !== null) yield placed(await found);
    }
    // The replica of a shard that has forgotten nothing may be behind the watch.
    const listed = states.revisions;
    from = listed.map((each) => (listed.length === 1 ? each : Math.max(each, reached(each))));
  }
}

/** The revisions of the data on the nodes that answer, by shard. */
async function newestRevisions(
  kv: Pick<Client, "keys">,
  ended: { readonly signal?: AbortSignal },
): Promise<readonly number[]> {
  const listing = kv.keys({ limit: 1, level: "local", ...ended });
  for await (const _key of listing) break;
  return listing.revisions;
}
