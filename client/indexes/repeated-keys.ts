/**
 * Finds the keys that a listing of an index meets again, because a write has moved them ahead of its cursor. Such a row is
 * newer than the first page, so only newer rows are compared with the remembered keys.
 */

import type { RowFilter } from "../keys/listing.ts";
import type { JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { shardOfRevision } from "../wire/shard-key.ts";
import type { IndexDefinition } from "./index-parameters.ts";
import { KeyHashes } from "./key-hashes.ts";

/** Enough for 1,572,864 keys. */
const hashBytesMax = 32 * 2 ** 20;

export function filterOfRepeats({ prefix, fields }: IndexDefinition): RowFilter {
  const yielded = new KeyHashes(hashBytesMax);
  let hasAllKeys = true;
  let previous: readonly number[] = [];
  /** By shard: a row up to this revision is no repeat. */
  const unchangedThrough = new Map<number, number>();

  function keeps({ key, revision }: JsonEntry): boolean {
    if (revision <= (unchangedThrough.get(shardOfRevision(revision)) ?? 0)) return true;
    if (yielded.has(key)) return false;
    if (hasAllKeys) return true;
    const subject = `a listing of the index ${prefix || '""'} ${fields.join()}`;
    const detail = `${subject} has too many keys to tell whether a changed key repeats`;
    const advice = "collect the keys with `once: false` before you change them";
    throw new KvError("conflict", `${detail}; ${advice}`, { field: "once" });
  }

  return {
    select(rows, revisions) {
      for (const [at, revision] of revisions.entries()) {
        const [shard, before] = [shardOfRevision(revision), previous[at]];
        if (before === undefined) unchangedThrough.set(shard, revision);
        // A local read from a replica that lags can show a key at its earlier place.
        else if (revision < before) unchangedThrough.delete(shard);
      }
      previous = revisions;
      return rows.filter(keeps);
    },
    remember(rows) {
      hasAllKeys &&= rows.every(({ key }) => yielded.add(key));
    },
  };
}
