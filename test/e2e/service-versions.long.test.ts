/** Two versions of a service side by side under load, and a plain `./kv` as the third node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object, serve, type Service } from "../../node/service/service.ts";
import { Cluster, electionMs } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const old = object(
  "counter",
  { value: 0 },
  {
    add: (self, by: number = 1) => (self.state.value += by),
    show: (self) => self.state,
  },
);

/** The new version also keeps how often the counter was changed. */
const renewed = object(
  "counter",
  { value: 0, changes: 0 },
  {
    add(self, by: number = 1) {
      self.state.changes++;
      return (self.state.value += by);
    },
    show: (self) => self.state,
  },
);

const callsEach = 300;
const callersEach = 4;

/** Calls `add` from several callers, one call after the other, and returns the number of answers. */
async function load(add: () => Promise<number>): Promise<number> {
  const callers = Array.from({ length: callersEach }, async () => {
    for (let count = 0; count < callsEach / callersEach; count++) await add();
    return callsEach / callersEach;
  });
  return (await Promise.all(callers)).reduce((sum, count) => sum + count);
}

scenario("old and new code of a service lose nothing, and a plain node helps", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  const { dataDirectory: dataDir, spec } = cluster;
  const plain = cluster.node(3);
  plain.start();
  const options = { cluster: spec, dataDir, log: () => {} };
  const [first, second] = await Promise.all([
    serve([old], { ...options, id: 1 }),
    serve([renewed], { ...options, id: 2 }),
  ]);
  const stop = (service: Service) => () => service.stop();
  scope.onEnd(stop(first));
  scope.onEnd(stop(second));

  const visits = [first.get(old, "visits"), second.get(renewed, "visits")] as const;
  await visits[0].add(10);
  assert.equal(await visits[1].show(), { value: 10, changes: 0 }, "an older object gets the field");
  const leads = async (): Promise<boolean> => (await first.kv.status()).leaderId === 3;
  const moved = until("the plain node leads", electionMs, async () => {
    if (!(await leads())) await first.kv.cluster.transferLeadership(3);
    return leads();
  });
  const [ofOld, ofNew] = await Promise.all([load(visits[0].add), load(visits[1].add), moved]);
  const state = { value: 10 + ofOld + ofNew, changes: ofNew };
  assert.equal(await visits[0].show(), state, "old code keeps the field that it does not know");

  const path = "/v1/objects/counter/visits/add";
  const refused = await plain.ask("POST", path);
  assert.is(refused.status, 404);
  assert.match(refused.text, /this node has no objects of the kind counter/);
  assert.is((await plain.get("counter/visits")).text, JSON.stringify(state));
  const backup = await plain.ask("GET", "/v1/backup");
  assert.match(backup.text, /^SQLite format 3\0/);

  // A call needs the right to write the object. The program itself needs no token.
  const tokenFor = async (write: string): Promise<string> => {
    const body = JSON.stringify({ name: "caller", rights: { write: [write] } });
    const headers = { "Content-Type": "application/json" };
    const asked = { method: "POST", path: "/v1/tokens", headers, body } as const;
    const made = await first.kv.request(asked, { idempotencyKey: false });
    return (JSON.parse(new TextDecoder().decode(made.bytes)) as { readonly token: string }).token;
  };
  const statusWith = async (headers: Record<string, string>): Promise<number> => {
    const request = new Request(`http://localhost${path}`, { method: "POST", headers });
    return (await first.fetch(request)).status;
  };
  const [right, wrong] = [await tokenFor("counter/"), await tokenFor("cart/")];
  assert.is(await statusWith({}), 401);
  assert.is(await statusWith({ Authorization: `Bearer ${wrong}` }), 403);
  assert.is(await statusWith({ Authorization: `Bearer ${right}` }), 200);

  await first.stop();
  assert.is(await visits[1].add(), state.value + 2);
});

test.run();
