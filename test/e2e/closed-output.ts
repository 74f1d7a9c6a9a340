/** Commands whose standard output is full, or has no reader. */

import { existsSync } from "node:fs";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import type { ClusterNode } from "./cluster.ts";
import { commandLineOf, type ProgramForm } from "./executable.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";

/** An answer that cannot be written is a failure. A reader that has left is none. */
export async function assertClosedOutput(
  scope: Scope,
  node: ClusterNode,
  forms: readonly ProgramForm[],
): Promise<void> {
  if (!existsSync("/dev/full")) return skipped("no /dev/full");
  await node.mustPut("large", "x".repeat(1 << 20));
  const endpoints = ["--endpoints", `127.0.0.1:${node.httpPort}`];
  const runIn = async (form: ProgramForm, shell: string, words: string[]): Promise<KvProcess> => {
    const command = ["bash", "-c", shell, "-", ...commandLineOf(form), ...words, ...endpoints];
    const child = new KvProcess(scope, { name: `${form}: kv ${words.join(" ")}`, command });
    await child.endsWithin(10_000);
    return child;
  };
  for (const form of forms) {
    for (const words of [
      ["get", "large"],
      ["put", "k", "v"],
      ["list", "lar"],
    ]) {
      const full = await runIn(form, '"$@" > /dev/full', words);
      assert.is(full.ending?.code, 3, full.name);
      assert.is(full.errorLines.length, 1, full.stderr);
      assert.match(full.stderr, /cannot be written.*ENOSPC/);
      if (words[0] === "put") assert.match(full.stderr, /revision/);
    }
    const left = await runIn(form, '"$@" | head -c 1; exit ${PIPESTATUS[0]}', ["get", "large"]);
    assert.equal([left.ending?.code, left.stdout, left.stderr], [0, "x", ""], left.name);
  }
}
