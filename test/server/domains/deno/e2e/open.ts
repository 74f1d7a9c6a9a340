/** Opens a database with the client of this runtime: Deno's own, or `@deno/kv` on Node.js and Bun. */

import { deserialize, serialize } from "node:v8";
import type { Kv, KvU64 } from "@deno/kv";

interface WithDeno {
  readonly Deno?: {
    openKv(url: string): Promise<Kv>;
    readonly KvU64: new (value: bigint) => KvU64;
  };
}

export async function openDenoKv(url: string): Promise<Kv> {
  const { Deno } = globalThis as WithDeno;
  if (Deno !== undefined) return Deno.openKv(url);
  const { openKv } = await import("@deno/kv");
  if (!("Bun" in globalThis)) return openKv(url);
  // Bun's format is another one, so its values are for programs on Bun alone.
  return openKv(url, { encodeV8: serialize, decodeV8: deserialize });
}
