/** Responses that a real node sends in pieces reach every kind of client whole, and leave nothing held. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { startSingleNode } from "./single-node.ts";

scenario("clients over sockets and in the process read large responses", async (scope) => {
  const { node, port } = await startSingleNode(scope);
  const remote = connect(`127.0.0.1:${port}`);
  scope.onEnd(() => remote.close());
  const value = '\0"é😀'.repeat(100_000);
  for (const key of ["big/1", "big/2", "big/2"]) await remote.put(key, value);
  for (const kv of [remote, node.kv]) {
    const read = async (method: string, path: string, body?: object): Promise<unknown[]> => {
      const json = body && {
        body: JSON.stringify(body),
        headers: { "content-type": "application/json" },
      };
      const { bytes } = await kv.request({ method, path, ...json } as never);
      const values: unknown[] = [];
      JSON.parse(new TextDecoder().decode(bytes), (name, field: unknown) => {
        if (name === "value") values.push(field === value);
        return field;
      });
      return values;
    };
    const range = { op: "range", prefix: "big/" };
    assert.equal(await read("GET", "/v1/kv?prefix=big/"), [true, true]);
    assert.equal(await read("GET", "/v1/history?key=big/2"), [true, true]);
    assert.equal(await read("POST", "/v1/txn", { then: [range] }), [true, true]);
    const write = { op: "delete", key: "other" };
    assert.equal(await read("POST", "/v1/txn", { then: [write, range] }), [true, true]);
  }
  await fetch(`http://127.0.0.1:${port}/v1/kv?prefix=big/`, { method: "HEAD" });
  await until("the node holds no response", 5_000, async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    return metrics.includes("\nkv_response_bytes 0\n");
  });
});

test.run();
