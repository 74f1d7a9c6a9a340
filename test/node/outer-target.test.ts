/** The endpoints of a command that runs under `lock acquire` or `job take`. Nothing is sent. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { endpointsOf, outerVariables } from "../../node/config/endpoints.ts";

function under(outer: string, flag?: string, more: NodeJS.ProcessEnv = {}): string[] {
  const variables = { ...outerVariables({ endpoints: [outer], keyspace: "default" }), ...more };
  for (const [name, value] of Object.entries(variables)) if (value) process.env[name] = value;
  try {
    return endpointsOf(flag);
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
  }
}

test("a command under another cluster does not fall back to the built-in cluster", () => {
  const other = "https://kv.example.org:443";
  assert.throws(() => under(other), /add --endpoints https:\/\/kv.example.org:443/);
  assert.equal(under(other, "a:1"), ["http://a:1"]);
  assert.equal(under(other, undefined, { KV_ENDPOINTS: "a:1" }), ["http://a:1"]);
  for (const own of ["http://localhost:8002", "http://127.0.0.1:8001"])
    assert.is(under(own).length, 3);
});

test.run();
