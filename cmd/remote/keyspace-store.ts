/** Opens the store of a keyspace for a command that makes many requests, so that a wrong name is reported first. */

import { nameOfDefault } from "../../client/keyspaces/keyspace-name.ts";
import { answered } from "../../node/outbound/answers.ts";
import { exitCodeOf, StartError } from "../../node/process/exit.ts";
import type { Result } from "../../server/store/failure.ts";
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
    // A local read needs no leader.
    const first = { prefix: "", limit: 1, keysOnly: true, level: "local" } as const;
    const read = await made.store.list({ ...first, ...(signal && { signal }) });
    // A token may have rights on only some keys of the keyspace.
    if (read.ok || read.code === "forbidden") return { ...made, name };
    made.store.close();
    return read;
  };

/** Throws a `StartError` if there is no such keyspace. */
export async function requireKeyspace(
  endpoints: readonly string[],
  options: RemoteOptions & { readonly keyspace: string },
): Promise<KeyspaceStore> {
  const opened = await keyspaceOpener(endpoints, options)(options.keyspace);
  if (!opened.ok) throw new StartError(opened.detail, exitCodeOf(opened));
  return opened;
}
