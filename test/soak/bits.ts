/**
 * Flips one seeded bit after the other in the database of one node of three, and asks that node. It leads in every
 * second round. No answer may be wrong, no acknowledged write may be lost, and no node may end.
 *
 * Each round starts from a copy of the same three directories. The nodes run in this process, because starts of
 * processes would take most of the time. `--flips N` is the number of rounds, and `--first N` the first seed.
 * A round mostly waits for elections, so `--clusters N` share the rounds.
 */

import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { startNode } from "../../node/start-node.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { freePorts } from "../e2e/ports.ts";
import { until } from "../e2e/wait.ts";
import { Random } from "../raft/random.ts";
import { drawBit, flipBit } from "../storage/flipped-bits.ts";
import { numbers, run, secondsSince } from "./run.ts";

const { flips, first, clusters } = numbers({ flips: 2_000, first: 1, clusters: 6 });
const waitMs = 20_000;

/** Long keys, so that few of them give each index inner pages. */
const keys = Array.from(
  { length: 90 },
  (_, at) => `${String(at).padStart(3, "0")}-${"k".repeat(200)}`,
);
const valueOf = (at: number) => `value ${at} `.repeat(at % 45 === 0 ? 600 : 1);
const isDeleted = (at: number) => at % 7 === 0;
/** Of three keys, one has a time to live, and one has the lease. */
const hasTtl = (at: number) => at % 3 === 1;
const isLeased = (at: number) => at % 3 === 2;
const isRepeatable = (at: number) => at % 3 === 0;

type Node = Awaited<ReturnType<typeof startNode>>;

/** Three nodes in this process. The first one is the damaged one. */
class Nodes {
  readonly all: Node[] = [];
  /** Added to the clocks of all nodes. */
  aheadMs = 0;
  hasFoundDamage = false;
  readonly lines: string[] = [];
  #failure: unknown = null;

  static async start(dataDir: string, cluster: string): Promise<Nodes> {
    const nodes = new Nodes();
    const start = (id: number) =>
      startNode({
        ...{ id, dataDir, cluster, http: false },
        log: (line) => {
          nodes.lines.push(`${id}: ${line}`);
          nodes.hasFoundDamage ||= line.includes("repaired");
        },
        clock: (own) => ({ ...own, monotonicMs: () => own.monotonicMs() + nodes.aheadMs }),
      });
    nodes.all.push(...(await Promise.all([1, 2, 3].map(start))));
    for (const node of nodes.all) node.failed.catch((error: unknown) => (nodes.#failure = error));
    return nodes;
  }

  /** Repeats a request while the node refuses it. */
  async ask(id: number, method: string, path: string, more: RequestInit = {}) {
    const { status, text } = await until(`${method} ${path} on node ${id}`, waitMs, async () => {
      const answer = await this.all[id - 1]?.fetch(
        new Request(`http://localhost/v1${path}`, {
          method,
          headers: { "content-type": "application/json" },
          ...more,
        }),
      );
      const got = { status: answer?.status ?? 0, text: (await answer?.text()) ?? "" };
      if (got.status >= 500 && this.#failure === null) throw new Error(got.text);
      return got;
    });
    assert.is(this.#failure, null, `a node has ended: ${String(this.#failure)}`);
    return { status, text };
  }

  async stop(): Promise<void> {
    for (const stopped of await Promise.allSettled(this.all.map((node) => node.stop()))) {
      // The last flush may be the first one that meets the damage.
      if (stopped.status === "rejected") assert.instance(stopped.reason, StateDamaged);
    }
  }
}

const pathOf = (at: number) => `/kv/${keys[at]}`;
const eachKey = (step: (at: number) => Promise<unknown>) =>
  Promise.all(keys.map((_, at) => step(at)));

/** A write that the node remembers by its idempotency key. */
const putOnce = (nodes: Nodes, at: number) =>
  nodes.ask(1, "PUT", `/kv/once-${at}`, {
    body: "v",
    headers: { "idempotency-key": `${keys[at]}` },
  });

/** Returns the lease, and the answers to the writes that can be repeated. */
async function fill(nodes: Nodes) {
  const granted = await nodes.ask(1, "POST", "/leases", { body: JSON.stringify({ ttl: 7_200 }) });
  const lease = (JSON.parse(granted.text) as { id: number }).id;
  const remembered = new Map<number, unknown>();
  for (const at of keys.keys()) {
    const life = isLeased(at) ? `?lease=${lease}` : hasTtl(at) ? "?ttl=100" : "";
    const { status, text } = await nodes.ask(1, "PUT", pathOf(at) + life, { body: valueOf(at) });
    assert.is(status, 201, text);
    if (isRepeatable(at)) remembered.set(at, await putOnce(nodes, at));
  }
  await eachKey(async (at) => isDeleted(at) && nodes.ask(1, "DELETE", pathOf(at)));
  return { lease, remembered };
}

type Filled = Awaited<ReturnType<typeof fill>>;

/** What the cluster must contain: the value of each key, or null. */
type Model = (string | null)[];

async function assertKeys(nodes: Nodes, id: number, model: Model): Promise<void> {
  const listed = await nodes.ask(id, "GET", "/kv?keys&end=a");
  const found = listed.text.match(/(?<="key":")[^"]+/g) ?? [];
  assert.equal(
    [...found],
    keys.filter((_, at) => model[at] !== null),
    `the keys of node ${id}: ${listed.text.slice(0, 200)}`,
  );
}

const assertValues = (nodes: Nodes, id: number, model: Model) =>
  eachKey(async (at) => {
    const { status, text } = await nodes.ask(id, "GET", pathOf(at));
    assert.is(status === 404 ? null : text, model[at], `key ${at} on node ${id}`);
  });

/** The questions to the damaged node. The first one that meets the damage begins the repair, so their order varies. */
const questionsFor = (nodes: Nodes, { lease, remembered }: Filled, model: Model) => [
  () => assertValues(nodes, 1, model),
  () => assertKeys(nodes, 1, model),
  () =>
    eachKey(async (at) => {
      // With an idempotency key, the request can be repeated after an unknown outcome.
      const headers = { "if-none-match": "*", "idempotency-key": `create-${at}` };
      const { status } = await nodes.ask(1, "PUT", pathOf(at), { body: "new", headers });
      assert.is(status, model[at] === null ? 201 : 412, `creation of key ${at}`);
      model[at] ??= "new";
    }),
  () =>
    eachKey(async (at) => {
      if (isRepeatable(at))
        assert.equal(await putOnce(nodes, at), remembered.get(at), `request ${at}`);
    }),
  async () => {
    await nodes.ask(1, "DELETE", `/leases/${lease}`);
    for (const at of keys.keys()) if (isLeased(at) && model[at] !== "new") model[at] = null;
    await assertKeys(nodes, 1, model);
  },
  async () => {
    for (const at of keys.keys()) if (hasTtl(at) && model[at] !== "new") model[at] = null;
    // Time without a leader does not count in the log. So a jump of the clocks during a repair has to be repeated.
    await until("a leader sees the clocks jump", waitMs, () => {
      nodes.aheadMs += 110_000;
      return until("the keys expire", 1_000, () => assertKeys(nodes, 2, model).then(() => true));
    });
    await assertKeys(nodes, 1, model);
  },
];

async function examine(nodes: Nodes, filled: Filled, seed: number): Promise<void> {
  const leads = seed % 2 === 0;
  await until("the leadership is transferred", waitMs, async () => {
    const { status } = await nodes.ask(2, "POST", "/transfer", {
      body: JSON.stringify({ to: leads ? 1 : 2 }),
    });
    return status === 200;
  });
  const model: Model = keys.map((_, at) => (isDeleted(at) ? null : valueOf(at)));
  const questions = questionsFor(nodes, filled, model);
  const start = Math.floor(seed / 2) % questions.length;
  for (const question of [...questions.slice(start), ...questions.slice(0, start)])
    await question();
  await assertValues(nodes, 3, model);
  // The comparison of the nodes would repair a wrong result too, but only after the client has got it.
  assert.not.match(nodes.lines.join("\n"), /differs from the majority/);
}

const startMs = performance.now();
const rounds = { begun: 0, ended: 0, repaired: 0 };

/** Runs rounds with one cluster until none is left. */
async function runRounds(directory: string): Promise<void> {
  const [intact, damaged] = [join(directory, "intact"), join(directory, "damaged")];
  const ports = await freePorts(6);
  const cluster = [0, 1, 2]
    .map((at) => `${at + 1}=127.0.0.1:${ports[at]}/127.0.0.1:${ports[at + 3]}`)
    .join(",");
  const filling = await Nodes.start(intact, cluster);
  const filled = await fill(filling);
  await filling.stop();
  while (rounds.begun < flips) {
    const seed = first + rounds.begun++;
    rmSync(damaged, { recursive: true, force: true });
    cpSync(intact, damaged, { recursive: true });
    const file = join(damaged, "node-1/group-0/state.sqlite");
    const bytes = readFileSync(file);
    const bit = drawBit(new Random(seed), bytes.length);
    writeFileSync(file, flipBit(bytes, bit));
    const nodes = await Nodes.start(damaged, cluster);
    try {
      await examine(nodes, filled, seed);
    } catch (error) {
      console.log(`${nodes.lines.join("\n")}\nseed ${seed}, bit ${bit}`);
      throw error;
    }
    await nodes.stop();
    if (nodes.hasFoundDamage) rounds.repaired++;
    if (++rounds.ended % 100 !== 0 && rounds.ended < flips) continue;
    const found = `${rounds.repaired} repairs, no wrong answer, no lost write`;
    console.log(`${rounds.ended} bits in ${secondsSince(startMs)}: ${found}`);
  }
}

await run(async (scope) => {
  await Promise.all(Array.from({ length: clusters }, () => runRounds(scope.temporaryDirectory())));
});
