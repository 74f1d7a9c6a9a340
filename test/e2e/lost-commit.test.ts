/** A disk loses an acknowledged write without a trace, and only one other node has that write. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, formationMs } from "./cluster.ts";
import { filesOf, keepCopy, logFile, offsetsOf } from "./node-files.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

scenario(
  "a node whose committed entry the leader lacks stops, says so, and keeps the entry",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const keeper = await cluster.leader();
    const [forgetful, absent] = await cluster.followers();
    assert.ok(forgetful && absent);
    await keeper.mustPut("key", "old");
    await cluster.assertSameState();
    await absent.kill();
    forgetful.process.signal("SIGSTOP");
    const forget = keepCopy(forgetful, scope.temporaryDirectory());
    forgetful.process.signal("SIGCONT");
    const revision = await keeper.mustPut("key", "the acknowledged value");
    const [note = ""] = filesOf(keeper, /^committed$/);
    await until("the commit is noted", formationMs, () => offsetsOf(note, `${revision} `)[0] === 0);
    await cluster.killAll();
    forget();
    for (const node of [forgetful, absent]) node.start();
    await absent.mustPut("later", "value", formationMs);
    // The second start shows that the first one has left the evidence.
    for (let start = 0; start < 2; start++) {
      const { code } = await keeper.start().endsWithin(formationMs);
      assert.is(code, 4, keeper.process.stderr);
      assert.match(
        keeper.process.stderr,
        `acknowledged writes are lost: this node knows that its entries up to ${revision} `,
      );
    }
    const kept = filesOf(keeper, logFile).flatMap((file) =>
      offsetsOf(file, "the acknowledged value"),
    );
    assert.is(kept.length, 1);
    keeper.wipe();
    keeper.start();
    await cluster.whole();
  },
);

test.run();
