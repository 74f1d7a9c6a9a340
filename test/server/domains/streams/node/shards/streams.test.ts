/** Streams beside keys: their list, their rights, and their way through a backup and a split. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../../../../client/client.ts";
import { scenario } from "../../../../../e2e/scope.ts";
import { until } from "../../../../../e2e/wait.ts";
import { restoredCluster } from "../../../../../node/shards/backup-scene.ts";
import { settleMs } from "../../../../../node/shards/keyspace-nodes.ts";
import { fillSampleStreams, onStream, streamsIn, textAfter } from "./sample-streams.ts";
import { splitScene } from "../../../../../node/shards/split-scene.ts";

scenario(
  "no list, count, watch, mirror or index has a row of a stream, and no deletion of keys",
  async (scope) => {
    const { kv, type } = await splitScene(scope);
    await type("index create chats/ n");
    const { revision } = await kv.put("first", "1");
    const mirror = await kv.mirror({ prefix: "" });
    await onStream(kv, "chats/1", { value: '{"n":1}', contentType: "application/json" });
    const key = "chats/1/_stream/head";
    await kv.put(key, '{"n":1}');
    for await (const change of kv.watch({ prefix: "", since: revision })) {
      assert.is(change.key, key);
      break;
    }
    await until("the mirror has the key", settleMs, () => mirror.get(key));
    assert.equal([...mirror.keys()].sort(), [key, "first"]);
    assert.is(await type("list --keys-only"), `${key}\nfirst\n(2 keys)`);
    assert.is(await type("count"), "2");
    assert.is(await type("index find chats/ n --keys-only"), `${key}\n(1 key)`);
    assert.match(await type("delrange --all"), /^deleted 2,/);
    assert.is(await textAfter(kv, "chats/1"), '[{"n":1}]');
  },
);

scenario(
  "streams are listed in pages over shards, as far as a token may read them",
  async (scope) => {
    const { kv, type, endpoints } = await splitScene(scope);
    await type("keyspace create shop --shards 3 --replicas 1");
    const shop = kv.keyspace("shop");
    const names = ["a", "a/1", "a/1/x", "a/2", "a/3", "a/4", "a/5", "a/6", "b/1"];
    for (const name of [...names, "a/0"]) await onStream(shop, name, { value: "x" });
    await onStream(shop, "a/0", { op: "deleteStream" });
    const listed: string[] = [];
    for (let cursor = ""; ;) {
      const { bytes } = await shop.request({ method: "GET", path: `/v1/streams?limit=2${cursor}` });
      const page = JSON.parse(new TextDecoder().decode(bytes));
      listed.push(...page.streams.map(({ name }: { name: string }) => name));
      if (page.cursor === undefined) break;
      cursor = `&cursor=${page.cursor}`;
    }
    assert.equal(listed, names);
    const [admin = ""] = /kv_[\w-]{56}/.exec(await type("token create root --admin")) ?? [];
    assert.ok(admin);
    const [token = ""] =
      /kv_[\w-]{56}/.exec(await type("token create narrow --keyspace shop --read a/")) ?? [];
    using narrow = connect(endpoints.join(), { token, keyspace: "shop" });
    assert.equal(
      (await streamsIn(narrow, "prefix=a/")).map(({ name }) => name),
      names.slice(1, -1),
    );
    assert.is((await streamsIn(narrow, "name=a/1")).length, 1);
    const statusOf = (query: string) =>
      narrow.request({ method: "GET", path: `/v1/streams${query}` }).then(
        ({ status }) => status,
        ({ status }) => status,
      );
    for (const query of ["", "?prefix=a", "?name=b/1", "/appends?name=b/1", "/appends?name=b/none"])
      assert.is(await statusOf(query), 403, query);
    for (const query of ["?prefix=a/%00", "?name=a/1&prefix=a/", "/appends?name=a/1&after=x"])
      assert.is(await statusOf(query), 400, query);
  },
);

scenario(
  "after a restore or a split, a kept offset continues, an undone one gets 410, and the sweep ends",
  async (scope) => {
    const { kv, backUp, split } = await splitScene(scope);
    const check = await fillSampleStreams(kv);
    const file = await backUp();
    const undone = await onStream(kv, "chats/1", { value: "undone" });
    const restored = await (await restoredCluster(scope, file, 1)).start();
    await check(restored.kv, undone);
    await until("the sweep has ended", settleMs, async () => {
      const page = await restored.server.store.list({ prefix: "\0stream", keysOnly: true });
      // Three heads and five appends.
      return page.ok && page.rows.length === 8;
    });
    assert.match(await split(file, { acceptLoss: true }), /^ok/);
    await check(kv.keyspace("new"), undone);
  },
);

scenario("a split that renames a queue keeps the outputs of its jobs", async (scope) => {
  const { kv, backUp, split } = await splitScene(scope);
  await kv.jobs("asks").add("", { id: "j", output: kv.stream("{ai}/reply") });
  assert.match(
    await split(await backUp(), { acceptLoss: true, renameQueue: ["asks={ai}"] }),
    /^ok/,
  );
  assert.ok(await kv.keyspace("new").jobs("{ai}").cancel("j"));
  assert.is(await textAfter(kv.keyspace("new"), "{ai}/reply"), 404);
});

test.run();
