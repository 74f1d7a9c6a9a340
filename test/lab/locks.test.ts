/** Requests that share a place in the queue of a lock, because a client has sent its request again to another node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client, RequestOptions } from "../../client/client.ts";
import { jsonOf } from "../../client/requests/reply.ts";
import { jsonHeaders } from "../../client/requests/request-parts.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";

const path = "/v1/locks/deploy";

const post = async (kv: Client, to: string, json: object, options: RequestOptions) => {
  const call = { path: to, headers: jsonHeaders, body: JSON.stringify(json) };
  return jsonOf(await kv.request({ method: "POST", ...call }, options));
};

const holderOf = async ({ kv }: Lab): Promise<unknown> =>
  jsonOf(await kv.request({ method: "GET", path }))["holder"];

/** Sends a request to a follower, and disconnects while the follower is paused for two seconds. */
async function leaveAtPausedNode(
  lab: Lab,
  json: object,
  { isRead, ...options }: RequestOptions & { readonly isRead: boolean },
): Promise<void> {
  const node = lab.nodes.find(({ id }) => id !== lab.leader.id) ?? lab.leader;
  if (!isRead) node.pause("2s");
  const signal = AbortSignal.timeout(200);
  const left = post(node.kv, path, json, { ...options, signal }).catch(() => {});
  await lab.sleep("100ms");
  node.pause("2s");
  await left;
}

for (const isRead of [true, false]) {
  const when = isRead ? "while the request waits" : "before it has read the request";

  test(`a node that is paused ${when} does not release the lock that a retry has got`, () =>
    simulate({ seeds: 1 }, async (lab) => {
      const { kv } = lab.leader;
      const first = await kv.lock("deploy");
      const [json, once] = [{ ttl: "1m", wait: "5s" }, { idempotencyKey: "same" }];
      await leaveAtPausedNode(lab, json, { ...once, isRead });
      await first.release();
      const { token, lease } = await post(kv, path, json, once);
      await lab.sleep("5s");
      assert.equal(await holderOf(lab), { token, lease });
    }));

  test(`a node that is paused ${when} does not release the lock that its lease has got`, () =>
    simulate({ seeds: 1 }, async (lab) => {
      const { kv } = lab.leader;
      const first = await kv.lock("deploy");
      const [json, keyless] = [
        { lease: (await kv.lease("1m")).id, wait: "5s" },
        { idempotencyKey: false as const },
      ];
      await leaveAtPausedNode(lab, json, { ...keyless, isRead });
      await first.release();
      const { token, lease } = await post(kv, path, json, keyless);
      await lab.sleep("5s");
      assert.equal(await holderOf(lab), { token, lease });
    }));
}

test("a lock is released at once if its only request has disconnected", () =>
  simulate({ seeds: 1 }, async (lab) => {
    await leaveAtPausedNode(lab, { ttl: "1m" }, { idempotencyKey: false, isRead: false });
    await lab.sleep("5s");
    assert.is(await holderOf(lab), null);
  }));

test.run();
