/** `kv stream`, in a shell and at the prompt. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../../../client/client.ts";
import { onStream } from "../node/shards/sample-streams.ts";
import { Cluster, formationMs } from "../../../../e2e/cluster.ts";
import { kvProcessAt, outcomeAt } from "../../../../e2e/keyspaces.ts";
import { scenario } from "../../../../e2e/scope.ts";
import { assertCaughtUp, startStandby, urlOfNode } from "../../../../e2e/standby-scene.ts";
import { until } from "../../../../e2e/wait.ts";

const withoutOffsets = (text: string): string => text.replaceAll(/[0-9a-f]{14}_[0-9a-f]{14}/g, "#");

scenario("the commands append, read, show, list, close and delete", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const run = async (line: string, input = "") =>
    withoutOffsets(await outcomeAt(scope, cluster, line, { input }));
  const evil = "a\x1b[2J\rb\nc";
  assert.is(await run("stream append log", evil), "0 created, offset #\n");
  assert.is(await run("stream read log"), `0 ${evil}(offset #)\n`);
  const first = await outcomeAt(
    scope,
    cluster,
    "stream append c/1 1.50 --content-type application/json --keep 30d",
  );
  const lines = {
    'stream append c/1 \'[{"n": 12345678901234567890}, "\\u009b"]\'': "appended, offset #",
    [`stream read c/1 --after ${first.trim().split(" ").at(-1)}`]:
      '{"n":12345678901234567890}\n"\\u009b"\n(offset #)',
    "stream read log": "a\\x1b[2J\\rb\nc\n(offset #)",
    "stream close c/1": "closed, offset #",
    "stream close none": "not found",
    "stream show c/1": "type     application/json\noffset   #\nstate    closed\nkeep     30 days",
    "stream list": "c/1  application/json  #  closed\nlog  text/plain; charset=utf-8  #  open",
    "stream list --limit 1": "c/1  application/json  #  closed",
    "stream delete log": "deleted",
    "stream show log": "not found",
    "stream list l": "no streams",
  };
  assert.is(
    await run("shell", Object.keys(lines).join("\n")),
    `0 ${Object.values(lines).join("\n")}\n`,
  );
  assert.is(
    await run("stream follow c/1 -o json"),
    '0 {"messages":[1.50,{"n":12345678901234567890},"\\u009b"],"offset":"#","closed":true}\n',
  );
  assert.match(
    await run("stream append c/1 2"),
    /^1 kv: the stream "c\/1" is closed; .*not_applied/,
  );
  assert.match(await run("stream append c/1 {"), /^2 kv: the value is not valid JSON/);
  assert.match(await run("stream follow log"), /^1 kv: /);
});

scenario(
  "follow survives the death of its node, and joins no two attempts in a pipe",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const leader = await cluster.leader();
    const KV_ENDPOINTS = [leader, ...(await cluster.followers())]
      .map(({ httpPort }) => `127.0.0.1:${httpPort}`)
      .join();
    using kv = connect(KV_ENDPOINTS, { timeout: formationMs });
    const restart = { op: "restartStream", owner: "step", contentType: "text/plain" };
    await onStream(kv, "reply", restart, { value: "a" });
    const child = kvProcessAt(scope, cluster, "stream follow reply", { KV_ENDPOINTS });
    const shows = (text: string) =>
      until(`follow prints ${text}`, formationMs, () => child.stdout === text);
    await shows("a");
    await leader.kill();
    await onStream(kv, "reply", { value: "b" });
    await shows("ab");
    await onStream(kv, "reply", restart, { value: "c" });
    assert.is((await child.endsWithin(formationMs)).code, 1);
    assert.is(child.stdout, "ab");
    assert.match(child.stderr, /^kv: the stream has restarted.*-o json/);
  },
);

scenario("on a standby, follow learns of a restart and of a deletion", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  using kv = connect(urlOfNode(cluster.node(1)));
  const restart = { op: "restartStream", owner: "step", contentType: "text/plain" };
  await onStream(kv, "reply", restart, { value: "a" });
  const standby = await startStandby(scope, cluster.node(1));
  await assertCaughtUp(standby, cluster);
  const KV_ENDPOINTS = urlOfNode(standby);
  const line = "stream follow reply --level local -o json";
  const child = kvProcessAt(scope, cluster, line, { KV_ENDPOINTS });
  await until("follow prints a", formationMs, () => child.stdout.includes('"a"'));
  await onStream(kv, "reply", restart, { value: "b" });
  await until("follow prints b", formationMs, () =>
    /"a".*\n\{"restart":true\}\n.*"b"/s.test(child.stdout),
  );
  await onStream(kv, "reply", { op: "deleteStream" });
  assert.is((await child.endsWithin(formationMs)).code, 1);
  assert.match(child.stdout + child.stderr, "does not exist, was deleted");
});

test.run();
