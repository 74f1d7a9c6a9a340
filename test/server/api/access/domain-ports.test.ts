/** The wrappers that follow from the rows of a declared port. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  portsFor,
  portsOnShard,
  type PortDeclaration,
} from "../../../../server/api/access/domain-ports.ts";
import { guardedPort } from "../../../../server/api/access/guard.ts";
import { notValid } from "../../../../server/api/access/refusals.ts";
import { portsOfStore } from "../../../../server/app/replica-store.ts";
import { port as seriesPort } from "../../../../server/domains/series/store/port.ts";
import { badRequest } from "../../../../server/store/failure.ts";
import { TestStore } from "../../test-store.ts";

const bucket = { count: 1, min: 1, max: 1, sum: 1, squares: 1 };
const valueOf = (name: string) => ({ name, timeMs: null, isCount: false, bucket });

test("a method of a port without a row does not compile", () => {
  const { add: _, ...others } = seriesPort.methods;
  // @ts-expect-error `add` is missing.
  const methods: PortDeclaration<"series">["methods"] = others;
  assert.not("add" in methods);
});

test("a guarded port has only the methods of its rows", async () => {
  const store = new TestStore();
  Object.assign(store.ports.series, { secretly: () => store.ports.series.levels() });
  const open = { ...portsOfStore(store), keyspaces: {} as never, operations: {} as never };
  const { series } = guardedPort(open, { check: () => notValid, checkAgain: () => null });
  assert.equal(Object.keys(series), Object.keys(seriesPort.methods));
  assert.is(await series.levels(), notValid);
});

test("the idempotency key of a write belongs to the name of the token", async () => {
  const store = new TestStore();
  store.timeMs = Date.UTC(2026, 0, 1);
  const revisionAs = async (name: string) => {
    const token = { name, rights: {} };
    const caller = { ended: new AbortController().signal, failure: notValid, token };
    const { series } = portsFor(store.ports, caller);
    const added = await series.add([valueOf("a")], { idempotencyKey: "k" });
    return added.ok ? added.revision : added.code;
  };
  assert.equal([await revisionAs("x"), await revisionAs("y"), await revisionAs("x")], [2, 3, 2]);
});

test("a row without a rule for shards checks the keys of its needs", async () => {
  const store = new TestStore();
  store.timeMs = Date.UTC(2026, 0, 1);
  const keys = (all: readonly string[]) => (all.includes("far") ? badRequest("elsewhere") : null);
  const { series } = portsOnShard(store.ports, { keys } as never);
  const refused = await series.add([valueOf("near"), valueOf("far")]);
  assert.equal([refused.ok || refused.outcome, store.writes], ["not_applied", 0]);
  assert.ok((await series.add([valueOf("near")])).ok);
});

test.run();
