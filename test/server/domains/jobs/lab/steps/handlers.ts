/**
 * Draws handlers that combine steps, waits and work outside steps with plain promises, and judges their outcomes.
 *
 * The name of each decision's step has the decided value. So if a replay decides otherwise, the job commits a set of steps
 * that no single run has. The judge knows nothing of kv: it searches the schedules of one uninterrupted run.
 */

import { SeededRandom } from "../../../../../../lab/world/random.ts";

/** A `flaky` step fails once. A `bad` step fails in all of its attempts. A `lookup` is work outside steps, and then a step. */
type LeafOp = "step" | "flaky" | "bad" | "sleep" | "wait" | "lookup" | "children";
type BranchOp = "seq" | "all" | "race" | "any" | "catch" | "finally" | "nested" | "forget";

export interface Leaf {
  readonly id: string;
  readonly op: LeafOp;
  readonly ms: number;
  /** When a wait gets its signal. Null for never. */
  readonly signalMs: number | null;
}

export type Tree =
  | Leaf
  | { readonly id: string; readonly op: BranchOp; readonly a: Tree; readonly b: Tree };

export const leavesOf = (tree: Tree): Leaf[] =>
  "a" in tree ? [...leavesOf(tree.a), ...leavesOf(tree.b)] : [tree];

const innerLeaves = ["step", "flaky", "bad"] as const;
const leaves = [...innerLeaves, "step", "sleep", "wait", "wait", "lookup", "children"] as const;
const innerBranches = ["seq", "all", "race", "race", "any", "catch", "catch", "finally"] as const;
const branches = [...innerBranches, "race", "nested", "forget"] as const;

/** Each fourth seed races branches that begin with work outside steps. */
export function drawTree(seed: number): Tree {
  const random = new SeededRandom(seed);
  const isOfLookups = seed % 4 === 0;
  let count = 0;
  const draw = (size: number, isInner: boolean): Tree => {
    const id = `n${count++}`;
    if (size === 1) {
      const ops = isOfLookups ? (["lookup", "lookup", "step", "wait"] as const) : leaves;
      const op = random.pick<LeafOp>(isInner ? innerLeaves : ops);
      const signalMs = [0, 0, 300, 700][random.below(5)] ?? null;
      return { id, op, ms: random.pick([0, 20, 150, 400]), signalMs };
    }
    const ops = isOfLookups ? (["race", "race", "race", "seq"] as const) : branches;
    const op = random.pick<BranchOp>(isInner ? innerBranches : ops);
    const [left, hasInner] = [1 + random.below(size - 1), isInner || op === "nested"];
    return { id, op, a: draw(left, hasInner), b: draw(size - left, hasInner) };
  };
  return draw(2 + (seed % 3), false);
}

/** Only steps, most of which return at once. So their records wait for each other, and share transactions. */
export function drawParallelTree(seed: number): Tree {
  const random = new SeededRandom(seed);
  let count = 0;
  const draw = (size: number): Tree => {
    const id = `n${count++}`;
    if (size === 1) {
      const op = random.pick<LeafOp>(["step", "step", "step", ...innerLeaves]);
      return { id, op, ms: random.pick([0, 0, 0, 5]), signalMs: null };
    }
    const op = random.pick<BranchOp>(["all", "all", "race", "race", "any", "forget", "seq"]);
    const left = 1 + random.below(size - 1);
    return { id, op, a: draw(left), b: draw(size - left) };
  };
  return draw(3 + (seed % 3));
}

/** A step resolves to its name, and a bad one rejects with `!` and its name. */
export interface Calls {
  step(name: string, leaf?: Leaf): Promise<string>;
  outer(name: string, run: () => Promise<string>): Promise<string>;
  lookup(name: string): Promise<unknown>;
  sleep(name: string, ms: number): Promise<unknown>;
  children(name: string): Promise<unknown>;
  /** Resolves to whether the signal has come. */
  wait(leaf: Leaf): Promise<boolean>;
}

export async function interpret(tree: Tree, calls: Calls): Promise<string> {
  const decided = (id: string, value: string) => calls.step(`${id}=${value}`).then(() => value);
  const runLeaf = async (leaf: Leaf): Promise<string> => {
    const { id, op } = leaf;
    if (op === "wait") return id + ((await calls.wait(leaf)) ? "!" : "-");
    if (op === "sleep") return calls.sleep(id, leaf.ms).then(() => id);
    if (op === "children") return calls.children(id).then(() => id);
    if (op === "lookup") await calls.lookup(id);
    return calls.step(id, leaf);
  };
  const run = async (node: Tree): Promise<string> => {
    if (!("a" in node)) return runLeaf(node);
    const { id, op, a, b } = node;
    switch (op) {
      case "seq":
        return `${await run(a)},${await run(b)}`;
      case "all":
        return (await Promise.all([run(a), run(b)])).join("+");
      case "race":
        return decided(id, await Promise.race([run(a), run(b)]));
      case "any":
        return decided(id, await Promise.any([run(a), run(b)]).catch(() => "none"));
      case "catch":
        return run(a).catch(async (error: Error) =>
          decided(id, `${error.message}>${await run(b)}`),
        );
      case "finally":
        try {
          return await run(a);
        } finally {
          await run(b);
        }
      case "nested":
        return calls.outer(id, () => run({ a, b, id: `${id}i`, op: "race" }));
      case "forget":
        run(a).catch(() => {});
        return run(b);
      default:
        return op satisfies never;
    }
  };
  const value = await run(tree);
  // The job is suspended here, so every call is replayed.
  await calls.sleep("last", 200);
  return calls.step(`end=${value}`);
}

/** One way in which an open call can end. */
interface Choice {
  readonly name: string;
  readonly isStep: boolean;
  readonly end: () => void;
}

async function afterPromises(): Promise<void> {
  for (let count = 0; count < 60; count++) await Promise.resolve();
}

/** Runs the handler on plain promises, and ends the open calls with these positions one after the other. */
async function follow(tree: Tree, path: readonly number[]) {
  const state = { open: [] as Choice[], done: [] as string[], outcome: null as string | null };
  const call = <T>(name: string, isStep: boolean, ...ends: (() => T | Promise<T>)[]) =>
    new Promise<T>((resolve) => {
      for (const end of ends) state.open.push({ name, isStep, end: () => resolve(end()) });
    });
  const commit = (name: string, value: string) =>
    call(name, true, () => (state.done.push(name), value));
  const fail = (name: string, error: Error) => call<never>(name, true, () => Promise.reject(error));
  const wait = (name: string) => call(name, false, () => {});
  const settle = (outcome: string): void => void (state.outcome = outcome);
  interpret(tree, {
    step: (name, leaf) =>
      leaf?.op === "bad" ? fail(name, new Error(`!${name}`)) : commit(name, name),
    outer: (name, run) =>
      run().then(
        (value) => commit(name, value),
        (error: Error) => fail(name, error),
      ),
    lookup: (name) => wait(`?${name}`),
    sleep: wait,
    children: wait,
    wait: ({ id, signalMs }) =>
      call(id, false, () => false, ...(signalMs === null ? [] : [() => true])),
  }).then(settle, (error: Error) => settle(`failed ${error.message}`));
  await afterPromises();
  for (const at of path) {
    const { name, end } = state.open[at] as Choice;
    state.open = state.open.filter((each) => each.name !== name);
    end();
    await afterPromises();
  }
  return state;
}

/** Whether some schedule of one uninterrupted run has this outcome, and commits exactly these steps. */
export function isPossible(tree: Tree, outcome: string, committed: readonly string[]) {
  const search = async (path: readonly number[]): Promise<boolean> => {
    const { open, done, outcome: own } = await follow(tree, path);
    if (done.some((name) => !committed.includes(name)) || (own ?? outcome) !== outcome)
      return false;
    // After a return, every step that has begun must end. After a throw, the other steps may be cut off.
    const isOver = outcome.startsWith("failed") || !open.some(({ isStep }) => isStep);
    if (own === outcome && done.length === committed.length && isOver) return true;
    for (const at of open.keys()) if (await search([...path, at])) return true;
    return false;
  };
  return search([]);
}
