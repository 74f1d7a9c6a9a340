/** Prints the number of objects for a put and for a get, from the socket to the replica and back. The turns of the replica do not count. */

import { Http1Connection } from "../../../server/api/http/connection.ts";
import { KeyShortcut } from "../../../server/app/key-shortcut.ts";
import { must } from "../../../server/base/assert.ts";
import { objectCount } from "../../allocations.ts";
import { idleServices, idleSocket } from "../api/idle-connection.ts";
import { TestStore } from "../test-store.ts";
import { appOf, gateOf, optionsOf } from "../raw-http.ts";
import { SimulatedNodes } from "../nodes-scene.ts";
import { storeOf } from "../simulated-store.ts";

const nodes = new SimulatedNodes({ count: 1 });
const store = new TestStore();
const gate = gateOf(store);
const made = await store.tokens.create({ name: "app", rights: { admin: true } });
const authorization = `Bearer ${made.ok ? made.text : ""}`;
// The first request of a token takes the general way.
await appOf(store, { gate }).request("http://localhost/v1/kv/key", { headers: { authorization } });
const shortcut = new KeyShortcut({
  node: optionsOf(store),
  gate,
  store: storeOf(nodes, nodes.awaitLeader()),
  keyspaces: { ownShard: () => null },
});
let successes = 0;
const services = idleServices({
  shortcut,
  answered: (_head, status) => void (successes += Number(status < 300)),
});
const socket = { ...idleSocket, writeCopy() {} };
const connections = Array.from({ length: 500 }, () => new Http1Connection(socket, services));

async function objectsFor(text: string): Promise<number> {
  const request = Buffer.from(text);
  successes = 0;
  let count = -objectCount();
  for (const connection of connections) connection.data(request);
  count += objectCount();
  nodes.time.run(100);
  count -= objectCount();
  await Promise.resolve();
  count += objectCount();
  return must(successes === connections.length ? count / successes : null, "all requests succeed");
}

const rest = `/v1/kv/key HTTP/1.1\r\nHost: localhost\r\nAuthorization: ${authorization}\r\n`;
const measure = async () => ({
  put: await objectsFor(`PUT ${rest}Content-Length: 1\r\n\r\nv`),
  get: await objectsFor(`GET ${rest}\r\n`),
});
await measure();
console.log(JSON.stringify(await measure()));
