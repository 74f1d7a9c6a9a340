/** `kv/client/deno-kv` beside `Deno.openKv(":memory:")`. */

import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { test } from "uvu";
import { currentRuntime, runtimeCommand } from "../../harness/run-file.ts";
import { withStore } from "../store.ts";
import { adapterLines } from "./deno-adapter.ts";
import { assertSameLines } from "./call-log.ts";

async function linesOnDeno(...words: string[]): Promise<string[]> {
  const [deno, ...flags] = runtimeCommand("deno");
  const program = fileURLToPath(new URL("deno-program.ts", import.meta.url));
  const command = [...flags, "--unstable-kv", program, ...words];
  const { stdout } = await promisify(execFile)(deno, command, { maxBuffer: 64 << 20 });
  return JSON.parse(stdout) as string[];
}

test("the same calls have the same results and errors as on Deno's own database", () =>
  withStore(async (_kv, _store, address) => {
    // Only a Deno with `--unstable-kv` has its own class of integers.
    const adapter = currentRuntime() === "deno" ? linesOnDeno(address) : adapterLines(address);
    assertSameLines(...(await Promise.all([adapter, linesOnDeno()])));
  }));

test.run();
