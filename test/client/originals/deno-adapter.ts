/** Makes the drawn calls of Deno KV on the adapter. */

import * as library from "@deno/kv";
import { openKv } from "../../../client/adapters/deno-kv.ts";
import { connect } from "../../../client/client.ts";
import type { DenoDatabase } from "../../../client/deno/database.ts";
import type { U64Class } from "../../../client/deno/stored-value.ts";
import { denoLines, denoSeeds } from "./deno-calls.ts";

/** The lines of all seeds. Integers are made with `U64`. */
export async function adapterLines(
  address: string,
  U64: U64Class = library.KvU64,
): Promise<string[]> {
  const lines: string[] = [];
  for (const seed of denoSeeds) {
    using kv = connect(address);
    const db = await openKv(library, kv, { database: `seed-${seed}` });
    lines.push(...(await denoLines(db as unknown as DenoDatabase, U64, seed)));
  }
  return lines;
}
