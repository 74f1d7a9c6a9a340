/** Clients that race for a few keys, and record each call. They also return to a key just before and just after its deadline. */

import { connect, KvError, type Client, type Entry } from "../../../client/client.ts";
import { jsonOf } from "../../../client/requests/reply.ts";
import { jsonPost } from "../../../client/requests/request-parts.ts";
import { originOf, simulatedFetch } from "../../../lab/simulated-fetch.ts";
import type { SeededRandom } from "../../../lab/world/random.ts";
import { claim } from "../../../lab/world/trace.ts";
import { HistoryRecorder } from "../../linearizability/history.ts";
import { outageMs, type Scene } from "./faults.ts";
import {
  roundingMs,
  type Call,
  type Deadline,
  type Effect,
  type Found,
  type Span,
} from "./model.ts";

/** Writes prefer the first keys. The last keys often stay unchanged until their deadlines. */
const keys = Array.from({ length: 12 }, (_, at) => `key/${at}`);
const datedKeys = { count: 50, everyMs: 200 };
/** Long enough for every fault, so that few outcomes are unknown. */
const timeout = 10 * outageMs;

const beginSpan = (): Span => ({ startMs: Date.now(), endMs: Infinity });
const valueIn = (entry: Entry | undefined): Found =>
  entry ? { value: Number(entry.text()) } : "missing";
const existence = (exists: boolean): Found => (exists ? {} : "missing");

function rowIn(entry: Entry | undefined): Found {
  if (entry === undefined) return "missing";
  const { ttlMs, expiresAtMs } = entry;
  return { value: Number(entry.text()), shown: { ttlMs, expiresAtMs } };
}

function optionsOf(deadline: Deadline | "keep") {
  // With a condition, the put may create its key.
  if (deadline === "keep") return { ttl: "keep", ifNoneMatch: Number.MAX_SAFE_INTEGER };
  if (deadline.kind === "none") return {};
  return deadline.kind === "date" ? { expiresAt: deadline.dateMs } : { ttl: deadline.ttlMs };
}

/** A call that a client can make. */
type Choice = readonly [name: string, effect: Effect, send: () => Promise<Found>];

export class Callers {
  readonly history = new HistoryRecorder<Call, Found>();
  readonly #scene: Scene;
  readonly #random: SeededRandom;
  /** One client for each node, and one for all nodes. */
  readonly #clients: readonly Client[];
  #isStopped = false;
  /** Values are far apart, so that increments do not make them equal. */
  #value = 0;

  constructor(scene: Scene) {
    const { lab, cluster, random } = scene;
    this.#scene = scene;
    this.#random = random.stream("callers");
    const fetch = simulatedFetch(cluster, random.stream("connections of callers"));
    const keyspace = lab.shards.length > 0 ? "test" : undefined;
    const origins = lab.nodes.map(({ id }) => originOf(id));
    this.#clients = [...origins, origins].map((nodes) =>
      connect(nodes, { fetch, keyspace, timeout, discover: false }),
    );
  }

  /** Makes calls until `faults` resolves, and then reads all keys on each node. */
  async runDuring(faults: Promise<void>): Promise<void> {
    const loops = this.#clients.flatMap((kv, at) => [
      this.#repeat(() => this.#race(kv)),
      this.#repeat(() => this.#outlive(kv, `own/${at}`)),
    ]);
    loops.push(this.#repeat(() => this.#holdLease(this.#random.pick(this.#clients), "leased")));
    loops.push(this.#repeat(() => this.#touchDuringUpdate("touched")));
    loops.push(this.#nameEachAfterItsDate(), this.#outlast(faults));
    try {
      await Promise.all([faults.then(() => (this.#isStopped = true)), ...loops]);
      for (const kv of this.#clients) await this.#getMany(kv, keys);
    } finally {
      for (const kv of this.#clients) kv.close();
    }
  }

  async #repeat(work: () => Promise<unknown>): Promise<void> {
    while (!this.#isStopped) {
      await work();
      await this.#scene.lab.sleep(this.#random.below(400));
    }
  }

  #anyKey(): string {
    const random = this.#random;
    return random.pick(keys.slice(0, random.pick([1, 3, keys.length])));
  }

  #race(kv: Client): Promise<unknown> {
    const random = this.#random;
    if (random.below(6) > 0) return this.#anyCall(kv, this.#anyKey());
    return this.#getMany(kv, [...new Set([this.#anyKey(), random.pick(keys), random.pick(keys)])]);
  }

  /** Writes a key, reads it just before its deadline, and names it just after. */
  async #outlive(kv: Client, key: string): Promise<void> {
    const { lab, coverage } = this.#scene;
    const [random, span] = [this.#random, beginSpan()];
    const ms = 100 + random.below(1_000);
    const deadline = this.#deadline(span, ms);
    await this.#record(kv, key, span, this.#put(kv, key, deadline));
    await lab.sleep(Math.max(0, span.startMs + ms - 20 - Date.now()));
    await this.#getMany(kv, [key]);
    await lab.sleep(Math.max(0, span.startMs + ms + 10 + random.below(15) - Date.now()));
    if ((await this.#anyCall(kv, key)) === "missing") coverage.add(`a ${deadline.kind} has ended`);
    await this.#record(kv, key, beginSpan(), this.#list(kv, key));
  }

  /** A touch changes no revision, so the condition of the update does not notice it. */
  async #touchDuringUpdate(key: string): Promise<void> {
    const { lab } = this.#scene;
    const [one, other] = [this.#random.pick(this.#clients), this.#random.pick(this.#clients)];
    const updated = this.#record(one, key, beginSpan(), this.#update(one, key, "keep"));
    await lab.sleep(20);
    const span = beginSpan();
    await this.#record(other, key, span, this.#touch(other, key, this.#deadline(span, 5_000)));
    await updated;
    await this.#getMany(other, [key]);
  }

  /** The other loops wait during an outage. These calls also begin then, and are the first that the nodes get afterwards. */
  async #nameEachAfterItsDate(): Promise<void> {
    const { lab } = this.#scene;
    await lab.times(datedKeys.count, async (at) => {
      const [kv, key, set] = [this.#random.pick(this.#clients), `dated/${at}`, beginSpan()];
      const dateMs = set.startMs + (at + 1) * datedKeys.everyMs;
      await this.#record(kv, key, set, this.#put(kv, key, { kind: "date", dateMs, set }));
      await lab.sleep(Math.max(0, dateMs + 20 - Date.now()));
      await this.#anyCall(kv, key);
    });
  }

  /** Writes keys with long times to live, and reads them after all faults. */
  async #outlast(faults: Promise<void>): Promise<void> {
    const kv = this.#random.pick(this.#clients);
    const outlasting = [outageMs / 2, 1.5 * outageMs].map(async (ttlMs) => {
      const [key, set] = [`lasting/${ttlMs}`, beginSpan()];
      await this.#record(kv, key, set, this.#put(kv, key, { kind: "ttl", ttlMs, set }));
      await faults;
      await this.#getMany(kv, [key]);
    });
    await Promise.all(outlasting);
  }

  /** Attaches two keys to a new lease, renews it at times, and waits for its end. */
  async #holdLease(kv: Client, ownKey: string): Promise<void> {
    const { lab, coverage } = this.#scene;
    const [random, set] = [this.#random, beginSpan()];
    const ttlMs = 1_000 + random.below(500);
    const { id } = jsonOf(await kv.request(jsonPost("/v1/leases", { ttl: `${ttlMs}ms` })));
    set.endMs = Date.now();
    const lease = Number(id);
    try {
      for (const key of [ownKey, this.#anyKey()]) {
        const put = this.#put(kv, key, { kind: "lease", ttlMs, set }, { lease });
        await this.#record(kv, key, beginSpan(), put);
      }
      while (random.below(3) === 0) {
        await lab.sleep(random.below(ttlMs));
        const startMs = Date.now();
        // A try whose response is lost may renew the lease, although its retry fails.
        await kv
          .request({ method: "POST", path: `/v1/leases/${lease}/keepalive` })
          .finally(() => (set.endMs = Date.now()));
        set.startMs = startMs;
      }
    } catch (error) {
      if (!KvError.is(error, "not_found")) throw error;
      const leftMs = set.startMs + ttlMs - Date.now();
      claim(leftMs <= roundingMs, () => `the lease ${lease} has ended ${leftMs} ms early`);
    }
    await lab.sleep(Math.max(0, set.startMs + ttlMs - 20 - Date.now()));
    // A list does not make the node look at the lease.
    for (; !this.#isStopped; await lab.sleep(300)) {
      const found = await this.#record(kv, ownKey, beginSpan(), this.#list(kv, ownKey));
      if (found === "missing") return coverage.add("a lease has ended");
    }
  }

  #deadline(set: Span, ms: number): Deadline {
    return ms > 0 && this.#random.below(2) === 0
      ? { kind: "ttl", ttlMs: ms, set }
      : { kind: "date", dateMs: set.startMs + ms, set };
  }

  #anyCall(kv: Client, key: string): Promise<Found | null> {
    const [random, span] = [this.#random, beginSpan()];
    const ms = Math.ceil(random.float() * random.pick([-500, 300, 1_000, 5_000, 2 * outageMs]));
    const deadline: Deadline = random.below(6) === 0 ? { kind: "none" } : this.#deadline(span, ms);
    const choices = random.below(3) === 0 ? this.#reads(kv, key) : this.#writes(kv, key, deadline);
    return this.#record(kv, key, span, random.pick(choices));
  }

  #reads(kv: Client, key: string): Choice[] {
    const get = { op: "get", key } as const;
    const condition = kv.txn().when({ key, exists: true });
    return [
      ["get", { op: "get" }, async () => rowIn(await kv.get(key))],
      [
        "get in a transaction",
        { op: "get" },
        async () => rowIn((await kv.txn().do(get).commit()).results[0].entry),
      ],
      ["condition", { op: "get" }, async () => existence((await condition.commit()).succeeded)],
      this.#list(kv, key),
    ];
  }

  #writes(kv: Client, key: string, deadline: Deadline): Choice[] {
    return [
      this.#put(kv, key, deadline),
      this.#put(kv, key, deadline),
      this.#put(kv, key, "keep"),
      this.#create(kv, key, deadline),
      this.#update(kv, key, "keep"),
      this.#update(kv, key, deadline.kind === "date" ? deadline : "keep"),
      this.#incr(kv, key, deadline.kind === "ttl" ? deadline : { kind: "none" }),
      this.#touch(kv, key, deadline),
      this.#touch(kv, key, deadline),
      ["delete", { op: "delete" }, async () => existence((await kv.delete(key)).deleted)],
    ];
  }

  #list(kv: Client, key: string): Choice {
    const send = async () => (await Array.fromAsync(kv.list({ start: key, end: `${key}!` })))[0];
    return ["list", { op: "list" }, () => send().then(rowIn)];
  }

  #put(kv: Client, key: string, deadline: Deadline | "keep", lease?: { lease: number }): Choice {
    const value = (this.#value += 1_000);
    const send = () => kv.put(key, String(value), lease ?? optionsOf(deadline));
    return ["put", { op: "put", value, deadline }, () => send().then(() => "unseen")];
  }

  #create(kv: Client, key: string, deadline: Deadline): Choice {
    const value = (this.#value += 1_000);
    const send = async (): Promise<Found> => {
      try {
        await kv.put(key, String(value), { ...optionsOf(deadline), ifNoneMatch: "*" });
        return "missing";
      } catch (error) {
        if (KvError.is(error, "condition_failed")) return {};
        throw error;
      }
    };
    return ["put if missing", { op: "create", value, deadline }, send];
  }

  /** The function takes its time, so that a touch or the deadline comes between the read and the write. */
  #update(kv: Client, key: string, deadline: Deadline | "keep"): Choice {
    const value = (this.#value += 1_000);
    let found: Found = "unseen";
    const change = async (old: Entry | undefined): Promise<string> => {
      if (found === "unseen") await this.#scene.lab.sleep(this.#random.below(200));
      found = valueIn(old);
      return String(value);
    };
    const send = () => kv.update(key, change, deadline === "keep" ? {} : optionsOf(deadline));
    return ["update", { op: "put", value, deadline }, () => send().then(() => found)];
  }

  #incr(kv: Client, key: string, deadline: Deadline): Choice {
    const send = async (): Promise<Found> => {
      const { value } = await kv.incr(key, 1, optionsOf(deadline));
      return value === 1 ? "missing" : { value: Number(value) - 1 };
    };
    return ["incr", { op: "incr", deadline }, send];
  }

  #touch(kv: Client, key: string, deadline: Deadline): Choice {
    const { ttl = null, expiresAt } = optionsOf(deadline);
    const time = expiresAt === undefined ? ttl : new Date(expiresAt);
    return ["touch", { op: "touch", deadline }, () => kv.touch(key, time).then(valueIn)];
  }

  #getMany(kv: Client, some: readonly string[]): Promise<unknown> {
    const entries = kv.getMany(some);
    const name = some.length > 1 ? "batched get" : "get";
    const getOf = (at: number): Choice => [
      name,
      { op: "get" },
      async () => rowIn((await entries)[at]),
    ];
    return Promise.all(some.map((key, at) => this.#record(kv, key, beginSpan(), getOf(at))));
  }

  /** Resolves to null if a fault has failed the call. */
  async #record(kv: Client, key: string, span: Span, choice: Choice): Promise<Found | null> {
    const [name, effect, send] = choice;
    const { history } = this;
    const client = this.#clients.indexOf(kv) + 1;
    const id = history.begin(client, key, { ...effect, name, span }, span.startMs);
    try {
      const found = await send();
      span.endMs = Date.now();
      history.end(id, found, span.endMs);
      this.#scene.coverage.add(found === "missing" ? `${name} of a missing key` : name);
      return found;
    } catch (error) {
      if (KvError.is(error) && error.outcome === "unknown") history.unknown(id);
      else history.failed(id);
      if (!KvError.is(error, "timeout", "unreachable", "no_leader")) throw error;
      this.#scene.coverage.add("a call fails");
      return null;
    }
  }
}
