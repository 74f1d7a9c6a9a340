/** The steps of `delrange`, and its message when it fails after some shards. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { declared } from "../../../../server/app/operations.ts";
import { rangeRowsMax } from "../../../../server/state/commands/transaction.ts";
import type { CommandStore } from "../../../../server/store/command-store.ts";
import type { Failure } from "../../../../server/store/failure.ts";

/** A store that gives these answers in turn: a number of deleted keys, or the code of a failure. */
function storeWith(answers: (number | Failure["code"])[], stores: readonly CommandStore[] = []) {
  const unreadable = { ok: false, code: "forbidden", detail: "" };
  const send = async ({ method }: { readonly method: string }) => {
    if (method === "GET") return unreadable;
    const next = answers.shift();
    if (typeof next !== "number")
      return { ok: false, code: next, detail: next, outcome: "not_applied" };
    const bytes = new TextEncoder().encode(JSON.stringify({ deleted: next, revision: 1 }));
    return { ok: true, status: 200, headers: new Headers(), bytes };
  };
  const signalAfter = () => new AbortController().signal;
  return {
    send,
    list: async () => unreadable,
    signalAfter,
    shards: async () => ({ ok: true, stores }),
  } as unknown as CommandStore;
}

test("a deletion that fails on the second shard says that the first one is done", async () => {
  const done = "the shards before shard 1 are done, and the command can be repeated";
  const delrange = declared.commands.find(({ name }) => name === "delrange");
  const cases: [Parameters<typeof storeWith>[0], string][] = [
    [["no_leader"], `no_leader; ${done}`],
    [
      ["too_large", rangeRowsMax, "no_leader"],
      `no_leader; ${rangeRowsMax} keys were deleted before; ${done}`,
    ],
  ];
  for (const [answers, detail] of cases) {
    const store = storeWith(["cross_shard"], [storeWith([5]), storeWith(answers)]);
    const failure = await delrange?.run?.(store, { prefix: "a" });
    assert.equal(failure, { ok: false, code: "no_leader", detail, outcome: "unknown" });
  }
});

test("after a slow transaction, the remaining ones are small", async () => {
  const delrange = declared.commands.find(({ name }) => name === "delrange");
  const answers: Parameters<typeof storeWith>[0] = ["too_large", 500, 500, 7, "no_leader"];
  await delrange?.run?.(
    { ...storeWith(answers), signalAfter: () => AbortSignal.abort() },
    { prefix: "a" },
  );
  assert.equal(answers, ["no_leader"]);
});

test.run();
