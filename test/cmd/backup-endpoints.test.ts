/** `kv backup` with several endpoints. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { downloadBackup } from "../../cmd/directory/backup.ts";

test("a backup that fails on all nodes gives the reason of each node", async () => {
  const servers = ["first", "second"].map((name) =>
    createServer((request, response) => {
      const status = request.url === "/livez" ? 200 : 507;
      response.writeHead(status, {
        "content-type": "application/problem+json",
        connection: "close",
      });
      response.end(JSON.stringify({ code: "no_space", detail: `the ${name} reason` }));
    }).listen(0, "127.0.0.1"),
  );
  await Promise.all(servers.map((server) => once(server, "listening")));
  const endpoints = servers.map(
    (each) => `http://127.0.0.1:${(each.address() as AddressInfo).port}`,
  );
  const error = await downloadBackup({ endpoints, keyspaces: [] }, "unused").catch(String);
  for (const server of servers) server.close();
  assert.match(String(error), /the first reason; .*the second reason/);
});

test.run();
