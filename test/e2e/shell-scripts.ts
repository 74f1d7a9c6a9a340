/** Runs scripts of a shell in which `$kv` is the program. */

import { serveRows } from "../server/raw-http.ts";
import { TestStore } from "../server/test-store.ts";
import { executable } from "./executable.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";

export const commandMs = 20_000;

interface Said {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** The scripts share a directory, and ask `endpoints`. */
export function scripts(scope: Scope, endpoints: string): (script: string) => Promise<Said> {
  const directory = scope.temporaryDirectory();
  const environment = { kv: executable, KV_ENDPOINTS: endpoints };
  return async (script) => {
    const command = ["sh", "-c", script];
    const child = new KvProcess(scope, { name: script, command, directory, environment });
    const { code } = await child.endsWithin(commandMs);
    return { code, out: child.stdout, err: child.stderr };
  };
}

/** The scripts ask a store in this process. */
export async function shell(scope: Scope, store = new TestStore()) {
  const { port, listener } = await serveRows({}, store);
  scope.onEnd(() => listener.close(0));
  return { store, port, run: scripts(scope, `127.0.0.1:${port}`) };
}
