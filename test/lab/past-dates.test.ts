/** No read of a range shows a key past its date, however late the sweep is. These tests stop the sweep. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json } from "../../client/client.ts";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import type { Lab } from "../../lab/lab.ts";
import { runStory } from "../../lab/story-run.ts";
import { localOrigin } from "../../node/http/local-fetch.ts";
import { executeLine } from "../../repl/execute/execute.ts";
import { must } from "../../server/base/assert.ts";
import { Expiry } from "../../server/replica/loop/expiry.ts";
import { withCluster } from "./cold-disks.ts";

type Kv = Lab["kv"];

const prefix = "code/";
const codesOf = (kv: Kv) => kv.typed(json<{ code: string }>(), prefix);
const indexOf = (kv: Kv) => codesOf(kv).index(["code"]);
const keysOf = (entries: readonly { key: string }[]) => entries.map(({ key }) => key);
const endsOf = (keys: readonly string[]) => keys.filter((key) => !key.startsWith("code/m"));

const sweep = Object.getOwnPropertyDescriptors(Expiry.prototype).tick;
test.before(() => void (Expiry.prototype.tick = () => {}));
test.after(() => void Object.defineProperty(Expiry.prototype, "tick", sweep));

/** These keys fill a page. */
const fillPage = (lab: Lab) =>
  Promise.all(Array.from({ length: 1_000 }, (_, at) => lab.kv.put(`code/m${at}`, "")));

/** Afterwards, `code/a` and `code/z` are past their date, and `code/b` is not. Resolves to the last revision. */
async function expireEnds(lab: Lab): Promise<number> {
  const codes = codesOf(lab.kv);
  await codes.put("b", { code: "1" }, { expiresAt: Date.now() + 3_600_000 });
  const life = { expiresAt: Date.now() + 200 };
  await codes.put("a", { code: "1" }, life);
  const { revision } = await codes.put("z", { code: "1" }, life);
  await lab.sleep(300);
  return revision;
}

const withPage = (story: (lab: Lab, kv: Kv, get: (path: string) => Promise<string>) => unknown) =>
  withCluster(async (lab, cluster) => {
    await fillPage(lab);
    await indexOf(lab.kv).create();
    const follower = must(
      lab.nodes.find(({ id }) => id !== lab.leader.id),
      "there is a follower",
    );
    const server = must(cluster.serverOf(follower.id), "the node runs");
    const get = async (path: string) => (await server.fetch(localOrigin + path, {})).text();
    const limit = lab.sleep("5m").then(() => assert.unreachable("the story hangs"));
    await Promise.race([story(lab, follower.kv, get), limit]);
  });

async function printedKeys(client: Kv): Promise<string[]> {
  const texts: (string | null)[] = [];
  const options = { columns: null, print: async (text: string) => void texts.push(text) };
  const last = await executeLine(new RemoteStore([], { client }), `list ${prefix}`, options);
  return [...texts, last.text].join("\n").match(/code\/\w+/g) ?? [];
}

const firstRange = { op: "range", prefix, limit: 1 } as const;

test("lists, mirrors and ranges have no key past its date", () =>
  withPage(async (lab, kv, get) => {
    const reads: Record<string, () => Promise<readonly string[]>> = {
      loop: async () => keysOf(await Array.fromAsync(kv.list({ prefix }))),
      limit: async () => keysOf(await kv.list({ prefix, limit: 1 }).toArray()),
      toArray: async () => keysOf(await kv.list({ prefix }).toArray()),
      oneInstant: () => Array.fromAsync(kv.keys({ prefix, oneInstant: true })),
      async mirror() {
        const mirror = await kv.mirror({ prefix });
        mirror.close();
        return keysOf([...mirror]);
      },
      async index() {
        const listing = indexOf(kv).list({ equals: ["1"] });
        return keysOf(await listing.toArray()).map((key) => prefix + key);
      },
      range: async () => keysOf((await kv.txn().do(firstRange).commit()).results[0].entries),
      async rangeAndWrite() {
        const { results } = await kv.txn().do(firstRange, { op: "incr", key: "n" }).commit();
        return keysOf(results[0].entries);
      },
      command: () => printedKeys(kv),
      folder: async () => JSON.parse(await get("/v1/kv/code/:")),
    };
    const found: Record<string, readonly string[]> = {};
    for (const [name, read] of Object.entries(reads)) {
      await expireEnds(lab);
      found[name] = endsOf(await read());
    }
    assert.equal(found, Object.fromEntries(Object.keys(reads).map((name) => [name, ["code/b"]])));
  }));

test("counts and groups have no key past its date, but a named revision has it", () =>
  withPage(async (lab, kv) => {
    await lab.kv.put("group/a/1", "", { expiresAt: Date.now() + 200 });
    const revision = await expireEnds(lab);
    const groups = kv.keys({ prefix: "group/", delimiter: "/" });
    await groups.toArray();
    const counts = [await kv.count({ prefix }), await indexOf(kv).count({ equals: ["1"] })];
    assert.equal([groups.prefixes, counts], [[], [1_001, 1]]);
    const keys = await kv.keys({ prefix, revision }).toArray();
    assert.equal(endsOf(keys), ["code/a", "code/b", "code/z"]);
    assert.is(await kv.count({ prefix, revision }), 1_003);
  }));

test("a later page keeps a key whose date was moved after the first page", () =>
  withPage(async (lab, kv) => {
    await kv.put("code/z", "", { expiresAt: Date.now() + 2_000 });
    const keys = kv.keys({ prefix, oneInstant: true });
    await keys.next();
    await kv.put("code/z", "", { expiresAt: Date.now() + 60_000 });
    await lab.sleep("3s");
    assert.equal(endsOf(await keys.toArray()), ["code/z"]);
  }));

test("the pages of several shards have no key past its date", async () => {
  const options = { seed: 1, nodeCount: 3, kinds: [], keyspace: { shards: 2 } };
  const { failure } = await runStory(options, async (lab) => {
    await fillPage(lab);
    await expireEnds(lab);
    assert.equal(endsOf(keysOf(await lab.kv.list({ prefix }).toArray())), ["code/b"]);
    await expireEnds(lab);
    assert.equal(endsOf(await printedKeys(lab.kv)), ["code/b"]);
  });
  if (failure !== null) throw failure.error;
});

test.run();
