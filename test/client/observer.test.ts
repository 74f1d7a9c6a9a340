/** A program is told of every request. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { RequestEvent } from "../../client/client.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { fakeClient, problem, written } from "./fake-server.ts";

simulateTimeInEachTest();

test("each request is told with its node, its route and its end", async () => {
  const events: RequestEvent[] = [];
  const { kv } = fakeClient(
    (_, nth) => (nth === 1 ? "refused" : nth === 2 ? problem(503, "no_leader") : written(7)),
    { onRequest: (event) => events.push(event), discover: false },
  );
  await kv.put("a/b", "v");
  const shown = events.map(({ method, route, status }) => `${method} ${route} ${status}`);
  const put = "PUT /v1/kv/*";
  assert.equal(shown, [`${put} null`, `${put} 503`, `${put} 200`]);
  assert.match(String(events[0]?.error), /fetch failed/);
  assert.is(new URL(events[2]?.url ?? "").pathname, "/v1/kv/a%2Fb");
  assert.ok(events.every(({ durationMs }) => durationMs >= 0));
});

test("a route has no key, name or id, so that it can be a label", async () => {
  const routes: string[] = [];
  const { kv } = fakeClient(() => written(7), {
    onRequest: ({ route }) => routes.push(route),
    discover: false,
  });
  const paths = {
    "/v1/kv/a%2Fb?op=incr": "/v1/kv/*",
    "/v1/kv/a/b/:": "/v1/kv/*",
    "/v1/kv?prefix=a": "/v1/kv",
    "/v1/leases/7/keepalive": "/v1/leases/*/keepalive",
    "/v1/locks/a%2Fb?token=7": "/v1/locks/*",
    "/v1/elections/a": "/v1/elections/*",
    "/v1/members/3": "/v1/members/*",
    "/v1/members/3/promote": "/v1/members/*/promote",
    "/v1/jobs/mail": "/v1/jobs/*",
    "/v1/jobs/mail/take": "/v1/jobs/*/take",
    "/v1/jobs/mail/next": "/v1/jobs/*/next",
    "/v1/jobs/mail/due": "/v1/jobs/*/due",
    "/v1/jobs/mail/01766567890123-000000007f3a": "/v1/jobs/*/*",
    "/v1/jobs/mail/01766567890123-000000007f3a/renew": "/v1/jobs/*/*/renew",
    "/v1/objects/cart/7/add": "/v1/objects/*",
    "/v1/tokens/7": "/v1/tokens/*",
    "/v1/tokens/self": "/v1/tokens/self",
    "/v1/trace/12": "/v1/trace/*",
    "/v1/unstorage/shop/user/ada": "/v1/unstorage/*",
    "/v1/followers/a/1": "/v1/followers/*",
    "/v1/batch/read": "/v1/batch/read",
  };
  for (const path of Object.keys(paths)) await kv.request({ method: "GET", path });
  assert.equal(routes, Object.values(paths));
});

test("a hook that throws costs a warning, and not the call", async () => {
  const warnings: string[] = [];
  const { kv } = fakeClient(() => written(7), {
    onRequest: () => {
      throw new Error("no disk");
    },
    warn: (message) => warnings.push(message),
    discover: false,
  });
  assert.is((await kv.put("a", "v")).revision, 7);
  assert.equal(warnings, ["`onRequest` has thrown an error: Error: no disk"]);
});

test.run();
