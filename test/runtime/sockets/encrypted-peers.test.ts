/** With a shared secret, nodes encrypt what they send, and no program in between can prevent it. */

import { connect, createServer, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemRandom } from "../../../node/process/system.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import { encodeHello } from "../../../server/replica/peers/handshake-bytes.ts";
import { sockets } from "../../../server/socket/runtime.ts";
import type { RuntimeSocket, SocketEvents } from "../../../server/socket/socket.ts";
import { appendMessage, entryAt } from "../../server/peer-messages.ts";
import { RawSocket } from "../../server/raw-peer.ts";
import { TestTime } from "../../test-time.ts";
import { closeStations, pair, secretOf, station, type Station } from "../../server/station.ts";
import { untilHolds } from "../../server/until-holds.ts";

const host = "127.0.0.1";
const secrets = secretOf("a secret of two nodes");
const helloBytes = 22;
const relays: { close(): void }[] = [];

test.after.each(() => {
  for (const relay of relays.splice(0)) relay.close();
  closeStations();
});

/** Passes bytes on, and calls `see` with them. */
async function relayTo(port: number, see: (chunk: Buffer) => void): Promise<number> {
  const server = createServer((client) => {
    const onward = connect({ host, port });
    for (const [one, other] of [[client, onward] as const, [onward, client] as const]) {
      one.on("data", (chunk: Buffer) => {
        see(chunk);
        other.write(chunk);
      });
      one.on("error", () => {});
      one.on("close", () => other.destroy());
    }
  });
  relays.push(server);
  return listening(server);
}

async function listening(server: ReturnType<typeof createServer>): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  return (server.address() as { port: number }).port;
}

/** All bytes on the connection of node 1 to node 2 while it sends an entry. */
async function recorded(options: Parameters<typeof station>[1]): Promise<string> {
  const two = await station(2, options);
  const one = await station(1, options);
  const seen: Buffer[] = [];
  one.knows({
    id: 2,
    port: await relayTo(two.port, (chunk) => void seen.push(Buffer.from(chunk))),
  });
  await one.reaches(2);
  one.say(2, appendMessage(1, [entryAt(1, 1_000)]));
  await untilHolds("the entry", () => two.messages.length === 1);
  return Buffer.concat(seen).toString("latin1");
}

test("what nodes send can be read on the way without a secret only", async () => {
  const content = Buffer.from(entryAt(1, 1_000).data).toString("latin1").slice(0, 100);
  assert.ok((await recorded({})).includes(content));
  const encrypted = await recorded({ secrets });
  assert.not(encrypted.includes(content));
  assert.not(encrypted.includes("incarnation"));
});

async function assertRefused(one: Station, reason: string, detail: RegExp): Promise<void> {
  await untilHolds("a rejection", () => one.rejected.length > 0);
  const [first] = one.rejected;
  assert.is(first?.rejection.reason, reason);
  assert.match(first?.rejection.detail ?? "", detail);
  assert.equal(one.connected, []);
}

/** Speaks TLS with both nodes, and passes on what it decrypts. */
async function interceptor(port: number): Promise<number> {
  const dates = { fromMs: 0, untilMs: Date.UTC(2049, 0, 1) };
  const own = createCertificate({ name: "x", hosts: [], serial: systemRandom.bytes(16), ...dates });
  const listener = await sockets.listen({ host, port: 0 }, (client) => {
    let greetings = 0;
    const waiting: Uint8Array[] = [];
    let isSecured = false;
    const ignored = { drained() {}, ended: () => onward.destroy(), closed: () => onward.destroy() };
    const onward: RuntimeSocket = sockets.dial({ host, port }, {
      ...ignored,
      ended: () => client.destroy(),
      closed: () => client.destroy(),
      secured() {
        isSecured = true;
        for (const bytes of waiting.splice(0)) onward.write(bytes);
      },
      data(chunk) {
        client.write(chunk);
        if (++greetings > 1) return;
        client.serveTls(own);
        onward.startTls({ host: null });
      },
    } satisfies SocketEvents);
    let isFirst = true;
    return {
      ...ignored,
      data(chunk) {
        if (isSecured || isFirst) onward.write(chunk);
        else waiting.push(chunk);
        isFirst = false;
      },
    };
  });
  relays.push(listener);
  return listener.port;
}

test("a program in between that decrypts and encrypts again is found by both nodes", async () => {
  const two = await station(2, { secrets });
  const one = await station(1, { secrets });
  one.knows({ id: 2, port: await interceptor(two.port) });
  await assertRefused(one, "wrongSecret", /node 2 has another shared secret/);
  assert.match(two.warnings[0] ?? "", /another shared secret/);
});

test("a program in between cannot make two nodes send in the clear", async () => {
  const one = await station(1, { secrets });
  const server = createServer((client: Socket) => {
    client.on("error", () => {});
    // Says that node 2 supports version 2 only.
    client.end(encodeHello(2, systemRandom.bytes(16)));
  });
  relays.push(server);
  one.knows({ id: 2, port: await listening(server) });
  await assertRefused(one, "wrongSecret", /the peer has none/);
});

test("a peer needs TLS 1.3", async () => {
  const two = await station(2, { secrets });
  const results: string[] = [];
  for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
    // The relay greets in the clear, because not every runtime can start TLS on a socket that was used.
    const server = createServer((client) => {
      const onward = connect({ host, port: two.port });
      for (const socket of [client, onward]) socket.on("error", () => {});
      onward.write(encodeHello(3, systemRandom.bytes(16)));
      onward.once("data", () => client.pipe(onward).pipe(client));
    });
    relays.push(server);
    const port = await listening(server);
    const client = connectTls({ host, port, maxVersion, rejectUnauthorized: false });
    results.push(
      await new Promise((resolve) => {
        client.on("secureConnect", () => resolve("secured"));
        for (const event of ["error", "close"]) client.on(event, () => resolve("refused"));
      }),
    );
    client.destroy();
  }
  assert.equal(results, ["refused", "secured"]);
});

test("a client that does not finish TLS counts as a stranger, and is disconnected in time", async () => {
  const limits = { strangersMax: 2, handshakeMs: 300 };
  const time = new TestTime();
  const two = await station(2, { secrets, limits, clock: time.clock() });
  const silent: RawSocket[] = [];
  for (let count = 0; count < 3; count++) {
    const raw = await RawSocket.open(two.port);
    raw.socket.write(encodeHello(3, systemRandom.bytes(16)));
    await untilHolds("the hello of node 2", () => raw.received >= helloBytes || raw.isClosed);
    silent.push(raw);
  }
  await silent[0]?.closed();
  assert.not(silent[1]?.isClosed);
  time.run(limits.handshakeMs);
  for (const raw of silent) await raw.closed();
  silent[0]?.socket.destroy();
});

test("a client that sends no TLS after the greeting is disconnected at once", async () => {
  const two = await station(2, { secrets, limits: { handshakeMs: 60_000 } });
  const raw = await RawSocket.open(two.port);
  raw.socket.write(encodeHello(3, systemRandom.bytes(16)));
  await untilHolds("the hello of node 2", () => raw.received >= helloBytes);
  raw.socket.write("GET / HTTP/1.1\r\n\r\n");
  await raw.closed();
});

test("large messages both ways, and nodes that restart, work as without TLS", async () => {
  const [one, two] = await pair({ secrets });
  const count = 8;
  for (let i = 0; i < count; i++) {
    one.say(2, appendMessage(i + 1, [entryAt(i + 1, 1 << 20)]));
    two.say(1, appendMessage(i + 1, [entryAt(i + 1, 1 << 20)]));
  }
  await untilHolds(
    "all messages",
    () => one.messages.length + two.messages.length === 2 * count,
    30_000,
  );
  two.transport.close();
  await untilHolds("the loss", () => one.disconnected.length === 1);
  const again = await station(2, { secrets });
  one.knows(again);
  await one.reaches(2);
  one.say(2, appendMessage(1, [entryAt(1)]));
  await untilHolds("the message", () => again.messages.length === 1);
});

test("nodes that share one of their secrets connect, whichever comes first", async () => {
  const both = () => [...secretOf("the next secret")(), ...secrets()];
  const one = await station(1, { secrets: both });
  const two = await station(2, { secrets });
  one.knows(two);
  two.knows(one);
  await one.reaches(2);
  await two.reaches(1);
  assert.equal(one.rejected, []);
});

/** A secret that is replaced because a stranger has learned it. */
const former = secretOf("a secret of two nodes and a stranger");

test("a node ends its connection to a program that knows only the former secret", async () => {
  let valid = former;
  const one = await station(1, { secrets: () => valid() });
  const stranger = await station(2, { secrets: former });
  one.knows(stranger);
  await one.reaches(2);
  valid = () => [...former(), ...secrets()];
  one.transport.secretsChanged();
  assert.ok(
    one.say(2, appendMessage(1, [entryAt(1)])),
    "while the secret is replaced, both are valid",
  );
  valid = secrets;
  one.transport.secretsChanged();
  assert.not(one.say(2, appendMessage(2, [entryAt(2)])));
  await untilHolds("a rejection", () => one.rejected.length > 0);
  assert.is(one.rejected[0]?.rejection.reason, "wrongSecret");
});

test("a connection that begins before the secret is replaced is not accepted after that", async () => {
  let valid = former;
  const one = await station(1, { secrets: () => valid() });
  const stranger = await station(2, { secrets: former });
  const { promise: replaced, resolve: replace } = Promise.withResolvers<void>();
  let greetings = 0;
  const server = createServer((client) => {
    const onward = connect({ host, port: one.port });
    // The greeting passes at once, and the proof of the secret later.
    client.once("data", (hello: Buffer) => {
      onward.write(hello);
      client.pause();
      void replaced.then(() => client.pipe(onward));
    });
    onward.on("data", (chunk: Buffer) => {
      greetings++;
      client.write(chunk);
    });
    onward.on("close", () => client.destroy());
    for (const socket of [client, onward]) socket.on("error", () => {});
  });
  relays.push(server);
  stranger.knows({ id: 1, port: await listening(server) });
  await untilHolds("the greeting of node 1", () => greetings > 0);
  valid = secrets;
  one.transport.secretsChanged();
  replace();
  await untilHolds(
    "a rejection",
    () => stranger.rejected.length > 0 || stranger.connected.length > 0,
  );
  assert.equal(stranger.connected, []);
});

test.run();
