/** The options of ids and cancels, and the details of errors, with the simulated nodes of 1.1.0. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import type { simulate } from "../../lab/simulate.ts";
import { LineExecutor } from "../../repl/line-executor.ts";
import { scopedTest } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { taken } from "../lab/job-scene.ts";
import { rejection, relayedClient } from "../lab/relayed-client.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

scopedTest("the newer options ask for newer nodes, and an error is stored", async (scope) => {
  const reason = whyNoHistory("6755b4cf");
  if (reason !== null) return skipped(reason);
  const file = join(checkOutReleased(scope, "6755b4cf"), "lab/simulate.ts");
  const released = (await import(file)) as { simulate: typeof simulate };
  await released.simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const client = relayedClient(lab).kv;
    const jobs = client.jobs("q");
    await jobs.add("", { id: "a" });
    await (await taken(jobs)).fail(new Error("no"));
    assert.is((await jobs.get("a"))?.error, "Error: no");
    const options = { id: "b", idUntil: "taken" } as const;
    const transaction = client.txn().do({ op: "addJob", queue: "q", value: "", ...options });
    const calls = [
      ...[jobs.add("", options), transaction.commit()],
      ...[jobs.cancel("a", { running: true }), jobs.cancel("a", { finished: true })],
    ];
    for (const { code, message } of await Promise.all(calls.map(rejection)))
      assert.equal([code, message.includes("1.2.0")], ["not_implemented", true], message);
    const executor = new LineExecutor(new RemoteStore([], { client }));
    const textOf = async (line: string) =>
      (await executor.execute(`job ${line}`, { columns: null })).text ?? "";
    assert.match(await textOf("add q x --id b --id-until ended"), "1.2.0");
    assert.match(await textOf("cancel q a --running"), "1.2.0");
    assert.match(await textOf("cancel q a"), /^cancelled/);
  });
});

test.run();
