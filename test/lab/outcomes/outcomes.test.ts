/** No public function says `not_applied` after it has changed the store, whichever of its requests fails (`trial.ts`). */

import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../../client/client.ts";
import { simulate } from "../../../lab/simulate.ts";
import { session } from "../../client/libraries.ts";
import { adapterMakers, adapterWrites } from "./adapter-writes.ts";
import {
  batchedWrites,
  clientWrites,
  servedKind,
  shardedWrites,
  type WriteCases,
} from "./client-writes.ts";
import { wrongOutcomes } from "./trial.ts";

const oneNode = { seeds: 1, nodes: 1 };

function testOutcomes(
  where: string,
  cases: WriteCases,
  options: Parameters<typeof wrongOutcomes>[2] = {},
): void {
  for (const [name, write] of Object.entries(cases)) {
    const objects = name === "client.remote" ? [servedKind] : [];
    const shards = options.keyspace !== undefined && { keyspace: { shards: 2 } };
    test(`the outcome is true ${where}: ${name}`, () =>
      simulate({ ...oneNode, ...shards, objects }, async (lab) => {
        const wrong = await wrongOutcomes(lab, write, options);
        assert.ok(wrong.length === 0, wrong.join("\n"));
      }));
  }
}

testOutcomes("in the client", clientWrites);
testOutcomes("in an adapter", adapterWrites);
testOutcomes("in a shared request", batchedWrites, { sharesRequests: true });
testOutcomes("on several shards", shardedWrites, { keyspace: "test" });

/** The functions that read, send nothing, or leave the sending to a function that has a case. */
const withoutWrites = {
  exports:
    "connect json Client Entry KvError Refusal StepFailed TypedStore keyvStore KeyvStore openKv secondaryStorage database sessionStore rateLimiter",
  client:
    "get getMany list keys count history watch mirror leader status shards open follow keyspace shardOf txn typed jobs queues stream streams objects close",
  index: "status list keys first count",
  typed:
    "index get getMany list keys count history watch mirror txn findMany findFirst totals live",
  transaction: "when do otherwise and",
  mirror: "get has keys subscribe reached close",
  cluster: "status members backup",
  series: "count add get list levels",
  jobs: "adding signalling cancelling with count status get list result schedules progress group groups",
  group: "status list",
  queues: "list",
  streams: "list",
  stream: "appending creating closing info read respond respondToChat",
  addedJob: "result",
  job: "text json step sleep waitFor children patched retirePatch defer output progress",
  objects: "index list rows pending failed",
  keyv: "get getMany iterator on",
  sessions: "get length all",
  auth: "get",
  limiter: "get getKey parseKey getInMemoryBlockMsBeforeExpire deleteInMemoryBlockedAll",
  deno: "get getMany list watch atomic commitVersionstamp close",
  denoOperation: "check mutate sum min max set delete enqueue",
};

/** The exports of the client and of all adapters that the package names. */
async function clientExports(): Promise<object> {
  const manifest = new URL("../../../package.json", import.meta.url);
  const { exports } = JSON.parse(readFileSync(manifest, "utf8")) as {
    exports: Record<string, string>;
  };
  const paths = Object.entries(exports).filter(([name]) => name.startsWith("./client"));
  const modules = await Promise.all(paths.map(([, path]) => import(new URL(path, manifest).href)));
  return Object.assign({}, ...modules) as object;
}

/** One of each object that a program gets from the client or an adapter. A leadership has all methods of a lock. */
async function publicObjects(kv: Client): Promise<Record<string, unknown>> {
  const adapters = Object.entries(adapterMakers).map(
    async ([name, make]) => [name, await make(kv)] as const,
  );
  return {
    ...Object.fromEntries(await Promise.all(adapters)),
    denoOperation: (await adapterMakers.deno(kv)).atomic(),
    client: kv,
    // The fields of the client, such as `cluster` and `series`.
    ...Object.fromEntries(Object.entries(kv)),
    typed: kv.typed(json()),
    index: kv.typed(json()).index(["a"]),
    transaction: kv.txn(),
    mirror: await kv.mirror(),
    lease: await kv.lease("1d"),
    leadership: await kv.campaign("a", "v"),
    jobs: kv.jobs("mail"),
    group: kv.jobs("mail").group("g"),
    queues: kv.queues({ prefix: "t/" }),
    stream: kv.stream("s"),
    streams: kv.streams({ prefix: "t/" }),
    addedJob: await kv.jobs("mail").add("x"),
    job: await kv.jobs("mail").take(),
    worker: Object.fromEntries(
      Object.entries(kv.jobs("none").work(() => {}, { signal: AbortSignal.abort() })),
    ),
    objects: kv.objects(servedKind),
  };
}

function functionsOf(value: unknown, owner = value): string[] {
  if (value === Object.prototype || value === session.Store.prototype) return [];
  const own = Object.entries(Object.getOwnPropertyDescriptors(value))
    .filter(
      ([name, member]) =>
        typeof (member.set ? member.get?.call(owner) : member.value) === "function" &&
        !/^(?:_|constructor$)/.test(name),
    )
    .map(([name]) => name);
  return [...own, ...functionsOf(Object.getPrototypeOf(value), owner)];
}

test("each public function has a case, or is known not to write", async () => {
  const exports = await clientExports();
  let found: string[] = [];
  await simulate(oneNode, async ({ kv }) => {
    const owners = Object.entries({ exports, ...(await publicObjects(kv)) });
    found = owners.flatMap(([owner, value]) =>
      functionsOf(value).map((name) => `${owner}.${name}`),
    );
  });
  const listed = [
    ...Object.keys({ ...clientWrites, ...adapterWrites }).map((name) => name.replace(/,.*/, "")),
    ...Object.entries(withoutWrites).flatMap(([owner, names]) =>
      names.split(" ").map((name) => `${owner}.${name}`),
    ),
  ];
  const unlisted = found.filter((name) => !listed.includes(name));
  assert.equal(unlisted, [], "give each function a case, or add it to `withoutWrites`");
  assert.equal(
    listed.filter((name) => !found.includes(name)),
    [],
    "these functions are gone",
  );
});

test.run();
