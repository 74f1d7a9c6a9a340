/** The tests of the history get the same changes from a watch, however busy the node is. */

import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ClusterNode } from "./cluster.ts";
import { watchUntilCurrent } from "./history-scene.ts";
import { scenario, type Scope } from "./scope.ts";

const progress = (revision: number): string => `{"type":"progress","revision":${revision}}\n`;
const put = (key: string, revision: number, last = true): string =>
  `${JSON.stringify({ type: "put", key, revision, last })}\n`;

/** The keys that a watch after revision 1 finds at a node whose newest revision is 9. */
async function keysFrom(scope: Scope, respond: (since: string, to: ServerResponse) => void) {
  const server = createServer(({ url = "" }, response) => {
    const since = /since=(\d+)/.exec(url)?.[1];
    if (since === undefined) response.write(progress(9));
    else respond(since, response);
  });
  scope.onEnd(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const node = { httpPort: (server.address() as AddressInfo).port } as ClusterNode;
  const keys: string[] = [];
  assert.is(await watchUntilCurrent(node, "since=1", ({ key }) => keys.push(key)), 200);
  return keys;
}

scenario("a `progress` event in the middle of the search is not the end", async (scope) => {
  const rest = put("a", 2) + progress(3) + put("b", 4) + progress(9);
  const keys = await keysFrom(scope, (_, to) =>
    to.write(progress(1), () => setImmediate(() => to.write(rest))),
  );
  assert.equal(keys, ["a", "b"]);
});

scenario("a watch that a sick node ends or rejects continues without a repeat", async (scope) => {
  const asked: string[] = [];
  const keys = await keysFrom(scope, (since, to) => {
    const count = asked.push(since);
    if (count === 1) to.end(put("a", 2) + put("b", 3, false));
    else if (count === 2) to.writeHead(503).end();
    else to.write(put("b", 3, false) + put("c", 3) + progress(9));
  });
  assert.equal(keys, ["a", "b", "c"]);
  assert.equal(asked, ["1", "2", "2"]);
});

scenario("a broken connection is a failure", async (scope) => {
  const breakOff = (_: string, to: ServerResponse) => to.write(put("a", 2), () => to.destroy());
  assert.match(await keysFrom(scope, breakOff).then(() => "", String), "aborted");
});

test.run();
