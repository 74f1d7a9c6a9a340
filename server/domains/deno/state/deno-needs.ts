/** The keys that a write of Deno KV names (`server/state/keys/declared-needs.ts`). */

import { expiresMsOf } from "../../../state/commands/dates.ts";
import { noOthers, type DomainNeeds, type Names } from "../../../state/keys/declared-needs.ts";
import { denoPrefix, type DenoWriteCommand } from "./deno-write.ts";

function nameKeys({ database, checks, mutations }: DenoWriteCommand, names: Names): void {
  const prefix = denoPrefix(database);
  for (const { key } of checks) names.key(prefix + key, "read");
  for (const mutation of mutations) {
    const key = prefix + mutation.key;
    if (mutation.op === "delete") names.key(key, "delete");
    else if (mutation.op !== "enqueue") {
      const { value, ttlMs } = mutation;
      const expiresMs = expiresMsOf(ttlMs === null ? {} : { ttlMs }, names.timeMs);
      names.key(key, { valueBytes: value.data.byteLength, expiresMs });
    }
  }
}

export const denoWriteNeeds: DomainNeeds = {
  operations: { deno: { names: nameKeys, others: noOthers } },
};
