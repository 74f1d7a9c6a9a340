/** A command that would do something else than it seems to say is rejected before it changes anything. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { startSingleNode } from "../node/single-node.ts";
import { scenario, type Scope } from "./scope.ts";
import { scripts } from "./shell-scripts.ts";

async function shellOfNode(scope: Scope) {
  const { node, port } = await startSingleNode(scope);
  const run = scripts(scope, `127.0.0.1:${port}`);
  const rejected = async (script: string, says: string): Promise<void> => {
    const { code, err } = await run(script);
    assert.is(code, 2, `${script}: ${err}`);
    assert.match(err, says);
  };
  const passes = async (script: string): Promise<string> => {
    const { code, out, err } = await run(script);
    assert.is(code, 0, `${script}: ${err}`);
    return out;
  };
  return { kv: node.kv, run, rejected, passes };
}

scenario("a token gets no keys of default while another keyspace is selected", async (scope) => {
  const { rejected, passes } = await shellOfNode(scope);
  await passes("$kv keyspace create shop --replicas 1");
  await rejected("KV_KEYSPACE=shop $kv token create web --write-all", "add --keyspace shop");
  await rejected("printf 'use shop\\ntoken create web --read a/' | $kv shell", "--keyspace shop");
  const made = await passes(`set -e; export KV_KEYSPACE=shop
    KV_TOKEN=$($kv token create ops --admin); export KV_TOKEN
    $kv token create web --write cart/ --keyspace shop >web
    KV_TOKEN=$(cat web) $kv put cart/a 1`);
  assert.match(made, "created");
});

scenario("only a restore of a keyspace takes a backup", async (scope) => {
  const { rejected, passes } = await shellOfNode(scope);
  await passes("$kv put a 1 && $kv backup b.sqlite");
  const source = "--file b.sqlite --from-keyspace default";
  await rejected(`$kv keyspace create shop ${source}`, "--file is only for kv keyspace restore");
  await passes(`$kv keyspace restore shop ${source} --shards 1 && $kv get a --keyspace shop`);
});

scenario("an index is not asked for an id that it cannot tell from others", async (scope) => {
  const { kv, run, rejected, passes } = await shellOfNode(scope);
  await kv.put("o/ada", '{"user":9007199254740992}');
  await kv.put("o/bob", '{"user":"9007199254740993"}');
  await kv.put("o/eve", '{"user":9007199254740991}');
  await passes("$kv index create o/ user");
  await rejected("$kv index find o/ user 9007199254740993", "as text");
  const path = "/v1/indexes/rows?prefix=o/&fields=user&equals=[9007199254740993]";
  assert.match(await kv.request({ method: "GET", path }).then(() => "found", String), "as text");
  assert.match(await passes(`$kv index find o/ user '"9007199254740993"'`), "o/bob");
  assert.match(await passes("$kv index find o/ user 9007199254740991"), "o/eve");
  assert.match((await run("$kv index find o/ user --end 9223372036854775807")).out, "o/ada");
});

scenario("kv call sends no broken JSON as text, and kv bench needs a prefix", async (scope) => {
  const { run, rejected } = await shellOfNode(scope);
  for (const word of ['{"a":1}', '["a","b"]', `'{"a":1'`])
    await rejected(`$kv call cart/a add ${word}`, "is not valid JSON");
  const texts = await run(`$kv call cart/a add '[urgent] mail' '{mail}' '"{a:1}"' '{"a":1}'`);
  assert.is(texts.code, 1, `the node has no such object: ${texts.err}`);
  assert.not.match(texts.err, "JSON");
  await rejected('$kv bench --duration 1 --prefix ""', "--prefix is empty");
});

scenario("a lock is held until the processes of a stopped command have ended", async (scope) => {
  const { kv, passes } = await shellOfNode(scope);
  // The shell ends at SIGTERM, and leaves its child. The child reports who holds the lock when it ends.
  const out = await passes(`mkfifo started
    echo 'trap "$kv lock show l; echo held \\$?; exit" TERM; echo >started; for i in $(seq 100); do sleep 0.1; done' >child
    $kv lock acquire l -- sh -c 'sh child; true' & read line <started
    kill $!; wait $!; echo ended $?`);
  assert.match(out, /held 0\nended 143\n$/);
  await (await kv.lock("l", { wait: 0 })).release();
});

test.run();
