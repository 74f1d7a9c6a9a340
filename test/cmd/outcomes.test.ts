/** A command with several requests does not say that nothing was changed if only its last request was rejected. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { runJob } from "../../cmd/requests/hold.ts";
import { declared } from "../../server/app/operations.ts";
import { sendEntering } from "../../server/domains/leases/entering.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure } from "../../server/store/failure.ts";
import { rawAnswer, rawProblem, RawServer } from "../client/raw-server.ts";

/** Gives these responses, and rejects all later requests. */
function storeWith(...responses: (readonly [status: number, json: object])[]): CommandStore {
  const send = async () => {
    const [status, json] = responses.shift() ?? [];
    if (json === undefined)
      return { ok: false, code: "forbidden", detail: "no", outcome: "not_applied" };
    return { ok: true, status, headers: new Headers(), bytes: Buffer.from(JSON.stringify(json)) };
  };
  return { send } as unknown as CommandStore;
}

function assertPartly(failure: unknown, done: RegExp): void {
  const { detail, outcome } = failure as Failure;
  assert.match(detail, done);
  assert.is(outcome, "unknown");
}

test("token revoke names the tokens that it has revoked before the failure", async () => {
  const tokens = ["a", "b"].map((id) => ({
    id,
    name: "shop",
    rights: { watch: [], read: [], write: [] },
    madeMs: 1,
    expiresMs: 2,
  }));
  const store = storeWith(
    [200, { token: null }],
    [200, { tokens }],
    [200, { revoked: tokens[0], waitingFor: [] }],
  );
  const revoke = declared.commands.find(({ name }) => name === "token revoke");
  assertPartly(await revoke?.run?.(store, { which: "shop" }), /^no; revoked token a "shop"$/);
});

test("a long wait for a lock names the lease of its place", async () => {
  const store = storeWith([202, { name: "a", lease: 7, token: 7, revision: 7, ttlMs: 1_000 }]);
  assertPartly(await sendEntering(store, { kind: "lock", name: "a", wait: 3_600_000 }), /lease 7/);
});

const handover = [{ isDue: true }, { jobs: [{ token: "t", id: "a", attempt: 1, value: "" }] }].map(
  (json) => rawAnswer(200, JSON.stringify(json)),
);

test("job take says that the command has run if the job cannot be finished", async () => {
  const server = new RawServer((_, nth) => handover[nth - 1] ?? rawProblem(403, "forbidden"));
  const target = { endpoints: [`http://${await server.listen()}`], keyspace: "default" };
  try {
    const failure = await runJob({ queue: "mail", ttl: 600_000, wait: 0 }, ["true"], target);
    assertPartly(failure, /the command has run$/);
  } finally {
    await server.close();
  }
});

test.run();
