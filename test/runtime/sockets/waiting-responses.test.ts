/** Responses that wait for their clients count against the budget of the node, over both versions of HTTP. */

import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { listen } from "../../../server/api/http/server.ts";
import { defaultLimits } from "../../../server/limits.ts";
import { ResponseBudget } from "../../../server/budget/response-budget.ts";
import { TestStore } from "../../server/test-store.ts";
import { listenOptions } from "../../server/raw-http.ts";
import { TestTime } from "../../test-time.ts";
import { untilHolds } from "../../server/until-holds.ts";

/** More than the buffers of a socket take. */
const body = new Uint8Array(32 << 20);

const clients = {
  "HTTP/1.1"(port: number) {
    const socket = connect(port, "127.0.0.1").on("error", () => {});
    socket.pause().write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    return { read: () => socket.resume(), close: () => socket.destroy() };
  },
  "HTTP/2"(port: number) {
    const session = connectHttp2(`http://127.0.0.1:${port}`).on("error", () => {});
    const stream = session.request({ ":path": "/" }).on("error", () => {});
    return { read: () => stream.resume(), close: () => session.destroy() };
  },
};

const responsesByKind = {
  whole: { direct: () => ({ status: 200, headers: {}, body }) },
  streamed: {
    direct: () => null,
    fetch: () =>
      new Response(new ReadableStream({ start: (to) => (to.enqueue(body), to.close()) })),
  },
};

for (const [protocol, open] of Object.entries(clients)) {
  for (const [kind, routes] of Object.entries(responsesByKind)) {
    test(`${protocol}: a ${kind} response counts until it is read, abandoned or cut off`, async () => {
      const time = new TestTime();
      const limits = { ...defaultLimits, responseBytesMax: 8 << 20 };
      const responses = new ResponseBudget(limits, time.clock());
      const listener = await listen({ ...listenOptions(new TestStore()), ...routes, responses });
      for (const end of ["read", "close", "cut off"] as const) {
        const client = open(listener.port);
        await untilHolds("the response waits", () => responses.bytes > body.byteLength / 2);
        if (end !== "cut off") client[end]();
        else {
          responses.whenRoom(() => {});
          time.run(limits.responseStallMs + 1_000);
        }
        await untilHolds(end, () => responses.bytes === 0 && listener.openRequests === 0);
        assert.is(responses.cutOffTotal, end === "cut off" ? 1 : 0);
        client.close();
      }
      await listener.close(0);
    });
  }
}

test.run();
