/** The watchdog thread reaches the peer port of another node, and only with its secret. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { MethodHistory } from "../../../node/service/guard/method-history.ts";
import { ThreadWatchdog } from "../../../node/watchdog/watchdog.ts";
import { labelsBytesMax } from "../../../server/protocol/block-notice.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { Station } from "../../server/station.ts";

const history = new MethodHistory();
for (let id = 0; id < 2_000; id++) history.returned(`a.b of "a/${"ü".repeat(40)}${id}"`);
const served = history.lastServed();
const ended = { method: "a.b", label: 'a.b of "a/ü"', call: null, timeoutMs: 10, served };
const labelBytes = new TextEncoder().encode(`${JSON.stringify(served[0])},`).length;
/** A notice has only the last labels that fit. */
const told = { ...ended, served: served.slice(-Math.floor(labelsBytesMax / labelBytes)) };
const [right, wrong] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];

async function tell(scope: Scope, secret: Uint8Array | null, accepted: Uint8Array[]) {
  const station = new Station(2, { secrets: () => accepted });
  scope.onEnd(() => station.transport.close());
  await station.transport.listen();
  const peers = [{ id: 2, host: "127.0.0.1", port: station.transport.port ?? 0 }];
  const contacts = () => ({ from: 1, clusterId: "c", peers, secret });
  const watchdog = new ThreadWatchdog({
    contacts,
    printMs: Infinity,
    isJson: false,
    warn: assert.unreachable,
  });
  scope.onEnd(() => watchdog.stop());
  await watchdog.start();
  watchdog.method({ ...ended, timeoutMs: Infinity, isPending: false }, () => {});
  watchdog.ended(ended);
  watchdog.ended(ended);
  const runs = () => station.notices.flatMap((notice) => notice.ended ?? []);
  await until("the node has read it", 30_000, () => runs().length === 2 || station.warnings.length);
  return { runs: runs(), warnings: station.warnings.join() };
}

scenario("notices arrive without a secret, and with one over TLS", async (scope) => {
  assert.equal(await tell(scope, null, []), { runs: [told, told], warnings: "" });
  assert.equal(await tell(scope, right, [wrong, right]), { runs: [told, told], warnings: "" });
});

scenario("the notice of a stranger is rejected", async (scope) => {
  for (const secret of [null, wrong]) {
    const { runs, warnings } = await tell(scope, secret, [right]);
    assert.equal(runs, []);
    assert.match(warnings, "wrongSecret");
  }
});

test.run();
