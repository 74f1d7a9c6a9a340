/** `kv/testing`: what a story can do with a simulated cluster, and how its failure is told. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../client/client.ts";
import { simulate, StoryFailure, type Story } from "../../lab/simulate.ts";
import { runStory } from "../../lab/story-run.ts";
import { object, Refusal } from "../../client/objects/object.ts";

const counter = object(
  "counter",
  { value: 0 },
  {
    add: (self, by: number = 1) => (self.state.value += by),
    get: (self) => self.state.value,
    refuse: () => {
      throw new Refusal("not today");
    },
  },
);

async function failureOf(story: Story, options = {}): Promise<StoryFailure> {
  try {
    await simulate({ seeds: 1, ...options }, story);
  } catch (error) {
    if (error instanceof StoryFailure) return error;
    throw error;
  }
  throw new Error("the story does not fail");
}

/** Counts while leaders lose their power. No answered call may be lost, and none may count twice. */
const counting: Story = async (lab) => {
  let [sure, unknown] = [0, 0];
  const visitors = lab.times(4, async () => {
    for (let call = 0; call < 20; call++) {
      await lab
        .get(counter, "visits")
        .add()
        .then(
          () => sure++,
          () => unknown++,
        );
      await lab.sleep(10 + 90 * lab.random());
    }
  });
  for (let cycle = 0; cycle < 2; cycle++) {
    await lab.sleep("300ms");
    const { leader } = lab;
    leader.kill();
    await lab.sleep("2s");
    leader.start();
  }
  await visitors;
  const value = await lab.get(counter, "visits").get();
  assert.ok(value >= sure && value <= sure + unknown, `${value}, ${sure} and ${unknown}`);
  assert.ok(sure > 40, `${sure} and ${unknown}`);
};

test("no answered call of an object is lost when leaders lose their power", () =>
  simulate({ objects: [counter], seeds: 4 }, counting));

test("a seed gives the same run again, and another seed gives another run", async () => {
  const play = (seed: number) =>
    runStory({ seed, nodeCount: 3, kinds: [counter] as never }, counting);
  const [first, again, other] = [await play(7), await play(7), await play(8)];
  assert.is(first.failure, null);
  assert.equal(again, first);
  assert.is.not(other.hash, first.hash);
});

test("a failure names the seed, the simulated time and the reason", async () => {
  let runs = 0;
  const failure = await failureOf(
    async (lab) => {
      await lab.sleep("4200ms");
      if (++runs === 3) throw new Error("311 visits, 312 were answered");
    },
    { seeds: 5 },
  );
  assert.is(
    failure.message,
    "seed 3 failed after 4.2 simulated seconds: 311 visits, 312 were answered\nrun it again with KV_SEED=3",
  );
  assert.is(failure.seed, 3);
});

test("an error in a part of the story that nothing waits for is a failure too", async () => {
  const failure = await failureOf(async (lab) => {
    const counted = lab.sleep("1s").then(() => {
      throw new Error("too few");
    });
    await lab.sleep("1h");
    await counted;
  });
  assert.match(failure.message, "seed 1 failed after 1.0 simulated seconds: too few");
});

test("KV_SEED selects one seed", async () => {
  const seeds: number[] = [];
  process.env["KV_SEED"] = "17";
  try {
    await simulate({ seeds: 3 }, async (lab) => void seeds.push(lab.seed));
  } finally {
    delete process.env["KV_SEED"];
  }
  assert.equal(seeds, [17]);
});

test("a story in which nothing can happen any more is reported", async () => {
  const { message } = await failureOf(() => new Promise(() => {}));
  assert.match(message, "nothing can happen any more");
});

test("timers and clocks of a story are simulated, and real ones come back", async () => {
  const realStart = performance.now();
  const { setTimeout: realTimeout, Date: RealDate } = globalThis;
  await simulate({ seeds: 1 }, async (lab) => {
    const [startMs, startDate] = [performance.now(), Date.now()];
    await new Promise((resolve) => setTimeout(resolve, 3_600_000));
    assert.is(Math.round(performance.now() - startMs), 3_600_000);
    assert.ok(Math.abs(new Date().getTime() - startDate - 3_600_000) <= 1);
    assert.is(Math.round(lab.now), 3_600_000);
    const signal = AbortSignal.timeout(100);
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    assert.is((signal.reason as Error).name, "TimeoutError");
  });
  assert.is(globalThis.setTimeout, realTimeout);
  assert.is(globalThis.Date, RealDate);
  assert.ok(performance.now() - realStart < 1_800_000);
});

test("acknowledged writes survive a power failure of all nodes", () =>
  simulate({ seeds: 3 }, async (lab) => {
    const { revision } = await lab.kv.put("greeting", "hello");
    for (const node of lab.nodes) node.kill();
    assert.equal(
      lab.nodes.map(({ isRunning }) => isRunning),
      [false, false, false],
    );
    for (const node of lab.nodes) node.start();
    const found = await lab.kv.get("greeting");
    assert.equal([found?.text(), found?.revision], ["hello", revision]);
  }));

test("a node without the majority takes no writes until the partition heals", () =>
  simulate({ seeds: 2 }, async (lab) => {
    const { leader } = lab;
    const others = lab.nodes.filter((node) => node !== leader);
    lab.partition(
      [leader.id],
      others.map(({ id }) => id),
    );
    const refused = await leader.kv.put("a", "1").catch((error: unknown) => error);
    assert.instance(refused, KvError);
    await lab.kv.put("a", "2");
    assert.ok(others.includes(lab.leader));
    lab.heal();
    assert.is((await leader.kv.get("a"))?.text(), "2");
  }));

test("a partition of nodes that do not exist is rejected", async () => {
  const ids = await failureOf(async (lab) => lab.partition([0], [1, 2]));
  assert.match(ids.message, "there is no node 0; the nodes are 1 to 3");
  const groups = await failureOf(async (lab) => lab.partition([1, 2], [2, 3]));
  assert.match(groups.message, "a node is in one group at most");
});

test("a story that is not async may end at once", () =>
  simulate({ seeds: 1 }, (() => {}) as unknown as Story));

test("slow and full disks delay and refuse writes", () =>
  simulate({ seeds: 1 }, async (lab) => {
    const put = async (): Promise<number> => {
      const startMs = lab.now;
      await lab.kv.put("a", "1");
      return lab.now - startMs;
    };
    assert.ok((await put()) < 20);
    for (const node of lab.nodes) node.slowDisk("50ms");
    assert.ok((await put()) >= 50);
    lab.heal();
    for (const node of lab.nodes) node.fullDisk();
    const large = "x".repeat(100_000);
    const refused = await lab.kv.put("b", large).catch((error: unknown) => error);
    assert.is((refused as KvError).code, "no_space");
    lab.heal();
    // The leader believes a report of a full disk for two seconds.
    await lab.sleep("5s");
    await lab.kv.put("b", large);
  }));

test("a watch sees the changes in their order", () =>
  simulate({ seeds: 2 }, async (lab) => {
    const seen: string[] = [];
    const watching = (async () => {
      for await (const { key } of lab.kv.watch({ prefix: "k" })) if (seen.push(key) === 5) return;
    })();
    await lab.sleep("1s");
    for (let at = 0; at < 5; at++) await lab.kv.put(`k${at}`, "v");
    await watching;
    assert.equal(seen, ["k0", "k1", "k2", "k3", "k4"]);
  }));

test("a paused node answers when the pause is over", () =>
  simulate({ seeds: 1 }, async (lab) => {
    const node = lab.nodes.find(({ id }) => id !== lab.leader.id) ?? lab.leader;
    node.pause("5s");
    const startMs = lab.now;
    await node.kv.get("a");
    assert.ok(lab.now - startMs >= 4_999);
  }));

test("a method gets its arguments as they were at the call, also on a paused node", () => {
  const echo = object("echo", {}, { of: (_self, list: number[]) => list });
  return simulate({ seeds: 1, objects: [echo] }, async (lab) => {
    lab.leader.pause("100ms");
    const list = [1];
    const answer = lab.leader.get(echo, "a").of(list);
    list.push(2);
    assert.equal(await answer, [1]);
  });
});

test("objects refuse, and have to be named", () =>
  simulate({ seeds: 1, objects: [counter] }, async (lab) => {
    const refused = await lab
      .get(counter, "a")
      .refuse()
      .catch((error: unknown) => error);
    assert.instance(refused, Refusal);
    const unnamed = object("unnamed", {}, { run: () => 1 });
    assert.throws(() => lab.get(unnamed, "a"), /add unnamed to `objects`/);
    const { leader } = lab;
    leader.kill();
    const down = await leader
      .get(counter, "a")
      .add()
      .catch((error: unknown) => error);
    assert.match(String(down), `node ${leader.id} is down`);
  }));

/** Calls methods in this program, and over HTTP at the same time, while the leader changes. */
test("a client without a node calls objects, and simulated nodes answer calls over HTTP", () =>
  simulate({ seeds: 3, objects: [counter] }, async (lab) => {
    const shared = lab.kv.object(counter, "shared");
    const overHttp = async (): Promise<void> => {
      const path = "/v1/objects/counter/shared/add";
      await lab.kv.request({ method: "POST", path, headers: {}, body: "" });
    };
    const work = lab.times(12, async (number) => {
      for (let call = 0; call < 3; call++) await (number % 2 === 0 ? shared.add() : overHttp());
    });
    await lab.sleep("5ms");
    const { leader } = lab;
    leader.kill();
    await lab.sleep("2s");
    leader.start();
    await work;
    assert.is(await shared.get(), 36);
    const refused = await shared.refuse().catch((error: unknown) => error);
    assert.instance(refused, Refusal);
    const unknown = lab.kv.request({ method: "POST", path: "/v1/objects/house/a/add" });
    const missing = await unknown.catch((error: unknown) => error);
    assert.match(String(missing), "this node has no objects of the kind house");
  }));

test("wrong options are refused before anything runs", async () => {
  for (const wrong of [{ seeds: 0 }, { seeds: 1.5 }, { nodes: 8 }, { nodes: -1 }]) {
    const error = await simulate(wrong, async () => {}).catch((reason: unknown) => reason);
    assert.match(String(error), "use a whole number from 1 to");
  }
});

test.run();
