/** A method deletes its object, or lets it expire. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { deletionPlace, objectDeletionOf, tombstone } from "../../../client/objects/call-rows.ts";
import { FetchedData } from "../../../client/objects/fetched-data.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { ObjectsInUse } from "../../../client/objects/objects-in-use.ts";
import { simulate, type Lab } from "../../../lab/simulate.ts";
import { alarmOf, desk, keysOn, numberOf, placesOn, scriptOn } from "./scripted-objects.ts";
import { watchedScriptOn, type Desk } from "./scripted-objects.ts";

const alone = { nodes: 1, seeds: 1 };
const deletion = deletionPlace("desk", "one");

function fill(self: Desk): void {
  self.state.count = 5;
  self.rows.set("row", 1);
  self.alarms.set("ring", { delay: 0 }, "add");
  self.alarms.set("later", { delay: "1h" }, "add");
}

const contentOf = ({ state, rows, alarms }: Desk) => [
  ...[state.count, rows.list().length, alarms.get("later") !== undefined],
];

/** Leaves the tombstone, as a process does that dies after the deletion. */
async function bury(lab: Lab): Promise<void> {
  await lab.kv
    .txn()
    .do(...objectDeletionOf(deletion, Date.now()))
    .commit();
}

test("a deleted object leaves only its other keys, messages and jobs", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    await run((self) => [fill(self), self.expire("1d")]);
    const result = await run((self) => {
      self.delete();
      self.expire("1h");
      self.rows.set("last", 1);
      self.also("farewell", 1);
      self.send("other", "x")["note"]?.();
      self.addJob("mail", 1);
      return self.state.count;
    });
    assert.equal([result, await keysOn(lab.kv)], [5, []]);
    const folders = (await keysOn(lab.kv, "")).map((key) => key.split("/")[0]);
    assert.equal(folders, ["farewell", "other", "other"]);
    assert.is((await lab.kv.jobs("mail").status()).due, 1);
  }));

test("the calls after a deletion in one batch see a new object", () =>
  simulate(alone, async (lab) => {
    const { run } = scriptOn(lab.kv);
    const calls = [fill, contentOf, (self: Desk) => self.delete(), contentOf];
    const [, before, , after] = await Promise.all(calls.map((action) => run(action)));
    assert.equal([before, after, await keysOn(lab.kv)], [[5, 1, true], [0, 0, false], []]);
  }));

test("a call, an alarm or the deletion finishes what a dead process has begun", () =>
  simulate(alone, async (lab) => {
    const { run, fire } = scriptOn(lab.kv);
    const finishers = [
      [() => run(contentOf), [0, 0, false]],
      [() => fire(alarmOf("ring")), { is: "gone" }],
      [() => fire(deletion), { is: "done" }],
    ] as const;
    for (const [finish, expected] of finishers) {
      await run(fill);
      await bury(lab);
      assert.equal([await finish(), await keysOn(lab.kv)], [expected, []]);
    }
  }));

test("a deletion succeeds although its rows cannot be removed yet", () =>
  simulate(alone, async (lab) => {
    const { run } = watchedScriptOn(lab.kv, (count) => {
      if (count === 3) throw new Error("the nodes are down");
    });
    await run(fill);
    await run((self) => self.delete());
    assert.is((await lab.kv.get("desk/one"))?.text(), tombstone);
    assert.equal([await run(contentOf), await keysOn(lab.kv)], [[0, 0, false], []]);
  }));

test("an object expires after its last delay, unless that is cancelled", () =>
  simulate(alone, async (lab) => {
    const { run, fire } = scriptOn(lab.kv);
    await run((self) => [fill(self), self.expire("1s")]);
    await run(({ expire }) => expire(null));
    assert.not((await placesOn(lab.kv)).some(({ type }) => type === "deletion"));
    await run(({ expire }) => expire("1s"));
    await run(({ expire }) => expire("5s"));
    await lab.sleep("3s");
    assert.equal([await fire(deletion), await run(contentOf)], [{ is: "gone" }, [5, 1, true]]);
    await lab.sleep("3s");
    assert.equal([await fire(deletion), await keysOn(lab.kv)], [{ is: "done" }, []]);
  }));

for (const isWrite of [false, true]) {
  test(`a ${isWrite ? "write" : "read"} does not mix no state with the rows of a short life`, () =>
    simulate(alone, async (lab) => {
      const { kv } = lab;
      const other = scriptOn(kv);
      let hasLived = false;
      // The object is made and deleted after the script has read its state.
      const get = async (key: string) => {
        if (key !== "desk/one/row" || hasLived) return kv.get(key);
        hasLived = true;
        await other.run(fill);
        const row = await kv.get(key);
        await other.run((self) => self.delete());
        return row;
      };
      const objects = new ObjectsInUse({
        ...{ kv, warn: assert.unreachable, clock: { monotonicMs: () => lab.now } },
        data: () => new FetchedData({ get, list: (options) => kv.list(options) }),
      });
      const action = numberOf(({ state, rows }) => {
        if (isWrite) state.count++;
        return rows.get("row") ?? "no row";
      });
      assert.is(await objects.stub(desk as AnyKind, "one")["does"]?.(action), "no row");
      assert.ok(hasLived);
    }));
}

test.run();
