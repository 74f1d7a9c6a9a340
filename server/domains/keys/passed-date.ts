/** A write with a date that has passed deletes its key. The response does not say so, so a command reads the key. */

import type { CommandStore } from "../../store/command-store.ts";

export const deletedByDate = "deleted, because the date has passed";

interface DatedWrite {
  readonly key: string;
  readonly expiresAt?: number | undefined;
}

/** The local clock alone cannot tell, because it may be wrong, and the cluster may hold its dates. */
export async function isDeletedByDate(
  store: CommandStore,
  { key, expiresAt }: DatedWrite,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  if (expiresAt === undefined || expiresAt > store.wallMs()) return false;
  const found = await store.get(key, signal === undefined ? {} : { signal });
  return found.ok && found.row === null;
}
