/** When a connection of the HTTP port is closed, without a network and without waiting. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Http1Connection } from "../../../server/api/http/connection.ts";
import { http1Limits, shownHttp1Limits } from "../../../server/api/http/http-limits.ts";
import type { StreamSocket } from "../../../server/socket/socket.ts";
import { idleServices, idleSocket } from "./idle-connection.ts";

const request = "GET / HTTP/1.1\r\nHost: x\r\n\r\n";

/** A connection whose every request is answered at once. */
function connected(remote = "test") {
  const addresses: (string | undefined)[] = [];
  const sent: string[] = [];
  const later: (() => void)[] = [];
  let isOpen = true;
  let waitingBytes = 0;
  const socket: StreamSocket = {
    ...idleSocket,
    remote,
    get waitingBytes() {
      return waitingBytes;
    },
    write: (bytes) => void sent.push(Buffer.from(bytes).toString("latin1")),
    destroy() {
      isOpen = false;
    },
  };
  const services = idleServices({
    answer(_head, _body, { address }) {
      addresses.push(address);
      return { status: 200, headers: {}, body: null };
    },
    soon: (_connection, run) => void later.push(run),
  });
  const connection = new Http1Connection(socket, services);
  return {
    addresses,
    receive: (text: string) => connection.data(Buffer.from(text)),
    sweep: (count: number) => {
      for (let done = 0; done < count; done++) connection.sweep();
    },
    /** What was to run after the input that was there. */
    settle: () => {
      for (const run of later.splice(0)) run();
    },
    /** The client reads nothing: what is written waits, until it reads everything. */
    stall: () => {
      waitingBytes = 1;
    },
    read: () => {
      waitingBytes = 0;
      connection.drained();
    },
    end: () => connection.ended(),
    isOpen: () => isOpen,
    statuses: () => sent.map((text) => Number(text.split(" ")[1])),
  };
}

test("an idle connection outlives the idle times of common clients, and is closed in the end", () => {
  const { receive, sweep, settle, isOpen } = connected();
  receive(request);
  const seconds = http1Limits.idleSweeps;
  assert.is(shownHttp1Limits(http1Limits)["httpIdleTimeoutMs"], seconds * 1_000);
  assert.ok(seconds > 600, "some load balancers keep a connection for 600 s");
  sweep(seconds);
  settle();
  assert.is(isOpen(), true);
  sweep(1);
  settle();
  assert.is(isOpen(), false);
});

test("a request that is there when the idle time ends is answered", () => {
  const { receive, sweep, settle, isOpen, statuses } = connected();
  sweep(http1Limits.idleSweeps + 1);
  receive(request);
  settle();
  assert.equal([isOpen(), statuses()], [true, [200]]);
});

test("a head has all of its time, however long the connection was idle before", () => {
  const { receive, sweep, statuses } = connected();
  sweep(http1Limits.headSweeps + 1);
  receive(request.slice(0, 9));
  sweep(http1Limits.headSweeps);
  assert.equal(statuses(), []);
  receive(request.slice(9));
  assert.equal(statuses(), [200]);
  receive(request.slice(0, 9));
  sweep(http1Limits.headSweeps + 1);
  assert.equal(statuses(), [200, 408]);
});

test("a client that sends nothing more is disconnected when it has read the answer", () => {
  const { receive, stall, end, read, isOpen, statuses } = connected();
  stall();
  receive(request);
  end();
  assert.is(isOpen(), true);
  read();
  assert.equal([isOpen(), statuses()], [false, [200]]);
});

test("a pipelined request is answered although its client sends nothing more", () => {
  const { receive, stall, end, read, isOpen, statuses } = connected();
  stall();
  receive(request + request + request.slice(0, 9));
  end();
  read();
  assert.equal([isOpen(), statuses()], [false, [200, 200]]);
});

test("a client has its IPv4 address also on a socket of both families", () => {
  const { addresses, receive } = connected("::ffff:192.0.2.7:4000");
  receive(request);
  assert.equal(addresses, ["192.0.2.7"]);
});

test.run();
