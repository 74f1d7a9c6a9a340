/** The checks of options in embedded nodes, services and methods. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object, serve } from "../../node/service/service.ts";
import { startNode } from "../../node/start-node.ts";
import { kvErrorOf } from "../client/errors.ts";
import { scenario } from "./scope.ts";

const quiet = { single: true, log: () => {} } as const;
const misspelled = { dealy: 1 } as never;
const note = object("note", {}, { list: (self) => self.rows.list(misspelled) });

scenario("the calls of a node, a service and a method reject an unknown option", async (scope) => {
  const node = await startNode(quiet);
  scope.onEnd(() => node.stop());
  const service = await serve([note], quiet);
  scope.onEnd(() => service.stop());
  for (const { kv } of [node, service])
    assert.is((await kvErrorOf(kv.get("k", misspelled))).field, "dealy");
  assert.throws(() => service.objects(note).list(misspelled), /no option `dealy`/);
  assert.throws(() => service.changes(note, misspelled), /no option `dealy`/);
  for (const stub of [service.get(note, "a"), service.kv.object(note, "b")])
    assert.match(await stub.list().then(() => "", String), "no option `dealy`");
});

scenario("`startNode` and `serve` reject `edition`", async () => {
  const options = { ...quiet, edition: 2027 };
  for (const start of [() => startNode(options), () => serve([note], options)])
    assert.match(await start().then(() => "", String), "`edition`");
});

test.run();
