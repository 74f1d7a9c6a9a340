/**
 * Finds the keys that a listing of an index meets again, because a write has moved them ahead of its cursor. Such a row is
 * newer than the first page, so only newer rows are compared with the remembered keys.
 */

import type { RowFilter } from "../keys/listing.ts";
import type { Rules } from "../requests/rules.ts";
import type { JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { shardOfRevision } from "../wire/shard-key.ts";
import { warnOnce } from "../values/warning.ts";
import type { IndexDefinition } from "./index-parameters.ts";
import { KeyHashes } from "./key-hashes.ts";

/** Enough for 1,572,864 keys. */
const onceBytesMax = 32 * 2 ** 20;
/** Enough for 12,288 keys. */
const warningBytesMax = 256 * 2 ** 10;

/** Without `once` and an edition, repeats only cause a warning: a released program that polls for changes needs them. */
export function filterOfRepeats(
  { prefix, fields }: IndexDefinition,
  once: boolean | undefined,
  { edition, warn }: Rules,
): RowFilter | undefined {
  if (once === false) return undefined;
  const subject = `a listing of the index ${prefix || '""'} ${fields.join()}`;
  if (once === true || edition !== undefined) {
    return newFilter(onceBytesMax, (certainty) => {
      if (certainty === "certain") return false;
      const detail = `${subject} has too many keys to tell whether a changed key repeats`;
      const advice = "collect the keys with `once: false` before you change them";
      throw new KvError("conflict", `${detail}; ${advice}`, { field: "once" });
    });
  }
  return newFilter(warningBytesMax, (certainty) => {
    const advice = "use `once: true` to skip repeats, or `once: false` to keep them";
    if (certainty === "certain") warnOnce(warn, `kv: ${subject} repeats a changed key; ${advice}`);
    return true;
  });
}

function newFilter(
  bytesMax: number,
  keepsRepeat: (certainty: "certain" | "possible") => boolean,
): RowFilter {
  const yielded = new KeyHashes(bytesMax);
  let hasAllKeys = true;
  let previous: readonly number[] = [];
  /** By shard: a row up to this revision is no repeat. */
  const unchangedThrough = new Map<number, number>();

  function keeps({ key, revision }: JsonEntry): boolean {
    if (revision <= (unchangedThrough.get(shardOfRevision(revision)) ?? 0)) return true;
    if (yielded.has(key)) return keepsRepeat("certain");
    return hasAllKeys || keepsRepeat("possible");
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
