/**
 * Prints the lines of all seeds as JSON. It runs on Deno with `--unstable-kv`: on Deno's own database in memory, or on
 * the adapter if the argument is the address of a server.
 */

import type { DenoDatabase } from "../../../client/deno/database.ts";
import type { U64Class } from "../../../client/deno/stored-value.ts";
import { adapterLines } from "./deno-adapter.ts";
import { denoLines, denoSeeds } from "./deno-calls.ts";

const { Deno } = globalThis as unknown as {
  readonly Deno: { openKv(path: string): Promise<DenoDatabase>; readonly KvU64: U64Class };
};
const [address] = process.argv.slice(2);
const lines: string[] = [];
if (address !== undefined) lines.push(...(await adapterLines(address, Deno.KvU64)));
else {
  for (const seed of denoSeeds)
    lines.push(...(await denoLines(await Deno.openKv(":memory:"), Deno.KvU64, seed)));
}
console.log(JSON.stringify(lines));
