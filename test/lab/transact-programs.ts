/** Plain programs that take order lines from a stock: a table, and a generator. Each line takes one item of 100. */

import * as assert from "uvu/assert";
import { json, KvError, type Tx } from "../../client/client.ts";
import type { Lab } from "../../lab/simulate.ts";
import { SeededRandom } from "../../lab/world/random.ts";

type Task = () => Promise<unknown>;
type Read = (key: string) => Promise<number>;
export type Way = (lab: Lab, act: (tx: Tx) => unknown) => Promise<unknown>;

const stockOf = ({ kv }: Lab) => kv.typed(json<{ left: number }>(), "stock/");

async function inOrder(...tasks: Task[]): Promise<void> {
  for (const task of tasks) await task();
}

const atOnce = (...tasks: Task[]) => Promise.all(tasks.map((task) => task()));

function inPool(...tasks: Task[]) {
  const work = async () => {
    for (let task = tasks.shift(); task; task = tasks.shift()) await task();
  };
  return atOnce(work, work);
}

/** Runs two tasks at a time. As in `p-limit`, the end of one task starts the next. */
function limited(...tasks: Task[]) {
  const waiting: (() => void)[] = [];
  return Promise.all(
    tasks.map((task, at) =>
      new Promise<void>((start) => (at < 2 ? start() : waiting.push(start)))
        .then(task)
        .finally(() => waiting.shift()?.()),
    ),
  );
}

function partsOf(lab: Lab, tx: Tx) {
  const stock = stockOf(lab);
  const pause = (ms: number) => (ms > 0 ? lab.sleep(ms) : undefined);
  const get: Read = async (key) => (await tx.get(stock, key))?.left ?? NaN;
  const late: Read = (key) => Promise.resolve(key).then(get);
  const paired: Read = async (key) => (await Promise.all([get(key), get("other")]))[0];
  const listed: Read = async (key) =>
    (await tx.list(stock)).find((each) => each.key === key)?.value.left ?? NaN;
  const put = (left: number, key = "a") => tx.put(stock, key, { left });
  const look =
    (read = get, key = "a") =>
    () =>
      read(key);
  /** `ms` pass between the read and the put. */
  const take =
    (ms = 0, read = get, key = "a") =>
    async () => {
      const left = await read(key);
      if (ms > 0) await pause(ms);
      put(left - 1, key);
    };
  const takeAndLook =
    (ms = 0, read = get, key = "a") =>
    () =>
      inOrder(take(ms, read, key), look(read, key));
  const after = (ms: number, task: Task) => async () => (await pause(ms), task());
  return { get, late, paired, listed, put, look, take, takeAndLook, after, pause };
}

type Program = (parts: ReturnType<typeof partsOf>) => Promise<unknown>;
const four = (task: Task) => [task, task, task, task];

/** Each would lose an update. */
const faulty: Program[] = [
  ({ take }) => atOnce(...four(take())),
  ({ take }) => limited(...four(take())),
  ({ take }) => inPool(...four(take())),
  ({ take }) => limited(take(10), take(25), take(30), take(30)),
  ({ take }) => inPool(take(10), take(25), take(30), take(30)),
  ({ take, late }) => inPool(take(10, late), take(25, late), take(30, late)),
  ({ take, paired }) => inPool(take(10, paired), take(25, paired), take(30, paired)),
  ({ take, after }) => atOnce(take(300), after(200, take(300)), after(400, take(300))),
  ({ take, after, late }) =>
    atOnce(take(300, late), after(200, take(300, late)), after(400, take(300, late))),
  ({ take, look }) => inPool(take(10), take(30), look()),
  ({ take, look }) => limited(take(30), take(10), look()),
  ({ takeAndLook }) => atOnce(takeAndLook(), takeAndLook()),
  ({ takeAndLook }) => atOnce(takeAndLook(30), takeAndLook(10)),
  ({ takeAndLook, late, look }) =>
    inOrder(look(), () => atOnce(takeAndLook(10, late), takeAndLook(30, late))),
  ({ take, look, listed }) => inPool(take(100, listed), take(300, listed), look()),
  ({ take, put }) => atOnce(take(), async () => put(50)),
];

/** Only the asynchronous context tells these from a loop that validates and a loop that applies. */
const faultyByContext: Program[] = [
  ({ take, look, after }) => atOnce(take(300), after(200, take(300)), after(400, look())),
  ({ take, takeAndLook, after }) => atOnce(take(500), after(200, takeAndLook())),
  ({ take, takeAndLook, after }) => atOnce(after(1, take(500)), after(200, takeAndLook())),
];

/** Each with the stock that it leaves. */
const healthy: [Program, number][] = [
  [({ take, put }) => take()().then(() => put(7)), 7],
  [({ take }) => inOrder(...four(take())), 96],
  [({ take }) => inOrder(...four(take(10))), 96],
  [({ takeAndLook }) => inOrder(...four(takeAndLook())), 96],
  [({ take, look }) => inOrder(look(), look(), take(), take()), 98],
  [({ take, look, late }) => inOrder(look(), look(), take(0, late), take(0, late)), 98],
  [({ take, look, late }) => inOrder(look(late), look(late), take(), take(0, late)), 98],
  [({ take, look, late, after }) => inOrder(look(), after(1, take()), take(0, late)), 98],
  [({ take, look, listed }) => inOrder(look(listed), look(listed), take(), take()), 98],
  [({ take, look }) => inOrder(() => atOnce(...four(look())), take()), 99],
  [({ take, look }) => atOnce(look(), take(10), look()), 99],
  [({ take, get }) => inPool(take(10), take(10, get, "b")), 99],
  [({ take, after }) => atOnce(take(), after(300, take()), after(600, take())), 97],
];

/** Only the asynchronous context tells these from parallel parts. */
const healthyByContext: [Program, number][] = [
  [({ take, look }) => inOrder(() => atOnce(look(), look()), take(), take()), 98],
  [({ take, look, late }) => inOrder(() => atOnce(look(), look()), ...four(take(0, late))), 96],
];

/** The stocks of `a` and `b` after the program, or "rejected". */
async function outcomeOf(lab: Lab, way: Way, program: Program): Promise<string> {
  const stock = stockOf(lab);
  await Promise.all(["a", "b"].map((key) => stock.put(key, { left: 100 })));
  try {
    await way(lab, async (tx) => void (await program(partsOf(lab, tx))));
  } catch (error) {
    if (!KvError.is(error, "bad_request") || !error.message.includes("would undo")) throw error;
    assert.is(error.outcome, "not_applied");
    return "rejected";
  }
  return (await stock.getMany(["a", "b"])).map((entry) => entry?.value.left).join();
}

export async function checkTable(lab: Lab, way: Way, hasContext: boolean): Promise<void> {
  const wrong: string[] = [];
  const check = async (program: Program, expected: string) => {
    const outcome = await outcomeOf(lab, way, program);
    if (outcome.split(",")[0] !== expected) wrong.push(`${outcome}: ${String(program)}`);
  };
  for (const program of faulty.concat(hasContext ? faultyByContext : []))
    await check(program, "rejected");
  for (const [program, left] of healthy) await check(program, String(left));
  for (const [program, left] of healthyByContext)
    await check(program, hasContext ? String(left) : "rejected");
  assert.is(wrong.length, 0, wrong.join("\n"));
}

/**
 * A drawn program has the result of its lines in order, or it is rejected. In order, it is never rejected.
 * Parallel lines have reads without a put only if the context shows the read of each put, because nothing else can tell them apart.
 */
export async function checkDrawn(lab: Lab, count: number, hasContext: boolean): Promise<void> {
  const schedules = { inOrder, atOnce, inPool, limited };
  const wrong: string[] = [];
  let rejected = 0;
  for (let seed = 1; seed <= count; seed++) {
    const random = new SeededRandom(seed);
    const pick = <const T>(...all: T[]): T => random.pick(all);
    const schedule = pick("inOrder", "atOnce", "inPool", "limited");
    const hasLateReads = pick(true, false);
    const hasLooks = schedule === "inOrder" || (hasContext && !hasLateReads);
    const validates = pick(true, false);
    const lines = Array.from(
      { length: pick(2, 3, 4, 6) },
      () =>
        ({
          key: pick("a", "a", "b"),
          kind: hasLooks ? pick("take", "take", "look", "takeAndLook") : "take",
          read: pick("get", "paired", hasLateReads ? "late" : "get"),
          startMs: pick(0, 0, 0, 5, 20, 60),
          workMs: pick(0, 0, 3, 15, 50),
        }) as const,
    );
    const outcome = await outcomeOf(
      lab,
      ({ kv }, act) => kv.transact(act),
      async (parts) => {
        if (validates) for (const { key, read } of lines) await parts[read](key);
        const tasks = lines.map(({ key, kind, read, startMs, workMs }) => {
          const task =
            kind === "look" ? parts.look(parts[read], key) : parts[kind](workMs, parts[read], key);
          return startMs === 0 ? task : parts.after(startMs, task);
        });
        await schedules[schedule](...tasks);
      },
    );
    const leftOf = (key: string) =>
      100 - lines.filter((line) => line.key === key && line.kind !== "look").length;
    if (outcome === "rejected" && schedule !== "inOrder") rejected++;
    else if (outcome !== ["a", "b"].map(leftOf).join())
      wrong.push(`seed ${seed}: ${outcome} ${JSON.stringify({ schedule, validates, lines })}`);
  }
  assert.is(wrong.length, 0, `${wrong.length} wrong\n${wrong.slice(0, 3).join("\n")}`);
  assert.ok(rejected > count / 10, `only ${rejected} programs have a race`);
}
