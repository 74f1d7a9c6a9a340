/** The commands of the tests of backup, restore, check and recover. */

import type { Cluster } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";

const commandMs = 20_000;

interface Ran {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export async function kvElsewhere(scope: Scope, ...words: string[]): Promise<Ran> {
  const child = new KvProcess(scope, {
    name: `kv ${words.join(" ")}`,
    command: [...commandLineOf("executable"), ...words],
    directory: scope.temporaryDirectory(),
  });
  const { code } = await child.endsWithin(commandMs);
  return { code, stdout: child.stdout, stderr: child.stderr };
}

const endpointsOf = (cluster: Cluster): string =>
  cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(",");

export const backUp = (
  scope: Scope,
  cluster: Cluster,
  file: string,
  ...more: string[]
): Promise<Ran> => kvElsewhere(scope, "backup", file, "--endpoints", endpointsOf(cluster), ...more);
