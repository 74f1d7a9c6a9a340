/** A single node inside Jest, and inside Vitest with jsdom. Both give a test other global classes than those of the runtime. */

import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../executable.ts";
import { mustRun, packedArchive, projectWith } from "../package.ts";
import { scopedTest } from "../scope.ts";

const program = `
import { mkdtempSync } from "node:fs";
import { connect, json } from "kv/client";
import { skipTime, startNode } from "kv/node";
import { object, serve } from "kv/service";

const lines = [];
const single = { single: true, log: (line) => lines.push(line) };
afterEach(() => expect(lines.filter((line) => /ERROR|bug|flock/.test(line))).toEqual([]));

async function use(kv) {
  for (const value of ["é", Buffer.from("é"), new TextEncoder().encode("é"), Uint8Array.of(195, 169)]) {
    await kv.put("key", value);
    await Promise.all(["a", "b", "c"].map((key) => kv.put(key, value)));
    for (const key of ["key", "c"]) expect((await kv.get(key)).text()).toBe("é");
  }
  const { revision } = await kv.put("watched", "1");
  for await (const change of kv.watch({ prefix: "watched", since: revision - 1 })) {
    expect(change.key).toBe("watched");
    break;
  }
  const [jobs, stop] = [kv.jobs("mail", json()), new AbortController()];
  await jobs.add({ to: "Ada" });
  const seen = [];
  await jobs.work((job) => void (seen.push(job.value), stop.abort()), { signal: stop.signal });
  expect(seen).toEqual([{ to: "Ada" }]);
}

test("the client of the node, and a client over HTTP", async () => {
  const node = await startNode({ ...single, http: "127.0.0.1:0" });
  const remote = connect(node.url);
  await use(node.kv);
  await use(remote);
  remote.close();
  await node.kv.put("code", "4711", { ttl: "10m" });
  await skipTime(node, "10m");
  expect(await node.kv.get("code")).toBeUndefined();
  await node.stop();
});

test("fetch, a backup and a restart", async () => {
  const options = { ...single, dataDir: mkdtempSync("data-") };
  const node = await startNode(options);
  await node.ready();
  const ask = (path, init) => node.fetch(new Request("http://localhost/v1/" + path, init));
  expect((await ask("kv/key", { method: "PUT", body: "value" })).status).toBe(201);
  expect(await (await ask("backup")).text()).toContain("SQLite format 3");
  await node.stop();
  const next = await startNode(options);
  expect((await next.kv.get("key")).text()).toBe("value");
  await next.stop();
});

test("an object", async () => {
  const counter = object("counter", { value: 0 }, { add: (self, by) => (self.state.value += by.n) });
  const service = await serve([counter], single);
  expect(await service.get(counter, "a").add({ n: 2 })).toBe(2);
  await service.stop();
});
`;

const runners = [
  ["--experimental-vm-modules", "node_modules/.bin/jest", "--transform={}"],
  ["node_modules/.bin/vitest", "run", "--globals", "--environment=jsdom"],
  ["node_modules/.bin/vitest", "run", "--globals", "--environment=jsdom", "--pool=vmThreads"],
];

scopedTest("both runners pass, without and with better-sqlite3", async (scope) => {
  const packages = [
    await packedArchive(scope),
    "jest@30.5.2",
    "jsdom@31.3.0",
    "vitest@5.1.2",
    "vite@8.4.6",
  ];
  const project = await projectWith(scope, ["npm", "install", "--legacy-peer-deps", ...packages]);
  writeFileSync(join(project, "single.test.js"), program);
  const sqlite = "node_modules/better-sqlite3";
  for (const hasPackage of [false, true]) {
    if (hasPackage) symlinkSync(join(root, sqlite), join(project, sqlite));
    for (const words of runners) {
      const output = await mustRun(scope, project, ["node", ...words, "--testTimeout=120000"]);
      assert.match(output, /Tests:? +3 passed/);
    }
  }
});

test.run();
