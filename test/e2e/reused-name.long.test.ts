/** The rights of a token follow a keyspace through a restore, and do not pass to a new keyspace of its name. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { commandMs, scripts } from "./shell-scripts.ts";
import { until } from "./wait.ts";

scenario("a token of a deleted keyspace reads its restore, and no new keyspace", async (scope) => {
  const node = (await Cluster.prepare(scope, { size: 1 })).node(1);
  node.start();
  await until("the node is ready", commandMs, () => node.isReady());
  const run = scripts(scope, `127.0.0.1:${node.httpPort}`);
  const as = (token: string, words: string) => run(`$kv ${words} --token-file ${token}`);
  const admin = async (words: string): Promise<string> => {
    const { code, err } = await as("ops", words);
    assert.is(code, 0, err);
    return err;
  };
  const read = (token: string) => as(token, "get k --keyspace shop");
  const remove = () => admin("keyspace delete shop --confirm shop");
  const create = () => admin("keyspace create shop --replicas 1");
  await run("$kv token create ops --admin --out ops");
  await create();
  await admin("token create old --keyspace shop --keyspace default --write k --out old");
  await admin("put k first --keyspace shop");
  await admin("backup first");
  assert.match(await remove(), /these tokens .*"old"/);
  await admin("keyspace restore shop --file first");
  assert.is((await read("old")).out, "first");

  await remove();
  await create();
  await admin("put k second --keyspace shop");
  assert.match((await read("old")).err, "was made for a deleted keyspace");
  assert.is((await as("old", "put k v --keyspace shop")).code, 1);
  assert.is((await as("old", "put k v")).code, 0);
  await admin("token create new --keyspace shop --read k --out new");
  assert.is((await read("new")).out, "second");

  await admin("backup second");
  assert.not.match(await remove(), '"old"');
  await admin("keyspace restore shop --file second");
  assert.equal([(await read("old")).code, (await read("new")).out], [1, "second"]);

  await admin("keyspace restore pay --file second --from-keyspace shop");
  await admin("put k salary --keyspace pay");
  await admin("backup third");
  await remove();
  const foreign = "keyspace restore shop --file third --from-keyspace pay";
  assert.match((await as("ops", foreign)).err, /may get the data of pay: .*"new".*not_applied/s);
  assert.not.match((await as("ops", "keyspace list")).out, "shop");
  await admin(`${foreign} --force`);
  assert.is((await read("new")).out, "salary");
});

test.run();
