/** `examples/large-values.ts` under races and faults. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client } from "../../client/client.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { scopedTest } from "../e2e/scope.ts";
import { pageAt } from "../style/manual.ts";
import { until } from "../server/domains/jobs/lab/job-scene.ts";
import { loadRecipes } from "./recipe-code.ts";
import { relayedClient } from "./relayed-client.ts";

interface Recipe {
  readonly store: (name: string, value: Uint8Array) => Promise<void>;
  readonly load: (name: string) => Promise<Buffer | undefined>;
  readonly remove: (name: string) => Promise<void>;
  readonly cleanUp: (signal: AbortSignal) => Promise<void>;
}

const program = pageAt("examples/large-values.ts").text;

type On = (kv: Client) => Recipe;

interface RecipeOptions {
  readonly nodes?: number;
  readonly keyspace?: { readonly shards: number };
  /** Small parts keep a simulation short. */
  readonly partBytes?: number;
}

function recipe(
  name: string,
  run: (lab: Lab, on: On) => Promise<void>,
  { partBytes = 4, ...options }: RecipeOptions = {},
): void {
  scopedTest(name, async (scope) => {
    assert.match(program, "partBytes = 1 << 20;");
    const make = await loadRecipes<Recipe>(scope, [program.replace("1 << 20", String(partBytes))]);
    await simulate({ nodes: 1, seeds: 1, ...options }, (lab) =>
      run(lab, (kv) => make({ kv, json })),
    );
  });
}

/** A value of three parts, each of which tells its upload and its place. */
const valueOf = (upload: number): Buffer =>
  Buffer.from([0, 1, 2].flatMap((part) => [upload, part, upload, part]));

/** The key that names the upload, and three parts. */
const keysOfValue = 4;

/** Runs the worker until all cleanups have been due. */
async function cleanUpAll(lab: Lab, on: On): Promise<void> {
  await lab.skip("61m");
  const stop = new AbortController();
  const cleaning = on(lab.kv).cleanUp(stop.signal);
  await until(lab, async () => {
    const { due, later } = await lab.kv.jobs("{uploads}").count();
    return due + later === 0;
  });
  stop.abort();
  await cleaning;
}

/** A client that stops before its request with the number `stopAt`, from 0, until `resume` is called. */
function stoppingClient(lab: Lab, stopAt: number) {
  let requests = 0;
  let resume = (): void => {};
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  const { kv } = relayedClient(
    lab,
    async (_request, send) => {
      if (requests++ === stopAt) await resumed;
      return send();
    },
    { timeout: "10h" },
  );
  return { kv, resume, hasStopped: () => requests > stopAt };
}

/** An upload sends its key, its cleanup, three parts, a read and the swap. */
const requestsOfUpload = 7;

recipe(
  "values of any length read back, and a removal leaves no key",
  async (lab, on) => {
    const { store, load, remove } = on(lab.kv);
    assert.match(String(await store("", valueOf(1)).catch(String)), "needs a name");
    await store("a/b", valueOf(1));
    for (const length of [(2 << 20) + 1, 1 << 20, 0]) {
      const value = Buffer.alloc(length, `${length} bytes`);
      await store("a", value);
      assert.ok((await load("a"))?.equals(value));
    }
    await remove("a");
    assert.equal([await load("a"), await load("a/b")], [undefined, valueOf(1)]);
    await remove("a/b");
    assert.is(await lab.kv.count({ prefix: "file/" }), 0);
  },
  { partBytes: 1 << 20 },
);

async function race(lab: Lab, on: On): Promise<void> {
  const at = (number: number) => on(lab.nodes[number % 3]?.kv ?? lab.kv);
  await at(0).store("a", valueOf(99));
  const uploaded = new AbortController();
  const seen = new Set<number>();
  const reading = lab.times(3, async (reader) => {
    while (!uploaded.signal.aborted) {
      const value = await at(reader).load("a");
      assert.equal(value, valueOf(value?.[0] ?? 0));
      seen.add(value?.[0] ?? 0);
      await lab.sleep("1ms");
    }
  });
  const uploading = lab.times(20, async (upload) => {
    await lab.sleep(Math.floor(lab.random() * 100));
    await at(upload).store("a", valueOf(upload));
  });
  await Promise.all([reading, uploading.finally(() => uploaded.abort())]);
  assert.ok(seen.size > 3, `the readers saw ${seen.size} values`);
  assert.is(await lab.kv.count({ prefix: "file/" }), keysOfValue);
  const last = await at(0).load("a");
  await cleanUpAll(lab, on);
  assert.equal([await at(0).load("a"), await lab.kv.count()], [last, keysOfValue]);
}

recipe("20 concurrent uploads leave one value, and readers get whole values", race, { nodes: 3 });

recipe("concurrent uploads also work with shards", race, { nodes: 3, keyspace: { shards: 2 } });

recipe(
  "a reader whose value is replaced before any of its requests gets a whole value",
  async (lab, on) => {
    for (const stopAt of [0, 1, 2]) {
      await on(lab.kv).store("a", valueOf(1));
      const { kv, resume, hasStopped } = stoppingClient(lab, stopAt);
      const loading = on(kv).load("a");
      await until(lab, hasStopped);
      await on(lab.kv).store("a", valueOf(2));
      resume();
      assert.equal(await loading, valueOf(2));
    }
  },
);

recipe("an uploader that is killed before any of its requests leaks nothing", async (lab, on) => {
  await on(lab.kv).store("old", valueOf(1));
  for (let stopAt = 0; stopAt < requestsOfUpload; stopAt++) {
    for (const name of ["old", "new"]) {
      const { kv, hasStopped } = stoppingClient(lab, stopAt);
      on(kv)
        .store(name, valueOf(2))
        .catch(() => {});
      await until(lab, hasStopped);
      kv.close();
    }
  }
  assert.ok((await lab.kv.count({ prefix: "file/" })) > 20);
  await cleanUpAll(lab, on);
  const { load } = on(lab.kv);
  assert.equal([await load("old"), await load("new")], [valueOf(1), undefined]);
  assert.is(await lab.kv.count(), keysOfValue);
});

recipe("an uploader that wakes up after its time fails, and leaks nothing", async (lab, on) => {
  await on(lab.kv).store("a", valueOf(1));
  const uploaders = [];
  for (let stopAt = 1; stopAt < requestsOfUpload; stopAt++) {
    const { kv, resume, hasStopped } = stoppingClient(lab, stopAt);
    uploaders.push({ resume, ended: on(kv).store("a", valueOf(2)).catch(String) });
    await until(lab, hasStopped);
  }
  await cleanUpAll(lab, on);
  for (const { resume, ended } of uploaders) {
    resume();
    assert.match(String(await ended), "has timed out");
  }
  assert.is(await lab.kv.count({ prefix: "file/" }), keysOfValue);
  assert.equal(await on(lab.kv).load("a"), valueOf(1));
});

recipe("a removal ends the uploads in flight, and leaves none of their parts", async (lab, on) => {
  const { kv, resume, hasStopped } = stoppingClient(lab, 4);
  const ended = on(kv).store("a", valueOf(1)).catch(String);
  await until(lab, hasStopped);
  await on(lab.kv).remove("a");
  resume();
  assert.match(String(await ended), "was removed");
  assert.is(await lab.kv.count({ prefix: "file/" }), 0);
});

test.run();
