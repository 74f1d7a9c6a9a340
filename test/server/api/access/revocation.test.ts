/**
 * Real nodes in simulated time lose and repeat messages, are cut off and lose their power, while programs write with
 * tokens that are made, expire and are revoked. After a revocation is answered, no write of that token may appear that
 * came through a node that has confirmed it.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemRandom } from "../../../../node/process/system.ts";
import { Gate } from "../../../../server/api/access/gate.ts";
import { notValid } from "../../../../server/api/access/refusals.ts";
import { must } from "../../../../server/base/assert.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import { JobQueues } from "../../../../server/domains/jobs/store/job-queues.ts";
import { ReplicaStore } from "../../../../server/app/replica-store.ts";
import { watchesOf } from "../../../../server/replica/requests/watching.ts";
import { nodeId, type NodeId } from "../../../../server/raft/entry.ts";
import { knownFeatures } from "../../../../server/state/features/known-features.ts";
import { prefixRange } from "../../../../server/state/commands/key-range.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import type { Clock } from "../../../../server/ports.ts";
import type { Failure } from "../../../../server/store/failure.ts";
import { Random } from "../../../raft/random.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { waitingTakesOn } from "../../../../server/domains/jobs/store/waiting-takes.ts";

const stepMs = 20;
const stepsOfRun = 700;

/** The HTTP side of one node, without HTTP. */
interface Door {
  readonly store: ReplicaStore;
  readonly gate: Gate;
}

interface Held {
  readonly id: string;
  readonly text: string;
  /** Set when the revocation was answered: the keys of this token that existed then. */
  revoked: { readonly keys: ReadonlySet<string>; readonly waitingFor: readonly NodeId[] } | null;
  isRevoking: boolean;
}

class World {
  readonly random: Random;
  readonly nodes: SimulatedNodes;
  readonly doors = new Map<NodeId, Door>();
  readonly tokens: Held[] = [];
  readonly counts = {
    written: 0,
    refused: 0,
    made: 0,
    revoked: 0,
    waited: 0,
    crashes: 0,
    expired: 0,
  };
  /** A member that no message reaches or leaves. */
  cutOff: NodeId | null = null;
  #writes = 0;

  constructor(seed: number) {
    this.random = new Random(seed);
    this.nodes = new SimulatedNodes({ count: 3, seed: seed + 1, features: knownFeatures });
    for (const id of this.nodes.ids) this.open(id);
    this.nodes.onMessage = (from, to) => {
      if (from === this.cutOff || to === this.cutOff) return "lost";
      const fate = this.random.below(100);
      return fate < 3 ? "lost" : fate < 6 ? 2 : 1;
    };
  }

  /** Each process of a node has its own table and gate. */
  open(id: NodeId, standbyFailure: () => Failure | null = () => null): void {
    const clock = this.nodes.time.clock();
    const random = {
      bytes: (count: number) => Uint8Array.from({ length: count }, () => this.random.below(256)),
    };
    const store = new ReplicaStore({
      ...{ self: id, version: "", limits: defaultLimits, clock, plan: [], random },
      ...{ identityOf: () => null, standbyFailure },
      failed: (error) => {
        throw error;
      },
    });
    const replica = this.nodes.replica(id);
    const { tokenTable: tokens } = store;
    store.formed(replica, "c", watchesOf(replica, { clock, limits: defaultLimits, tokens }));
    const none = async () => notValid;
    const operations = new Proxy({ follow: none }, { get: () => none }) as never;
    const gate = new Gate({
      table: tokens,
      open: {
        ...store.ports,
        ...{ store, operations, objects: operations, lists: {} as never },
        keyspaces: {} as never,
      },
      storeOf: (token) => store.ownedBy(token, notValid),
      refresh: () => store.refresh(),
      doubt: () => store.tokenDoubt,
      isStandby: () => store.isStandby,
      isBehind: () => store.isBehind,
      clock,
    });
    this.doors.set(id, { store, gate });
  }

  /** Lets time pass, and then everything that waits for an answer. */
  async step(): Promise<void> {
    this.nodes.time.run(stepMs);
    for (let nth = 0; nth < 20; nth++) await Promise.resolve();
  }

  /** The keys of a token in the state of the member that has applied the most. */
  keysOf(id: string): Set<string> {
    const [newest] = this.nodes.running
      .map((each) => this.nodes.replica(each))
      .sort((a, b) => b.appliedIndex - a.appliedIndex);
    const found = newest?.machine.lookup({
      ...{ type: "list", range: prefixRange(`${id}/`), after: null, reverse: false },
      ...{ limit: 100_000, keysOnly: true, bytesMax: Infinity, groups: null },
    });
    return new Set(found?.type === "list" ? found.rows.map(({ key }) => key) : []);
  }

  async make({ mayExpire = true } = {}): Promise<void> {
    const door = this.doors.get(this.random.pick(this.nodes.running));
    const lasts =
      mayExpire && this.random.below(3) === 0 ? { ttlMs: 500 + this.random.below(3_000) } : {};
    const made = await door?.store.tokens.create({ name: "w", rights: { write: [""] }, ...lasts });
    if (made?.ok !== true || made.text === null) return;
    this.counts.made++;
    this.tokens.push({ id: made.token.id, text: made.text, revoked: null, isRevoking: false });
  }

  async write(): Promise<void> {
    const token = this.random.pick(this.tokens);
    const through = this.random.pick(this.nodes.running);
    const key = `${token.id}/${through}/${++this.#writes}`;
    const headers = new Headers({ authorization: `Bearer ${token.text}` });
    const answer = await this.doors.get(through)?.gate.admit({ method: "PUT", headers }, "");
    if (answer?.ok !== true) {
      this.counts.refused++;
      return;
    }
    const put = await answer.port.store.put(key, new Uint8Array([1]));
    if (put.ok) this.counts.written++;
  }

  async revoke(): Promise<void> {
    const token = this.random.pick(this.tokens);
    if (token.isRevoking) return;
    token.isRevoking = true;
    const door = this.doors.get(this.random.pick(this.nodes.running));
    const done = await door?.store.tokens.revoke(token.id);
    if (done?.ok !== true) {
      if (done?.code === "not_found") this.counts.expired++;
      token.isRevoking = false;
      return;
    }
    const { waitingFor } = done;
    token.revoked = { keys: this.keysOf(token.id), waitingFor };
    this.counts.revoked++;
    if (waitingFor.length > 0) this.counts.waited++;
  }

  /** One fault at a time, so that a majority is there most of the time. */
  disturb(): void {
    const { running, ids } = this.nodes;
    const gone = ids.find((id) => !running.includes(id));
    if (gone !== undefined) {
      this.nodes.start(gone);
      this.open(gone);
    } else if (this.cutOff !== null) this.cutOff = null;
    else if (this.random.below(2) === 0) this.cutOff = this.random.pick(ids);
    else {
      this.nodes.crash(this.random.pick(ids));
      this.counts.crashes++;
    }
  }

  assertSilence(): void {
    for (const { id, revoked } of this.tokens) {
      if (revoked === null) continue;
      for (const key of this.keysOf(id)) {
        const isFromUnconfirmed = revoked.waitingFor.some((node) =>
          key.startsWith(`${id}/${node}/`),
        );
        assert.ok(revoked.keys.has(key) || isFromUnconfirmed, `${key} came after the revocation`);
      }
    }
  }
}

test("no write of a revoked token appears after the answer, whatever fails", async () => {
  const totals: Record<string, number> = {};
  for (let seed = 1; seed <= 8; seed++) {
    const world = new World(seed);
    world.nodes.awaitLeader();
    const { random } = world;
    for (let step = 0; step < stepsOfRun; step++) {
      if (world.tokens.length < 4 || random.below(20) === 0) void world.make();
      if (world.tokens.length > 0) {
        for (let count = random.below(4); count > 0; count--) void world.write();
        if (random.below(25) === 0) void world.revoke();
      }
      if (random.below(60) === 0) world.disturb();
      await world.step();
      if (step % 50 === 0) world.assertSilence();
    }
    world.cutOff = null;
    for (let step = 0; step < 400; step++) await world.step();
    world.assertSilence();
    for (const [name, count] of Object.entries(world.counts)) {
      totals[name] = (totals[name] ?? 0) + count;
    }
  }
  assert.ok(Math.min(...Object.values(totals)) > 0, JSON.stringify(totals));
});

test("a node that has not opened its data changes nothing without a token", async () => {
  const world = new World(2);
  const clock = world.nodes.time.clock();
  const store = new ReplicaStore({
    ...{ self: nodeId(1), version: "", limits: defaultLimits, clock, plan: [] },
    ...{ random: systemRandom, identityOf: () => null, failed: () => {} },
  });
  let isChanged = false;
  const changeFollower = async () => {
    isChanged = true;
    return { ok: true, followers: [] };
  };
  const gate = new Gate({
    table: store.tokenTable,
    open: { store, operations: { changeFollower }, objects: {}, deno: {}, lists: {} } as never,
    storeOf: (token) => store.ownedBy(token, notValid),
    refresh: () => store.refresh(),
    mayRefresh: () => store.mayRefresh,
    clock,
  });
  const admission = await gate.admit({ method: "POST", headers: new Headers() }, "");
  if (!admission.ok) throw new Error(admission.detail);
  // It is not known yet whether there are tokens.
  const changed = admission.port.operations.changeFollower({ name: "s", kind: "suspend" });
  for (let step = 0; step < 200; step++) await world.step();
  const answer = await changed;
  assert.equal([answer.ok ? "ok" : answer.code, isChanged], ["no_leader", false]);
});

for (const [event, expected] of [
  ["its token is revoked", "unauthorized"],
  ["its client disconnects", 0],
  ["the leader changes", 0],
] as const) {
  test(`a request that waits for a job ends when ${event}`, async () => {
    const world = new World(1);
    world.nodes.onMessage = () => 1;
    const leader = world.nodes.awaitLeader();
    const settled = async <T>(asked: Promise<T>): Promise<T> => {
      for (let step = 0; step < 100; step++) await world.step();
      return asked;
    };
    await settled(world.make({ mayExpire: false }));
    const { store, gate } = must(world.doors.get(leader), "the leader runs");
    const { id, text } = must(world.tokens[0], "a token is made");
    const headers = new Headers({ authorization: `Bearer ${text}` });
    const admitted = await settled(Promise.resolve(gate.admit({ method: "POST", headers }, "")));
    if (!admitted.ok) throw new Error(admitted.code);
    const node = { replica: store, wallMs: () => 0, random: systemRandom };
    const client = new AbortController();
    const asked = { queue: "mail", finish: [], count: 1, leaseMs: 1_000, gone: client.signal };
    // The route allows a shorter time, which would end the wait too.
    const held = new JobQueues(admitted.port.store, node).takeWaiting(asked, 60_000, {});
    await settled(Promise.resolve());
    assert.is(waitingTakesOn(store).count, 1);
    if (event === "its client disconnects") client.abort();
    else if (event === "its token is revoked") void store.tokens.revoke(id);
    else void store.transferLeadership(nodeId((leader % 3) + 1));
    await settled(Promise.resolve());
    assert.is(waitingTakesOn(store).count, 0);
    const answer = await held;
    assert.is(answer.ok ? answer.jobs.length : answer.code, expected);
  });
}

const ofSource: Failure = { ok: false, code: "wrong_host", detail: "this node is a standby" };

test("a node that cannot learn of a revocation shows its state to no token after ten minutes", async () => {
  const world = new World(1);
  const leader = world.nodes.awaitLeader();
  await world.step();
  void world.make();
  for (let step = 0; step < 50; step++) await world.step();
  const [token] = world.tokens;
  const alone = world.nodes.ids.find((id) => id !== leader);
  if (token === undefined || alone === undefined)
    throw new Error("there is a token, and a follower");
  const codes = async (): Promise<string[]> => {
    const headers = new Headers({ authorization: `Bearer ${token.text}` });
    const answer = await world.doors.get(alone)?.gate.admit({ method: "GET", headers }, "");
    if (answer?.ok !== true) return [String(answer?.code)];
    const { store, operations } = answer.port;
    const asked = { kind: "copy", name: "s", address: null, rateBytes: null, part: null } as const;
    const answers = [store.get("k", { level: "local" }), store.trace(1), operations.follow(asked)];
    const found = Promise.all(answers);
    for (let step = 0; step < 200; step++) await world.step();
    return (await found).map((given) => (given.ok ? "ok" : given.code));
  };
  /** Watches of a standby need no leader, and show earlier changes. */
  const codesOfStandby = async (): Promise<string[]> => {
    world.open(alone, () => ofSource);
    const headers = new Headers({ authorization: `Bearer ${token.text}` });
    const answer = await world.doors.get(alone)?.gate.admit({ method: "GET", headers }, "");
    if (answer?.ok !== true) return [String(answer?.code)];
    const { store } = answer.port;
    const answers = [store.watch({ prefix: "" }), store.sessions.watchLeaders("e", {})];
    return (await Promise.all(answers)).map((given) => (given.ok ? "ok" : given.code));
  };
  world.cutOff = alone;
  world.nodes.time.run(590_000);
  // The operations of this world fail in this way when they are reached.
  const reached = "unauthorized";
  assert.equal(await codes(), ["ok", "ok", reached]);
  assert.equal(await codesOfStandby(), ["ok", "ok"]);
  world.nodes.time.run(20_000);
  assert.equal(await codes(), ["stale", "stale", "stale"]);
  assert.equal(await codesOfStandby(), ["stale", "stale"]);
});

/** Cuts a member off, or stops it, while `change` is made on the leader. Then a program writes there as `text` says. */
async function writtenAfterAbsence(
  how: "cut off" | "stopped",
  {
    world,
    text,
    change,
  }: {
    readonly world: World;
    readonly text?: string;
    readonly change: (at: Door) => Promise<unknown>;
  },
): Promise<string> {
  const { nodes, doors } = world;
  const leader = nodes.awaitLeader();
  const alone = nodes.ids.find((id) => id !== leader) ?? leader;
  const headers = new Headers(text === undefined ? {} : { authorization: `Bearer ${text}` });
  const put = async () => {
    const answer = await doors.get(alone)?.gate.admit({ method: "PUT", headers }, "");
    if (answer?.ok !== true) return answer?.code ?? "";
    const { store, deno } = answer.port;
    const key = Uint8Array.of(1);
    const bounds = { sumMin: new Uint8Array(), sumMax: new Uint8Array(), sumClamp: false };
    const set = { key, value: { data: key, encoding: 3 }, mutationType: 1, expireAtMs: 0n };
    const write = { checks: [], mutations: [{ ...set, ...bounds }], enqueues: [] };
    // A transaction that only reads goes through the log too.
    const look = transactionOf([], { op: "get", key: "k" });
    const asked = [store.put("k", key), deno.write("d", write), store.transact(look)];
    return (await Promise.all(asked)).map((each) => (each.ok ? "ok" : each.code)).join();
  };
  const answered = async <T>(asked: Promise<T>): Promise<T> => {
    for (let step = 0; step < 400; step++) await world.step();
    return asked;
  };
  assert.is(await answered(put()), "ok,ok,ok");
  if (how === "stopped") nodes.crash(alone);
  else world.cutOff = alone;
  const door = doors.get(leader);
  if (door !== undefined) await answered(change(door));
  if (how === "stopped") {
    nodes.start(alone);
    world.open(alone);
  }
  // The write waits until the node reaches the others.
  const late = put();
  await world.step();
  world.cutOff = null;
  return answered(late);
}

const refused = "unauthorized,unauthorized,unauthorized";

for (const how of ["cut off", "stopped"] as const) {
  test(`a node that was ${how} during a revocation takes no change with the token`, async () => {
    const world = new World(3);
    world.nodes.awaitLeader();
    void world.make({ mayExpire: false });
    void world.make({ mayExpire: false });
    for (let step = 0; step < 100; step++) await world.step();
    const [token] = world.tokens;
    if (token === undefined) throw new Error("there is a token");
    const change = ({ store }: Door) => store.tokens.revoke(token.id);
    const { text } = token;
    assert.is(await writtenAfterAbsence(how, { world, text, change }), refused);
  });

  test(`a node that was ${how} when the cluster was closed takes no change without a token`, async () => {
    const world = new World(4);
    const change = ({ store }: Door) =>
      store.tokens.create({ name: "first", rights: { admin: true } });
    assert.is(await writtenAfterAbsence(how, { world, change }), refused);
  });
}

/** The clock of a machine that can be suspended. Meanwhile its monotonic clock stands still, and nothing runs. */
function suspendable(clock: Clock) {
  let sleptMs = 0;
  let sinceMs: number | null = null;
  const due: (() => void)[] = [];
  const awake = (run: () => void) => (): void => {
    if (sinceMs === null) run();
    else due.push(run);
  };
  const own: Clock = {
    ...clock,
    monotonicMs: () => (sinceMs ?? clock.monotonicMs()) - sleptMs,
    after: (ms, run) => clock.after(ms, awake(run)),
    every: (ms, run) => clock.every(ms, () => void (sinceMs === null && run())),
    soon: (run) => clock.soon(awake(run)),
  };
  const suspend = (): void => {
    sinceMs = clock.monotonicMs();
  };
  const resume = (): void => {
    sleptMs += clock.monotonicMs() - (sinceMs ?? 0);
    sinceMs = null;
    for (const run of due.splice(0)) run();
  };
  return { clock: own, suspend, resume };
}

test("a machine that was suspended during a revocation takes no change with the token", async () => {
  const world = new World(3);
  const { nodes, doors } = world;
  const leader = nodes.awaitLeader();
  const alone = nodes.ids.find((id) => id !== leader) ?? leader;
  const { clock, suspend, resume } = suspendable(nodes.time.clock());
  const clockOf = nodes.time.clock.bind(nodes.time);
  nodes.crash(alone);
  nodes.time.clock = () => clock;
  nodes.start(alone);
  world.open(alone);
  nodes.time.clock = clockOf;
  const answered = async <T>(asked?: Promise<T>): Promise<T | undefined> => {
    for (let step = 0; step < 300; step++) await world.step();
    return asked;
  };
  const tokens = doors.get(leader)?.store.tokens;
  const made = await answered(tokens?.create({ name: "w", rights: { write: [""] } }));
  if (made?.ok !== true) throw new Error("there is no token");
  const headers = new Headers({ authorization: `Bearer ${made.text}` });
  const put = async (): Promise<string | undefined> => {
    const admission = await doors.get(alone)?.gate.admit({ method: "PUT", headers }, "");
    if (admission?.ok !== true) return admission?.code;
    const written = await admission.port.store.put("k", Uint8Array.of(1));
    return written.ok ? "ok" : written.code;
  };
  assert.is(await answered(put()), "ok");
  suspend();
  world.cutOff = alone;
  await answered(tokens?.revoke(made.token.id));
  world.cutOff = null;
  resume();
  assert.is(await answered(put()), "unauthorized");
});

for (const isOpen of [false, true]) {
  const end = isOpen ? "the cluster was closed" : "the token was revoked";
  test(`a watch on a node that was away when ${end} shows no earlier change`, async () => {
    const world = new World(3);
    const { nodes, doors } = world;
    const leader = nodes.awaitLeader();
    const alone = nodes.ids.find((id) => id !== leader) ?? leader;
    const answered = async <T>(asked?: Promise<T>): Promise<T | undefined> => {
      for (let step = 0; step < 300; step++) await world.step();
      return asked;
    };
    const store = doors.get(leader)?.store;
    const made = isOpen
      ? undefined
      : await answered(store?.tokens.create({ name: "w", rights: { admin: true } }));
    const text = made?.ok === true ? made.text : null;
    const headers = new Headers(text === null ? {} : { authorization: `Bearer ${text}` });
    const since = nodes.replica(alone).appliedIndex;
    await answered(store?.put("k", Uint8Array.of(1)));
    const watched = async () => {
      const admission = await doors.get(alone)?.gate.admit({ method: "GET", headers }, "");
      if (admission?.ok !== true) return [admission?.code];
      const watch = await admission.port.store.watch({ prefix: "", since });
      if (!watch.ok) return [watch.code];
      for await (const batch of watch.batches) return batch.map(({ type }) => type);
      return [];
    };
    assert.equal(await answered(watched()), ["put", "progress"]);
    world.cutOff = alone;
    await answered(
      made?.ok === true
        ? store?.tokens.revoke(made.token.id)
        : store?.tokens.create({ name: "first", rights: { admin: true } }),
    );
    world.cutOff = null;
    const replica = nodes.replica(alone);
    nodes.time.until(() => replica.leadership.leaderId !== null, 10_000);
    assert.ok(
      replica.appliedIndex < nodes.replica(leader).appliedIndex,
      "the node is still behind",
    );
    const late = watched();
    // Nothing arrives before the watch has begun, if it begins at once.
    for (let nth = 0; nth < 100; nth++) await Promise.resolve();
    assert.equal(await answered(late), isOpen ? [] : ["over"]);
  });
}

test.run();
