/** The shared secret of the nodes is replaced while they serve. */

import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { masterTokenOf } from "../../server/api/access/token-text.ts";
import { promised } from "../faults/form.ts";
import { Cluster } from "./cluster.ts";
import { type Scope, scenario } from "./scope.ts";
import { inTime, pauseFor, until } from "./wait.ts";

/** The nodes look at the file every ten seconds. */
const secretMs = 25_000;

function secretFile(scope: Scope, ...secrets: readonly string[]): string {
  const path = join(scope.temporaryDirectory(), "secret");
  writeFileSync(path, `${secrets.join("\n")}\n`, { mode: 0o600 });
  return path;
}

scenario("the secret is replaced while the cluster serves", async (scope) => {
  const [before, after] = ["an old shared secret", "q3Zx_7Lw-0bN5tYcR8uJkA2mVfH9sDgE4iPoW6nT1Xy"];
  const path = secretFile(scope, before);
  const forms = ["executable", "deno", "node"] as const;
  const cluster = await Cluster.start(scope, { forms, flags: ["--secret-file", path] });
  const made = await until("a token", 10_000, async () => {
    const body = JSON.stringify({ name: "ops", rights: { admin: true } });
    const json = { headers: { "content-type": "application/json" }, body };
    const answer = await cluster.node(1).ask("POST", "/v1/tokens", json);
    return answer.status === 201 && answer;
  });
  cluster.token = String(made.json()["token"]);
  // The secret stands for a token too, and what began with it must not outlive it.
  const watch = await fetch(`http://127.0.0.1:${cluster.node(1).httpPort}/v1/watch?prefix=none`, {
    headers: { authorization: `Bearer ${masterTokenOf(Buffer.from(before))}` },
  });
  assert.is(watch.status, 200);
  const watched = watch.text().catch(() => "it has broken off");
  const failures: string[] = [];
  let answered = 0;
  const end = new AbortController();
  const load = Promise.all(
    cluster.nodes.map(async (node) => {
      while (!end.signal.aborted) {
        const { status, text } = await node.put(`load/${node.id}`, "x");
        if (status > 201) failures.push(text);
        else answered++;
        await pauseFor(20);
      }
    }),
  );
  const replaceBy = async (secrets: readonly string[], said: RegExp): Promise<void> => {
    renameSync(secretFile(scope, ...secrets), path);
    await until(`all nodes say ${said}`, secretMs, () =>
      cluster.nodes.every((node) => said.test(node.process.stderr)),
    );
  };
  await replaceBy([before, after], /two shared secrets are accepted now/);
  await replaceBy([after], /the shared secret has changed/);
  assert.is(await inTime("the end of the watch", promised(5_000), watched), "it has broken off");
  const goal = answered + 50;
  await until("the load goes on", secretMs, () => answered >= goal);
  end.abort();
  await load;
  await cluster.whole();
  // A node with the new secret only is a member as the others are.
  await cluster.node(1).stop();
  cluster.node(1).start();
  await cluster.whole();
  assert.ok(failures.length <= answered / 100, `${failures.length} of ${answered}: ${failures[0]}`);
});

test.run();
