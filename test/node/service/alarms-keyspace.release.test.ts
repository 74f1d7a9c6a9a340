/** The runner of a real node whose keyspace is created, deleted and created again, and which stops during deliveries. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { serve } from "../../../node/service/service.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { bell } from "./bell.ts";

scenario("messages arrive once in each life of a keyspace, and after a stop", async (scope) => {
  const [raft = 0, http = 0] = await freePorts(2);
  const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const options = { id: 1, cluster, dataDir: scope.temporaryDirectory(), keyspace: "bells", log };
  let service = await serve([bell], options);
  scope.onEnd(() => service.stop());

  const isOk = async (method: string, path: string, json?: object): Promise<boolean> => {
    const sent = json && {
      body: JSON.stringify(json),
      headers: { "Content-Type": "application/json" },
    };
    return (
      await service.fetch(new Request(`http://127.0.0.1/v1/keyspaces${path}`, { method, ...sent }))
    ).ok;
  };
  const ids = ["b", "c", "d"];
  const tell = () => Promise.all(ids.map((id) => service.get(bell, "a").tell(id, 40)));
  async function arrived(count: number): Promise<void> {
    // A message is at its receiver before it leaves its sender.
    for (const prefix of ["bell///due.send.", "bell///due.call."]) {
      await until(
        "no call is pending",
        30_000,
        async () => (await service.kv.keyspace("bells").count({ prefix })) === 0,
      );
    }
    const rings = await Promise.all(ids.map((id) => service.get(bell, id).rings()));
    assert.equal(rings, [count, count, count]);
  }

  // A worker in the service starts before its keyspace exists.
  const queue = () => service.kv.keyspace("bells").jobs("{q}");
  const stop = new AbortController();
  const working = queue().work(() => stop.abort(), { signal: stop.signal });

  for (const shards of [2, 3]) {
    if (shards === 3) assert.ok(await isOk("DELETE", "/bells?confirm=bells"));
    await until("it is created", 30_000, () =>
      isOk("POST", "", { name: "bells", shards, replicas: 1 }),
    );
    if (shards === 2) await Promise.all([queue().add("one"), working]);
    await tell();
    await arrived(40);
  }
  await tell();
  await service.stop();
  service = await serve([bell], options);
  await arrived(80);
  assert.equal(
    lines.filter((line) => line.includes("pending calls")),
    [],
  );
});

test.run();
