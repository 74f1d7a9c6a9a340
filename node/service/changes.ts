/** The states of objects, as they change on any node. */

import { KvError, type Client } from "../../client/client.ts";
import type { Kind } from "../../client/objects/kind.ts";
import { keyOfObject } from "../../client/objects/object-run.ts";

export interface ObjectChange<S> {
  readonly id: string;
  /** An object that was deleted has its first state again. */
  readonly state: S;
  readonly revision: number;
}

export interface ChangesOptions {
  /** Only the changes of this object. */
  readonly id?: string;
  /** Begin after this revision. Default: with the changes from now on. */
  readonly since?: number;
  readonly signal?: AbortSignal;
}

/**
 * If the node has forgotten some of the changes, this yields the newest state of each object that has changed since. A
 * node forgets them when it gets a snapshot of the others, or when a standby becomes a cluster.
 */
export async function* changesOf<S extends object>(
  kv: Pick<Client, "keys" | "list" | "watch">,
  { name, initial }: Kind<S>,
  { id, since, signal }: ChangesOptions = {},
): AsyncGenerator<ObjectChange<S>, void> {
  const prefix = `${name}/`;
  const key = id === undefined ? null : keyOfObject(name, id);
  const ended = signal === undefined ? {} : { signal };
  /** Null if the key is that of a row, or if a program has written it without a method. */
  const changed = (at: string, text: string, revision: number): ObjectChange<S> | null => {
    const objectId = at.slice(prefix.length);
    const stored = objectId.includes("/") ? null : storedState(text);
    if (stored === null) return null;
    const state = { ...structuredClone(initial), ...(stored as Partial<S>) };
    return { id: objectId, state, revision };
  };
  let from = since ?? (await newestRevision(kv, ended));
  for (;;) {
    let oldest: number | undefined;
    try {
      const selection = key === null ? { prefix } : { key };
      for await (const change of kv.watch({ ...selection, since: from }, ended)) {
        const text = change.type === "put" ? change.text() : "{}";
        const found = changed(change.key, text, change.revision);
        if (found !== null) yield found;
        if (change.last) from = change.revision;
      }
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
      if (entry.revision <= from || (key !== null && entry.key !== key)) continue;
      const found = changed(entry.key, entry.text(), entry.revision);
      if (found !== null) yield found;
    }
    from = states.revision;
  }
}

/** That of the data on the node that answers. */
async function newestRevision(
  kv: Pick<Client, "keys">,
  ended: { readonly signal?: AbortSignal },
): Promise<number> {
  const listing = kv.keys({ limit: 1, level: "local", ...ended });
  for await (const _key of listing) break;
  return listing.revision;
}

/** Null if the value is no state of an object. */
function storedState(text: string): object | null {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && !Array.isArray(value) ? value : null;
  } catch {
    return null;
  }
}
