/** The prompt of a node prints the same for all keyspaces, and needs neither a token nor a majority. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { promptStores } from "../../../cmd/serve/prompt-store.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import { LineExecutor } from "../../../repl/line-executor.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { loneNode } from "./backup-scene.ts";
import { recordKeyspace, settleMs, untilShardsSettle } from "./keyspace-nodes.ts";
import { freeMember, typeAt } from "./managed-nodes.ts";

const lines = [
  "put a one",
  "put a two --if-none-match *",
  "get a",
  "get none",
  'txn {"then": [{"op": "incr", "key": "a"}]}',
  "incr untyped",
  "get untyped",
  "put brief 1 --ttl 90m",
  "put leased 1 --lease LEASE",
  "get leased",
  "put dated 1 --expires-at 2100-01-31T12:00Z",
  "put dated 2 --ttl keep",
  "get dated",
  "touch dated none",
  "get dated",
  "touch dated --expires-at 2100-01-31T12:00Z",
  "list",
  "list --keys-only",
  "count",
  "getdel untyped",
  "getdel brief",
  "job take mail",
  "del a",
  "delrange --all",
];

/** Revisions and times differ, and with them the widths of columns. */
const comparable = (text: string): string =>
  text
    .replaceAll(/(?: +\d+ (?:days|h|min|s)\b)+/g, " TIME")
    .replaceAll(/\d{2,}|(?<=evision":|lease":|revision | {2})\d/g, "N")
    .replaceAll(/([ -])\1+/g, "$1");

/** Lines of a terminal have a signal, and lines of a pipe have no signal. */
async function transcriptIn(server: NodeServer, name: string, input: "pipe" | "terminal") {
  const { store, keyspaces } = promptStores(server);
  const executor = new LineExecutor(store, undefined, keyspaces);
  const type = async (line: string) => {
    const own = input === "terminal" && { signal: new AbortController().signal };
    return (await executor.execute(line, { columns: null, ...own })).text ?? "";
  };
  assert.is(await type(`use ${name}`), `keyspace ${name}`);
  const [lease = ""] = /\d+/.exec(await type("lease grant 1h")) ?? [];
  let transcript = "";
  for (const line of ["text", "json", "table"].flatMap((mode) => [`.mode ${mode}`, ...lines]))
    transcript += `> ${line}\n${comparable(await type(line.replace("LEASE", lease)))}\n`;
  return transcript;
}

scenario(
  "default, a local keyspace and a relayed keyspace have equal transcripts",
  async (scope) => {
    // Each group has one voter, so no election can disturb a line.
    const [first, second] = [await freeMember(1), await freeMember(2)];
    const dataDir = scope.temporaryDirectory();
    const { server } = await loneNode(scope, { id: 1, cluster: first, dataDir });
    await recordKeyspace(server, { name: "mail", on: [1] });
    await untilShardsSettle(server);
    assert.not.match(await typeAt(server, `member add ${second}`), /^error/);
    const learner = await loneNode(scope, { id: 2, cluster: `${first},${second}`, dataDir });
    await until(
      "the learner relays",
      settleMs,
      async () => (await promptStores(learner.server).keyspaces.open("mail")).ok,
    );
    assert.match(await typeAt(server, "token create root --admin"), "kv_");

    const expected = await transcriptIn(server, "default", "pipe");
    assert.match(expected, '{"key":"untyped","value":"1","revision":N,"createRevision":N}\n');
    assert.match(expected, /"key":"dated","value":"2".*"expiresAtMs":N/);
    assert.match(expected, '"lease":N}\n');
    assert.match(expected, "> list --keys-only\nkey revision expires in\n");
    assert.match(expected, "> getdel brief\nkey value revision expires in\n");
    assert.fixture(await transcriptIn(server, "default", "terminal"), expected);
    assert.match(expected, '"field":"then[0].key"');
    assert.fixture(await transcriptIn(server, "mail", "pipe"), expected);
    assert.fixture(await transcriptIn(learner.server, "mail", "terminal"), expected);
  },
);

scenario("a listing that is merged from shards has the date of each key", async (scope) => {
  const options = { id: 1, cluster: await freeMember(1), dataDir: scope.temporaryDirectory() };
  const { server } = await loneNode(scope, options);
  await recordKeyspace(server, { name: "logins", on: [[1], [1]] });
  await untilShardsSettle(server);
  const { store, keyspaces } = promptStores(server);
  const executor = new LineExecutor(store, undefined, keyspaces);
  const type = async (line: string) => (await executor.execute(line, { columns: 80 })).text ?? "";
  await type("use logins");
  for (const key of "abcdef") {
    assert.match(await type(`put ${key} 1 --expires-at 4105080000000`), "created");
    assert.match(await type(`put ${key} 2 --ttl keep`), "replaced");
  }
  assert.match(await type("get a"), " days, at 2100-01-31T12:00:00.000Z)");
  await type(".mode json");
  assert.is((await type("list")).match(/"expiresAtMs":4105080000000/g)?.length, 6);
});

scenario(
  "before the cluster has formed, the prompt shows the status and the error of the node",
  async (scope) => {
    const options = { id: 1, cluster: await freeCluster(), dataDir: scope.temporaryDirectory() };
    const { server } = await loneNode(scope, options, false);
    assert.not.match(await typeAt(server, "status"), /^error/);
    const [text, failure] = await Promise.all([
      typeAt(server, "put a 1"),
      server.store.put("a", new Uint8Array()),
    ]);
    assert.is(text, `error: ${failure.ok || failure.detail}; nothing was written`);
  },
);

scenario(
  "in a keyspace, the node may repeat a write of the prompt, as after the loss of a leader",
  async (scope) => {
    const options = { id: 1, cluster: await freeMember(1), dataDir: scope.temporaryDirectory() };
    const { server } = await loneNode(scope, options);
    await recordKeyspace(server, { name: "mail", on: [1] });
    await untilShardsSettle(server);
    const { app } = server.http.own;
    const fetch: typeof app.fetch = async (...args) => {
      await app.fetch(...args);
      return app.fetch(...args);
    };
    const repeating = { http: { own: { app: { fetch }, direct: () => null } } };
    const { store, keyspaces } = promptStores(repeating as unknown as NodeServer);
    const executor = new LineExecutor(store, undefined, keyspaces);
    await executor.execute("use mail", { columns: null });
    assert.is((await executor.execute("incr a", { columns: null })).text, "1");
  },
);

test.run();
