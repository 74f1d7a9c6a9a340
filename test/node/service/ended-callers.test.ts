/** Calls that wait on a node: their caller may lose its access, and the node needs time for other work. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { instantMethods } from "../../../lab/lab-server.ts";
import { systemClock } from "../../../node/process/system.ts";
import type { LocalReader } from "../../../node/running/replica-keeper.ts";
import { localData } from "../../../node/service/local-data.ts";
import { object } from "../../../client/objects/object.ts";
import { ObjectRegistry } from "../../../node/service/object-registry.ts";
import { simulateTime } from "../../fake-time.ts";

const guard = { ...instantMethods({ clock: systemClock }), logError: assert.unreachable };

test("a call is not executed if its token is revoked while it waits", async () => {
  let runs = 0;
  const kind = object("counter", { value: 0 }, { get: () => ++runs }) as unknown as AnyKind;
  const reader: LocalReader = {
    lookup: () => ({ type: "get", row: null }),
    ...{ logTimeMs: 0, wallMs: 0 },
  };
  const serves = Promise.withResolvers<null>();
  // Until the node serves, it has no data, and calls wait.
  let served: LocalReader | null = null;
  const kv = { get: () => serves.promise } as never;
  const registry = new ObjectRegistry({
    kinds: [kind],
    host: { kv, data: localData(kv, () => served), clock: systemClock },
    guard,
    warn: () => {},
  });
  const given = new AbortController();
  const call = { method: "get", args: [] };
  const revoked = registry.objects.call(kind, "visits", { ...call, ended: given.signal });
  const other = registry.objects.call(kind, "visits", call);
  given.abort();
  served = reader;
  serves.resolve(null);
  const refused = await revoked.then(
    () => null,
    (error: unknown) => error,
  );
  assert.ok(KvError.is(refused, "unauthorized"), String(refused));
  assert.is((await other).result, "1");
});

test("calls that take long together do not keep the node from its other work", async () => {
  using _time = simulateTime();
  let nowMs = 0;
  let runs = 0;
  const work = (): void => void ((nowMs += 20), runs++);
  const kind = object("counter", { value: 0 }, { work }) as unknown as AnyKind;
  /** The number of calls that had run when the node could do other work. */
  const pauses: number[] = [];
  const get = async (): Promise<undefined> => void pauses.push(runs);
  const reader: LocalReader = {
    lookup: () => ({ type: "get", row: null }),
    ...{ logTimeMs: 0, wallMs: 0 },
  };
  const registry = new ObjectRegistry({
    kinds: [kind],
    host: {
      kv: { get } as never,
      data: localData({ get } as never, () => reader),
      clock: { ...systemClock, monotonicMs: () => nowMs },
    },
    guard,
    warn: () => {},
  });
  const call = { method: "work", args: [] };
  await Promise.all(Array.from({ length: 8 }, () => registry.objects.call(kind, "visits", call)));
  assert.equal(pauses, [3, 6, 8]);
});

test.run();
