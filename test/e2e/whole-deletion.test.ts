/** `kv delrange` with a selection of all keys. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { serveRows } from "../server/raw-http.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess, whyNoTerminal, type Input } from "./process.ts";
import { scenario, type Scope } from "./scope.ts";

/** Runs the command on a store with one key. `answer` is typed if the command asks. */
async function deletion(scope: Scope, words: string[], input: Input = "none", answer?: string) {
  const { port, listener, store } = await serveRows();
  scope.onEnd(() => listener.close(0));
  await store.put("key", new Uint8Array());
  const child = new KvProcess(scope, {
    name: "kv delrange",
    command: [...commandLineOf("executable"), "delrange", ...words],
    environment: { KV_ENDPOINTS: `127.0.0.1:${port}` },
    input,
  });
  if (answer !== undefined) {
    await child.says(/Delete them all\? \[y\/N\]/);
    child.write(answer);
  }
  const { code } = await child.endsWithin(20_000);
  const found = await store.get("key");
  return { ended: [code, found.ok && found.row === null ? "deleted" : "kept"], child };
}

scenario(
  "an empty prefix still deletes all keys, with a warning that names --all",
  async (scope) => {
    const { ended, child } = await deletion(scope, [""]);
    assert.equal(ended, [0, "deleted"]);
    assert.match(child.stdout, /^deleted 1, revision 3\n$/);
    assert.match(child.stderr, /^kv: warning: an empty prefix selects all keys.* --all\n$/);
  },
);

scenario("--all deletes all keys without a warning, and takes no prefix", async (scope) => {
  const { ended, child } = await deletion(scope, ["--all"]);
  assert.equal([ended, child.stderr], [[0, "deleted"], ""]);
  assert.equal((await deletion(scope, ["k", "--all"])).ended, [2, "kept"]);
});

scenario("kv shell warns of an empty prefix on standard error", async (scope) => {
  const { port, listener } = await serveRows();
  scope.onEnd(() => listener.close(0));
  const child = new KvProcess(scope, {
    name: "kv shell",
    command: [...commandLineOf("executable"), "shell"],
    environment: { KV_ENDPOINTS: `127.0.0.1:${port}` },
    input: "pipe",
  });
  child.write('delrange ""\ndelrange --all\n');
  child.endInput();
  assert.is((await child.endsWithin(20_000)).code, 0);
  assert.match(child.stdout, /^(?:deleted 0.*\n){2}$/);
  assert.match(child.stderr, /^.*an empty prefix selects all keys.* --all\n$/);
});

scenario("at a terminal, an empty prefix deletes only after a yes", async (scope) => {
  const noTerminal = whyNoTerminal();
  if (noTerminal !== null) return skipped(noTerminal);
  assert.equal((await deletion(scope, [""], "terminal", "\r")).ended, [1, "kept"]);
  assert.equal((await deletion(scope, [""], "terminal", "\x04")).ended, [1, "kept"]);
  assert.equal((await deletion(scope, [""], "terminal", "y\r")).ended, [0, "deleted"]);
  assert.equal((await deletion(scope, ["--all"], "terminal")).ended, [0, "deleted"]);
});

test.run();
