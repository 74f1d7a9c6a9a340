/** A wait that fails names the nodes that have ended by themselves, because CI shows only its first lines. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { inTime, until } from "./wait.ts";

scenario("a missed deadline names a failed node, and no killed or running one", async (scope) => {
  const cluster = await Cluster.prepare(scope);
  for (const node of cluster.nodes) node.program = ["sh", "-c", "exec sleep 600"];
  cluster.node(2).program = ["sh", "-c", "echo first >&2; echo last >&2; exit 7"];
  cluster.startAll();
  await cluster.node(1).kill();
  await cluster.node(2).process.ended;
  const waits = [
    until("never", 0, () => Promise.reject(new Error("two\nlines"))),
    inTime("never", 0, new Promise<never>(() => {})),
  ];
  for (const message of await Promise.all(waits.map((wait) => wait.catch(String)))) {
    assert.match(message, /^[^;\n]*; node 2 has ended by itself \(code 7\): last(?:\n|$)/);
  }
});

test.run();
