/** Opens the store of a keyspace for a command that makes many requests, so that a wrong name is reported first. */

import { nameOfDefault } from "../../client/keyspaces/keyspace-name.ts";
import { keyspaceHeader, objectIn } from "../../client/values/error.ts";
import { answered } from "../../node/outbound/answers.ts";
import { exitCodeOf, StartError } from "../../node/process/exit.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import { RemoteStore, type RemoteOptions } from "./remote-store.ts";

export interface KeyspaceStore {
  readonly name: string;
  readonly store: RemoteStore;
}

/** Returns a function that fails if the name is invalid, or if there is no such keyspace. */
export const keyspaceOpener =
  (endpoints: readonly string[], options: RemoteOptions = {}) =>
  async (name: string, signal?: AbortSignal): Promise<Result<KeyspaceStore>> => {
    const made = await answered(async () => ({
      store: new RemoteStore(endpoints, { ...options, keyspace: name }),
    }));
    if (!made.ok) return made;
    if (name === nameOfDefault) return { ...made, name };
    const failure = await absenceIn(made.store, signal);
    if (failure === null) return { ...made, name };
    made.store.close();
    return failure;
  };

/** Null if the keyspace exists, and the token has any right in it. */
async function absenceIn(store: RemoteStore, signal?: AbortSignal): Promise<Failure | null> {
  // A local read needs no leader. This one needs no right on keys, so the audit log gets no refusal.
  const path = "/v1/series/levels?level=local";
  const read = await store.send({ method: "GET", path, also: [403] }, { signal });
  // With shards, the failure has the layout. One shard that is down does not keep a user from the others.
  if (!read.ok) return store.layout === null ? read : null;
  // If the token has no rights in the keyspace, the node does not say whether the keyspace exists.
  if (read.status !== 403 || read.headers.get(keyspaceHeader) !== null) return null;
  const { detail } = objectIn(new TextDecoder().decode(read.bytes));
  return {
    ok: false,
    code: "forbidden",
    detail: typeof detail === "string" ? detail : "the request is forbidden",
  };
}

/** Throws a `StartError` if there is no such keyspace. */
export async function requireKeyspace(
  endpoints: readonly string[],
  options: RemoteOptions & { readonly keyspace: string },
): Promise<KeyspaceStore> {
  const opened = await keyspaceOpener(endpoints, options)(options.keyspace);
  if (!opened.ok) throw new StartError(opened.detail, exitCodeOf(opened));
  return opened;
}
