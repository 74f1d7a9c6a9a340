/** A connection that has taken the shortcut keeps no verdict: each change takes effect at its next request. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Admission } from "../../../server/api/http/admission.ts";
import { admissionLimits } from "../../../server/api/http/admission-limit.ts";
import { Http1Connection } from "../../../server/api/http/connection.ts";
import { createDirect, routes } from "../../../server/app/app.ts";
import { KeyShortcut } from "../../../server/app/key-shortcut.ts";
import { must } from "../../../server/base/assert.ts";
import { idleServices, idleSocket } from "../api/idle-connection.ts";
import { gateOf, optionsOf, statusOfText } from "../raw-http.ts";
import { TestStore } from "../test-store.ts";

/** Resolves when a request of the connection has taken the shortcut. Its token ends after a second. */
async function connected(method: "GET" | "PUT") {
  const store = new TestStore();
  store.set("k", new Uint8Array());
  await store.tokens.create({ name: "ops", rights: { admin: true } });
  const made = await store.tokens.create({
    name: "app",
    rights: { read: [""], write: [""] },
    ttlMs: 1_000,
  });
  const gate = gateOf(store);
  const node = optionsOf(store, { gate });
  const direct = createDirect(node);
  const admission = new Admission(admissionLimits, 0, routes);
  let routed = 0;
  const services = idleServices({
    admission,
    shortcut: new KeyShortcut({ node, gate, store, keyspaces: { ownShard: () => null } }),
    answer: (head, body, requester) => (routed++, must(direct(head, body, requester), "a route")),
  });
  let response = Promise.withResolvers<string>();
  const write = (bytes: Uint8Array) => response.resolve(Buffer.from(bytes).toString("latin1"));
  const connection = new Http1Connection({ ...idleSocket, write }, services);
  const fields = `Host: localhost\r\nAuthorization: Bearer ${made.ok ? made.text : ""}\r\n`;
  const ask = (): Promise<string> => {
    response = Promise.withResolvers();
    connection.data(Buffer.from(`${method} /v1/kv/k HTTP/1.1\r\n${fields}\r\n`));
    return response.promise;
  };
  // The first request of a token takes the general way.
  await ask();
  assert.equal([statusOfText(await ask()), routed], [200, 1]);
  return { admission, ask, services, store };
}

for (const method of ["GET", "PUT"] as const) {
  test(`the next ${method} is rejected after its token has expired`, async () => {
    const { ask, store } = await connected(method);
    store.timeMs = 2_000;
    store.expire();
    assert.is(statusOfText(await ask()), 401);
  });

  test(`the next ${method} is rejected by an overloaded node`, async () => {
    const { admission, ask, store } = await connected(method);
    const { writes } = store;
    admission.classLimits[method === "GET" ? "read" : "write"].rejects = () => true;
    assert.equal([statusOfText(await ask()), store.writes], [429, writes]);
  });

  test(`the next ${method} ends the connection of a node that stops`, async () => {
    const { ask, services } = await connected(method);
    Object.assign(services, { isDraining: true });
    assert.match(await ask(), /^HTTP\/1\.1 200 [^]*\r\nConnection: close\r\n/);
  });
}

test.run();
