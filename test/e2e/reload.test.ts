/** A service or a worker that is being developed: `bun --hot` or Vite loads its changed code into the running process. */

import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { serve } from "../../node/service/service.ts";
import { startSingle } from "../node/single/single-nodes.ts";
import { codeBlocks, pageAt } from "../style/manual.ts";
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

/** The worker of the guide. Its handler returns `version` as the result. */
function workerOf(version: string, url: string): string {
  const blocks = codeBlocks(pageAt("docs/use/jobs.md").text, "typescript");
  const shown = blocks.find((code) => code.startsWith("// mail-worker.ts")) ?? assert.unreachable();
  const code = String(shown)
    .replace('"kv/client"', JSON.stringify(join(root, "client/client.ts")))
    .replace(/connect\(.*\)/, `connect(${JSON.stringify(url)})`)
    .replace(/^import \{ send \}.*/m, `const send = () => "${version}";`);
  return `${code}\nconsole.log("works ${version}");`;
}

/** Vite runs a changed module again when a request needs it. A line of input stands for that request. */
const viteProgram = `
import { createServer } from ${JSON.stringify(import.meta.resolve("vite"))};
const vite = await createServer({ configFile: false, server: { middlewareMode: true, ws: false, watch: null } });
const load = () => vite.ssrLoadModule("/mail-worker.ts");
await load();
process.stdin.on("data", () => (vite.moduleGraph.invalidateAll(), load()));
`;

for (const [name, runtime, ...words] of [
  ["bun --hot", "bun", "--hot", "mail-worker.ts"],
  ["Vite", "node", "vite.mjs"],
] as const) {
  scenario(`under ${name}, only the newest worker of the guide gets jobs`, async (scope) => {
    const { kv, url = "" } = await startSingle(scope, { http: "127.0.0.1:0" });
    const directory = scope.temporaryDirectory();
    const save = (version: string): void => {
      writeFileSync(join(directory, "next"), workerOf(version, url));
      renameSync(join(directory, "next"), join(directory, "mail-worker.ts"));
    };
    writeFileSync(join(directory, "vite.mjs"), viteProgram);
    save("one");
    const command = [join(root, "node_modules/.bin", runtime), ...words];
    const program = new KvProcess(scope, { name, command, directory, input: "pipe" });
    const run = async () => (await kv.jobs("mail").add("", { keepResult: "1m" })).result();
    for (const version of ["one", "two", "three"]) {
      if (version !== "one") {
        save(version);
        program.write("\n");
      }
      await until(version, formationMs, () => program.stdout.includes(`works ${version}`));
      const results = await Promise.all(Array.from({ length: 12 }, run));
      assert.equal(new Set(results), new Set([version]));
    }
  });
}

scenario("two calls of `work` on one queue both get jobs", async (scope) => {
  const { kv } = await startSingle(scope);
  const jobs = kv.jobs("mail");
  let running = 0;
  const handler = async () => {
    running++;
    await until("both handlers", formationMs, () => running === 2);
  };
  const added = await Promise.all(
    ["a", "b"].map((to) => jobs.add(to, { keepResult: "1m", retry: [] })),
  );
  for (let count = 0; count < 2; count++) void jobs.work(handler);
  await Promise.all(added.map((job) => job.result()));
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
