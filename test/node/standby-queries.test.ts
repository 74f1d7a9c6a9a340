/** Queries on a standby. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../client/client.ts";
import type { QueryResponse } from "../../client/wire/query.ts";
import { startNode, type EmbeddedNodeOptions } from "../../node/start-node.ts";
import { freePorts } from "../e2e/ports.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { asJson } from "../server/asker.ts";

scenario("a standby runs a local query with the indexes of its source", async (scope) => {
  const [raft, http, ownRaft, ownHttp] = await freePorts(4);
  const start = async (address: string, more: Partial<EmbeddedNodeOptions> = {}) => {
    const dataDir = scope.temporaryDirectory();
    const node = await startNode({ id: 1, cluster: `1=${address}`, dataDir, log() {}, ...more });
    scope.onEnd(() => node.stop());
    await node.ready();
    return node;
  };
  const source = await start(`127.0.0.1:${raft}/127.0.0.1:${http}`);
  const tasks = source.kv.typed(json<{ n: number }>(), "t/");
  await Promise.all([1, 2, 3].map((n) => tasks.put(String(n), { n })));
  await tasks.index(["n"], { unique: true }).create();
  const follow = `http://127.0.0.1:${http}`;
  const standby = await start(`127.0.0.1:${ownRaft}/127.0.0.1:${ownHttp}`, { follow });
  const query = { where: { n: { gt: 1 } }, orderBy: [{ field: "n", sort: "desc" }] };
  const ask = (level: string) => {
    const url = `http://localhost/v1/query?prefix=t/&level=${level}`;
    return standby.fetch(new Request(url, { method: "POST", ...asJson(query) }));
  };
  const finds = (keys: string) => async (): Promise<true | null> => {
    const response = await ask("local");
    if (!response.ok) return null;
    const { index, rows } = (await response.json()) as QueryResponse<{ key: string }>;
    return (String(index) === "n" && rows.map(({ key }) => key).join() === keys) || null;
  };
  await until("the standby has the index", 10_000, finds("t/3,t/2"));
  await tasks.put("1", { n: 4 });
  await until("the standby has the change", 10_000, finds("t/1,t/3,t/2"));
  const listed = await standby.fetch(
    new Request("http://localhost/v1/kv?prefix=t/&level=linearizable"),
  );
  assert.is((await ask("linearizable")).status, listed.status);
});

test.run();
