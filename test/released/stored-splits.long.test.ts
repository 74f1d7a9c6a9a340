/** The backup of each release can be split. The new keyspace has the data of an ordinary restore. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../client/client.ts";
import { textOf } from "../../client/values/bytes.ts";
import { restore } from "../../cmd/directory/restore.ts";
import { NodeSettings } from "../../node/config/node-settings.ts";
import { scopedTest } from "../e2e/scope.ts";
import { freeMember } from "../node/shards/managed-nodes.ts";
import { splitScene } from "../node/shards/split-scene.ts";
import { flowReads } from "./stored-4fffa1e9.ts";
import type { ListedRow } from "./stored-5eab9d2.ts";
import { splitReads } from "./stored-b7abc4ed.ts";
import { recordReads } from "./stored-be4df904.ts";
import { keyspaceSamples } from "./stored-keyspaces.ts";
import { unpackStored } from "./stored-scene.ts";

/** From 2b670db5 on, `default` needs one shard: it has Deno KV, or a queue without a tag. */
const samples = [
  { release: "5eab9d2", name: "backup.sqlite", counts: { default: 3 }, reads: [] } as const,
  { release: "2b670db5", name: "backup.sqlite", counts: { default: 1 }, reads: [] } as const,
  ...keyspaceSamples.map(([release, { reads }]) => ({
    release,
    name: "backup.tar",
    counts: { default: 1, shop: 6 },
    reads,
  })),
  {
    release: "b7abc4ed",
    name: "backup.tar",
    counts: { default: 1, shop: 6 },
    reads: splitReads({ hasLater: false }),
  } as const,
  {
    release: "4fffa1e9",
    name: "backup.tar",
    counts: { default: 1, shop: 6 },
    reads: flowReads({ hasLater: false }),
  } as const,
  {
    release: "be4df904",
    name: "backup.tar",
    counts: { default: 1, shop: 6 },
    reads: recordReads("copy"),
  } as const,
];

/** These fields depend on the shard, or on the time of the request. */
const changing = /^(?:revisions?|createRevision|lease|token|\w+Ms)$/;

async function read(kv: Client, path: string): Promise<unknown> {
  const { body } = await kv.open({ method: "GET", path });
  return JSON.parse(await new Response(body).text(), (name, value: unknown) =>
    changing.test(name) ? typeof value : value,
  );
}

interface Page {
  readonly rows: readonly (ListedRow & { readonly expiresAtMs?: number })[];
  readonly cursor?: string;
}

/** With `jobs`, a list has the jobs and the data of queues, whether the migration has moved them or not. */
async function contentOf(kv: Client): Promise<unknown[]> {
  const content: unknown[] = [];
  for (let after = ""; ;) {
    const answer = await kv.request({ method: "GET", path: `/v1/kv?jobs=true${after}` });
    const { rows, cursor } = JSON.parse(textOf(answer.bytes)) as Page;
    for (const { key, value, valueBase64, contentType, expiresAtMs } of rows)
      content.push([key, value, valueBase64, contentType, expiresAtMs]);
    if (cursor === undefined) return content;
    after = `&cursor=${encodeURIComponent(cursor)}`;
  }
}

for (const { release, name, counts, reads } of samples) {
  scopedTest(`a backup of ${release} is split`, async (scope) => {
    const file = join(unpackStored(scope, release), name);
    const [cluster, dataDir] = [await freeMember(1), join(scope.temporaryDirectory(), "new")];
    const plan = new NodeSettings({ cluster }, {}).value("cluster");
    await restore({ file, dataDir, plan, keepsTokens: true, keepsTtls: true });
    const [plain, { kv, split }] = [
      await splitScene(scope, { cluster, dataDir }),
      await splitScene(scope),
    ];
    for (const [source, shards] of Object.entries(counts)) {
      assert.match(
        await split(file, { name: `new-${source}`, source, shards, keepTtls: true }),
        /^ok.*cannot tell.*from another cluster$/s,
      );
      const moved = kv.keyspace(`new-${source}`);
      assert.equal(await contentOf(moved), await contentOf(plain.kv.keyspace(source)));
      await moved.put("later", "", { ttl: "1h" });
    }
    for (const request of reads) {
      const [, path] =
        /^\/keyspaces\/shop(\/v1\/(?:series|locks|elections|jobs|indexes).*)/.exec(request.path) ??
        [];
      if (path === undefined || "status" in request) continue;
      assert.equal(
        await read(kv.keyspace("new-shop"), path),
        await read(plain.kv.keyspace("shop"), path),
        path,
      );
    }
  });
}

test.run();
