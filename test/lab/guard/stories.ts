/** Slow, endless and deadly code on three simulated nodes. The seed chooses the story, the times, and the ways of the calls. */

import assert from "node:assert/strict";
import type { Job } from "../../../client/client.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { object } from "../../../client/objects/object.ts";
import type { Lab, LabNode } from "../../../lab/lab.ts";
import { runStory } from "../../../lab/story-run.ts";
import { Coverage } from "../../../lab/world/trace.ts";
import { failureLine } from "../../node/service/scripted-objects.ts";
import { endless, GuardWorld, spend, type Cost } from "./world.ts";

const task = object(
  "task",
  { count: 0 },
  {
    run({ state }, cost: Cost) {
      spend(cost);
      return ++state.count;
    },
    later: ({ alarms }, cost: Cost) => alarms.set("run", { delay: 500 }, "run", cost),
    count: ({ state }) => state.count,
  },
);

const pick = <T>(lab: Lab, items: readonly T[]): T =>
  items[Math.floor(lab.random() * items.length)] as T;

async function eventually(lab: Lab, what: string, holds: () => Promise<boolean> | boolean) {
  for (const endMs = lab.now + 300_000; !(await holds()); await lab.sleep(500))
    assert.ok(lab.now < endMs, `not within five minutes: ${what}`);
}

function assertOneNodeAtATime({ blocks }: GuardWorld): void {
  for (const a of blocks) {
    const b = blocks.find(
      (each) => each.node < a.node && each.fromMs < a.untilMs && a.fromMs < each.untilMs,
    );
    assert.ok(b === undefined, `two nodes are blocked: ${JSON.stringify([a, b])}`);
  }
}

/** Calls a healthy object while `fault` runs. Each call must succeed, and count once. */
async function besideHealthyCalls(world: GuardWorld, fault: Promise<unknown>): Promise<void> {
  const other = world.connect("60s").remote<typeof task>("task", "other");
  const isOver = fault.then(() => true);
  for (let count = 1; !(await Promise.race([isOver, world.lab.sleep(700)])); count++)
    assert.equal(await other.run(0), count);
}

async function alarmsFail(world: GuardWorld, count: number, cost: Cost): Promise<void> {
  const kv = world.connect("60s");
  await world.lab.times(count, (id) => kv.remote<typeof task>("task", `${id}`).later(cost));
  await eventually(world.lab, "the alarms fail", async () => {
    return (await Array.fromAsync(kv.objects("task").failed())).length === count;
  });
}

/** Returns the values of the jobs that have begun. The job `heavy` takes the next time of `heavyMs`. */
function workEverywhere({ lab, processes }: GuardWorld, heavyMs: number[]): string[] {
  const begun: string[] = [];
  const handler = (job: Job): Promise<void> => {
    begun.push(job.text());
    if (job.text() === "heavy") spend(heavyMs.shift() ?? 0);
    return lab.sleep(300);
  };
  const ttl = pick(lab, [2_000, 5_000, 10_000]);
  for (const process of processes.values()) process.work(handler, ttl);
  return begun;
}

const stories: Record<string, (world: GuardWorld, lab: Lab) => Promise<void>> = {
  async "healthy slow calls all succeed, and count once"(_world, lab) {
    const objectCount = pick(lab, [1, 4, 100]);
    const results = new Map<string, number[]>();
    await lab.times(10, async () => {
      for (let cycle = 0; cycle < 3; cycle++) {
        const id = `${Math.floor(lab.random() * objectCount)}`;
        const count = await lab.get(task, id).run(pick(lab, [1, 1, 20, 300, 800, 3_000]));
        results.set(id, [...(results.get(id) ?? []), count]);
      }
    });
    for (const [id, counts] of results) {
      assert.equal(new Set(counts).size, counts.length);
      assert.equal(await lab.get(task, id).count(), counts.length);
    }
  },

  async "an endless call that is retried runs once"(world, lab) {
    const one = world.connect(pick(lab, ["9s", "10s", "12s"])).remote<typeof task>("task", "a");
    const line = failureLine(one.run(endless));
    await besideHealthyCalls(world, line);
    assert.match(await line, /^internal: task\.run of "task\/a" did not return/);
    assert.equal(await one.run(1), 1);
    assert.equal(world.blocks.length, 1);
    assert.match(world.log.join("\n"), /node \d is blocked by task\.run of "task\/a"/);
  },

  async "endless calls on all nodes take turns"(world, lab) {
    const call = async (afterMs: number): Promise<void> => {
      await lab.sleep(afterMs);
      assert.match(await failureLine(lab.get(task, "a").run(endless)), /^(?:internal|overloaded)/);
    };
    const laterMs = pick(lab, [600, 7_000]);
    await besideHealthyCalls(
      world,
      lab.times(60, (at) => call(at === 0 ? 0 : laterMs)),
    );
    assertOneNodeAtATime(world);
    assert.ok(world.blocks.length < 15, `a backlog of ${world.blocks.length} calls has run`);
  },

  async "a method that loops for many objects still serves a healthy one"(world, lab) {
    const [busy, free] = lab.nodes.filter((node) => node !== lab.leader) as [LabNode, LabNode];
    const calls = lab.times(5, (id) => failureLine(busy.get(task, `${id}`).run(endless)));
    while (world.blocks.length < 5) {
      const startMs = lab.now;
      await free.get(task, "healthy").run(1);
      assert.ok(lab.now - startMs < 1_000, "the healthy call has waited");
      await lab.sleep(700);
    }
    await calls;
  },

  async "an object that one node has served goes on in the others"(world, lab) {
    const [busy, free] = lab.nodes.filter((node) => node !== lab.leader) as [LabNode, LabNode];
    await busy.get(task, "healthy").run(1);
    const calls = lab.times(5, (id) => failureLine(busy.get(task, `${id}`).run(endless)));
    await eventually(lab, "two calls were ended", () => world.blocks.length > 2);
    const startMs = lab.now;
    assert.equal(await free.get(task, "healthy").run(1), 2);
    assert.ok(lab.now - startMs < 1_000, "the healthy call has waited");
    await calls;
  },

  async "after an end, the calls that have piled up for an object take turns"(world, lab) {
    for (const node of lab.nodes) await node.get(task, "healthy").run(1);
    await failureLine(lab.get(task, "a").run(endless));
    await lab.sleep(1_000 + 2_000 * lab.random());
    await Promise.all(lab.nodes.map((node) => failureLine(node.get(task, "b").run(endless))));
    assertOneNodeAtATime(world);
  },

  async "a healthy call succeeds, however long another node is busy with its object"(_world, lab) {
    const [busy, free] = lab.nodes.filter((node) => node !== lab.leader) as [LabNode, LabNode];
    const calls = lab.times(1, async () => {
      for (let count = 0; count < 15; count++) await busy.get(task, "a").run(4_000);
    });
    await lab.sleep("1s");
    await free.get(task, "a").run(1);
    await calls;
    assert.equal(await free.get(task, "a").count(), 16);
  },

  async "a node that has restarted takes turns too"(world, lab) {
    await failureLine(lab.get(task, "a").run(endless));
    await lab.sleep("6s");
    for (const { id } of lab.nodes.slice(pick(lab, [0, 2]))) {
      world.processes.get(id)?.die(500);
      await lab.sleep("4s");
    }
    await Promise.all(lab.nodes.map((node) => failureLine(node.get(task, "a").run(endless))));
    assertOneNodeAtATime(world);
  },

  async "a method that never returns blocks one node, whatever its objects are"(world, lab) {
    await lab.times(6, async (id) => {
      await lab.sleep(id === 0 ? 0 : 600 + 8_000 * lab.random());
      await failureLine(lab.get(task, `${id}`).run(endless));
    });
    assertOneNodeAtATime(world);
  },

  async "endless alarms block one node at a time, once each"(world, lab) {
    const count = pick(lab, [1, 5]);
    await besideHealthyCalls(world, alarmsFail(world, count, endless));
    assertOneNodeAtATime(world);
    assert.equal(world.blocks.length, count);
  },

  async "an alarm runs while slow calls of its method keep another node busy"(_world, lab) {
    const busy = pick(
      lab,
      lab.nodes.filter((node) => node !== lab.leader),
    );
    const calls = lab.times(8, (id) => busy.get(task, `${id}`).run(2_000));
    await lab.sleep("1s");
    await lab.leader.get(task, "a").later(1);
    await lab.sleep(800);
    assert.equal(await lab.leader.get(task, "a").count(), 1);
    await calls;
  },

  async "a deadly call ends at most two processes"(world) {
    const line = failureLine(world.connect("60s").remote<typeof task>("task", "a").run("death"));
    await besideHealthyCalls(world, line);
    assert.match(await line, /^internal: the process has ended while task\.run/);
    assert.ok(world.deaths <= 2, `${world.deaths} deaths`);
  },

  async "a deadly alarm ends at most three processes"(world) {
    await besideHealthyCalls(world, alarmsFail(world, 1, "death"));
    assert.ok(world.deaths <= 3, `${world.deaths} deaths`);
  },

  async "an endless job blocks one node, and only that job fails"(world, lab) {
    const begun = workEverywhere(world, [endless, endless]);
    const kv = world.connect("15s");
    const values = ["a", "b", "c", "heavy", "d", "e", "f"];
    for (const value of values) await kv.jobs("mail").add(value, { retry: [100, 100] });
    await eventually(lab, "the queue is empty", async () => {
      const { due, later } = await kv.jobs("mail").count();
      return due + later === 0;
    });
    assert.equal(world.blocks.length, 1);
    assert.deepEqual(new Set(begun), new Set(values));
    const failed = await Array.fromAsync(kv.jobs("mail").list("failed"));
    assert.deepEqual(
      failed.map(({ value }) => new TextDecoder().decode(value)),
      ["heavy"],
    );
  },

  async "the slow job of a lost machine moves on"(world, lab) {
    const begun = workEverywhere(world, [8_000]);
    void world.connect("15s").jobs("mail").add("heavy");
    await lab.sleep(1_000 + 6_000 * lab.random());
    assert.equal(begun.length, 1);
    world.processes.get(world.blocks[0]?.node ?? 0)?.die(endless);
    await lab.sleep("20s");
    assert.equal(begun.length, 2);
  },
};

export const storyCount = Object.keys(stories).length;

export async function runGuardSeed(seed: number) {
  const [name = "", tell] = Object.entries(stories)[seed % storyCount] ?? [];
  const world = new GuardWorld();
  const options = {
    seed,
    nodeCount: 3,
    kinds: [task as unknown as AnyKind],
    guardOf: world.guardOf,
  };
  const { failure, storyMs, hash } = await runStory(options, async (lab) =>
    tell?.(world, (world.told = lab)),
  );
  const coverage = new Coverage();
  coverage.add(name);
  return {
    seed,
    hash,
    coverage,
    simulatedMs: storyMs,
    failure: failure && `${name}: ${String(failure.error)}`,
  };
}
