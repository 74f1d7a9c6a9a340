/** A service that is being developed: `bun --hot` loads its changed code into the running process. */

import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { serve } from "../../node/service/service.ts";
import { formationMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const programOf = (version: string): string => `
import { object, serve } from ${JSON.stringify(join(root, "node/service/service.ts"))};
const diary = object("diary", { lines: [] }, {
  write({ state, alarms }) {
    state.lines.push("call ${version}");
    alarms.set("ring", { delay: 0 }, "ring");
  },
  ring({ state, addJob }) {
    state.lines.push("alarm ${version}");
    addJob("mail", null);
  },
  note: ({ state }, line) => void state.lines.push(line),
}, { sendsTo: ["mail"] });
const service = await serve([diary]);
void service.kv.jobs("mail").work(() => service.get(diary, "a").note("job ${version}"));
console.log("serves ${version}");
`;

async function clusterOfOne() {
  const [raft = 0, http = 0] = await freePorts(2);
  return { cluster: `1=127.0.0.1:${raft}/127.0.0.1:${http}`, address: `127.0.0.1:${http}` };
}

scenario("after a reload, only the new code runs calls, alarms and jobs", async (scope) => {
  const directory = scope.temporaryDirectory();
  const save = (text: string): void => {
    writeFileSync(join(directory, "next"), text);
    renameSync(join(directory, "next"), join(directory, "app.mjs"));
  };
  save(programOf("one"));
  const { cluster, address } = await clusterOfOne();
  const bun = join(root, "node_modules/.bin/bun");
  const command = [bun, "--hot", "app.mjs", "--nodeid", "1", "--cluster", cluster];
  const program = new KvProcess(scope, { name: "the service", command, directory });
  using kv = connect(address);
  const expected: string[] = [];
  const assertRuns = async (version: string): Promise<void> => {
    await kv.remote("diary", "a")["write"]?.();
    expected.push(`call ${version}`, `alarm ${version}`, `job ${version}`);
    const lines = await until("the job is done", formationMs, async () => {
      const entry = await kv.get("diary/a");
      const state = entry?.json() as { lines: string[] };
      return state.lines.length >= expected.length && state.lines;
    });
    assert.equal(lines, expected);
  };
  const prints = (text: string) =>
    until(text, formationMs, () => (program.stdout + program.stderr).includes(text));

  await prints("serves one");
  await assertRuns("one");
  save(programOf("two"));
  await prints("serves two");
  await assertRuns("two");
  save(programOf("wrong").replace("serve([diary])", "serve([diary, diary])"));
  await prints("the names are diary, diary");
  await assertRuns("two");
  save(programOf("three"));
  await prints("serves three");
  await assertRuns("three");
});

scenario("a second node on one directory is told that its own process has it", async (scope) => {
  const { cluster } = await clusterOfOne();
  const options = { id: 1, cluster, dataDir: scope.temporaryDirectory(), log: () => {} };
  await using first = await serve([], options);
  assert.match(
    await serve([], options).then(() => "started", String),
    "is in use by another node of this process; stop that one first",
  );
  await first.kv.put("still", "serves");
});

test.run();
