/** Objects in a keyspace with shards, in simulated time: called inside a service, and by a client. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import { shardOfRevision } from "../../../client/wire/shard-key.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import { changesOf, type ObjectChange } from "../../../node/service/changes.ts";
import { object } from "../../../client/objects/object.ts";
import { must } from "../../../server/base/assert.ts";

const diary = object(
  "diary",
  { count: 0 },
  {
    add({ state, rows }, key?: string) {
      rows.set(`{${++state.count}}`, key ?? null);
      return rows.list().length;
    },
    send(self, key: string) {
      self.also(key, ++self.state.count);
    },
  },
);

const options = { objects: [diary], keyspace: { shards: 4 }, nodes: 5, seeds: 1 };
const ids = Array.from({ length: 12 }, (_, at) => `id-${at}`);

/** The object on each node, and in a client. */
const stubsOf = (lab: Lab, id: string) => [
  ...lab.nodes.map((node) => node.get(diary, id)),
  lab.kv.object(diary, id),
];

const failureOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "",
    (error: unknown) =>
      KvError.is(error) ? `${error.code}, ${error.outcome}: ${error.message}` : String(error),
  );

test("objects are spread by id, and all callers of one take turns", () =>
  simulate(options, async (lab) => {
    const shards = new Set<number>();
    for (const id of ids) {
      const stubs = stubsOf(lab, id);
      const lengths = await Promise.all(stubs.map((stub) => stub.add()));
      assert.equal(
        lengths.sort((a, b) => a - b),
        [1, 2, 3, 4, 5, 6],
      );
      shards.add(shardOfRevision(must(await lab.kv.get(`diary/${id}`), "it is stored").revision));
    }
    assert.is(shards.size, 4);
  }));

test("`also` needs the shard key of the object, and its failure concerns no other call", () =>
  simulate(options, async (lab) => {
    for (const [at, stub] of stubsOf(lab, "ada").entries()) {
      const keys = [`mail/{diary/ada}/${at}`, "mail/ada", `diary/ada/${at}`];
      const [first, second, third] = await Promise.all(
        keys.map((key) => failureOf(stub.send(key))),
      );
      assert.equal([first, third], ["", ""]);
      assert.match(second ?? "", /^cross_shard, not_applied: .*diary\/ada.*mail\/ada/);
    }
    assert.is(await lab.kv.count({ prefix: "mail/" }), 6);
    assert.is((await lab.kv.get("diary/ada"))?.text(), '{"count":12}');
  }));

test("an id with a brace is rejected only in a keyspace with shards", async () => {
  await simulate(options, async (lab) => {
    for (const stub of ["a{b}", "a{", "}"].flatMap((id) => stubsOf(lab, id)))
      assert.match(await failureOf(stub.add()), /^bad_request, not_applied: .* without \{ and \}$/);
    assert.is(await lab.kv.count(), 0);
  });
  await simulate({ ...options, keyspace: { shards: 1 }, nodes: 3 }, async (lab) => {
    for (const stub of stubsOf(lab, "a{b}")) assert.is(await failureOf(stub.add()), "");
  });
});

test("objects are rejected if the shard depth is not 2", async () => {
  for (const shardDepth of [1, 3]) {
    await simulate({ ...options, keyspace: { shards: 2, shardDepth } }, async (lab) => {
      const said = `bad_request, not_applied: objects need the shard depth 2, and this keyspace has ${shardDepth};`;
      for (const stub of stubsOf(lab, "ada")) assert.match(await failureOf(stub.add()), said);
      assert.is(await lab.kv.count(), 0);
    });
  }
});

type DiaryChange = ObjectChange<typeof diary.initial>;

async function taken(changes: AsyncIterator<DiaryChange>, count: number): Promise<DiaryChange[]> {
  const found: DiaryChange[] = [];
  while (found.length < count) found.push((await changes.next()).value as DiaryChange);
  return found;
}

const summaryOf = (changes: readonly DiaryChange[]): string[] =>
  changes.map(({ id, state }) => `${id} ${state.count}`).sort();

test("the changes of all shards come once, also after a break and after a compaction", () =>
  simulate(options, async (lab) => {
    const addToAll = async () => {
      for (const id of ids) await lab.get(diary, id).add();
    };
    const allAt = (count: number): string[] => ids.map((id) => `${id} ${count}`).sort();
    await addToAll();
    await lab.sleep("1s");
    const [ofAll, ofOne] = [
      changesOf(lab.kv, { kind: diary }),
      changesOf(lab.kv, { kind: diary }, { id: "id-1" }),
    ];
    const waits = [taken(ofAll, 5), taken(ofOne, 1)] as const;
    await lab.sleep("1s");
    await addToAll();
    const [first, one] = await Promise.all(waits);
    assert.equal(summaryOf(one), ["id-1 2"]);
    const resumed = changesOf(
      lab.kv,
      { kind: diary },
      { since: must(first.at(-1)?.revisions, "shards") },
    );
    const rest = await taken(resumed, ids.length - first.length);
    assert.equal(summaryOf([...first, ...rest]), allAt(2));
    await Promise.all([ofAll, ofOne, resumed].map((changes) => changes.return()));

    await addToAll();
    await lab.sleep("1s");
    for (const { kv } of lab.nodes)
      await kv
        .shardOf("diary/id-1")
        .request({ method: "POST", path: "/v1/compact" }, { idempotencyKey: false });
    const since = must(rest.at(-1)?.revisions, "there are shards");
    assert.match(await failureOf(lab.kv.watch({ since }).next()), "compacted");
    const late = changesOf(lab.kv, { kind: diary }, { since });
    assert.equal(summaryOf(await taken(late, ids.length)), allAt(3));
    await lab.get(diary, "id-0").add();
    assert.equal(summaryOf(await taken(late, 1)), ["id-0 4"]);
    await late.return();
  }));

test.run();
