/**
 * Bursts of calls on a few keys, made without waiting. Small calls share requests, and the others have their own.
 *
 * - A write stores its arguments as they were at the call, at most once, and never after `not_applied`.
 * - Calls on one key that succeed take effect in the order in which they were made.
 */

import type { Client, Entry, PutOptions } from "../../../../client/client.ts";
import { bytesOf, textOf } from "../../../../client/values/bytes.ts";
import type { CommittedChange, CommittedChanges } from "../../../../lab/state/changes.ts";
import { claim } from "../../../../lab/world/trace.ts";
import type { CallEnding, Program, ClientScene } from "../scene.ts";

/** A write has a `revision`, and a read has `found`. */
type Result = { readonly revision: number } | { readonly found: Entry | undefined };

interface KeyCall {
  readonly name: string;
  readonly key: string;
  /** Increments may overtake each other. */
  readonly commutes: boolean;
  readonly ended: Promise<CallEnding<Result>>;
}

interface Put {
  readonly key: string;
  readonly text: string;
  readonly contentType: string | null;
  /** The revision at which each cluster has stored it. */
  readonly stored: Map<CommittedChanges, number>;
  isRefused: boolean;
}

const prefix = "keys/";
const counter = `${prefix}counter`;
const largeBytes = 17_000;

export const keyCalls: Program = (scene) => new KeyCaller(scene).run();

class KeyCaller {
  readonly #scene: ClientScene;
  #kv: Client;
  /** By the number with which their text begins. */
  readonly #puts = new Map<number, Put>();
  /** Every put takes its bytes from here. */
  readonly #buffer = new Uint8Array(largeBytes);
  #calls = 0;
  /** The number of increments that each cluster has executed. */
  readonly #increments = new Map<CommittedChanges, number>();
  #incrementCalls = 0;

  constructor(scene: ClientScene) {
    this.#scene = scene;
    this.#kv = scene.connect();
  }

  run(): Promise<void> {
    this.#scene.onCommit(prefix, (change) => this.#committed(change));
    return this.#scene.repeat(3_000, () => this.#burst());
  }

  async #burst(): Promise<void> {
    const scene = this.#scene;
    const count = scene.chance(0.03) ? 300 : 1 + scene.random.below(12);
    const keyCount = scene.random.pick([1, 3, count]);
    const closing = new AbortController();
    const kv = this.#kv;
    const calls: KeyCall[] = [];
    while (calls.length < count) {
      const key = scene.chance(0.15) ? counter : prefix + scene.random.below(keyCount);
      calls.push(this.#call(key, closing.signal));
      if (scene.chance(0.03)) await scene.sleep(1);
    }
    if (scene.chance(0.05)) {
      scene.atAnyStep(() => {
        closing.abort();
        kv.close();
      });
      this.#kv = scene.connect();
    }
    const endings = await Promise.all(calls.map(({ ended }) => ended));
    const ended = calls.map((call, at) => ({ ...call, ...(endings[at] as CallEnding<Result>) }));
    if (ended.some(({ history }) => history !== scene.history)) return;
    const done = ended.filter((call) => "value" in call);
    for (const ofKey of Map.groupBy(done, ({ key }) => key).values()) this.#checkOrder(ofKey);
  }

  // ------------------------------------------------------------------ making calls

  #call(key: string, closing: AbortSignal): KeyCall {
    const scene = this.#scene;
    const number = ++this.#calls;
    const kind = scene.random.pick(key === counter ? counterKinds : keyKinds);
    const options: Changeable<PutOptions> = scene.sometimesAborted(0.1);
    if (kind.endsWith("own key")) options.idempotencyKey = `call ${number}`;
    const signal = AbortSignal.any(options.signal ? [options.signal, closing] : [closing]);
    const put = kind.startsWith("put") ? this.#planPut(number, key, kind) : null;
    const bytes = this.#buffer.subarray(0, put?.text.length ?? 0);
    bytes.set(bytesOf(put?.text ?? ""));
    const result = this.#send(kind, { key, bytes, options });
    bytes.fill("!".charCodeAt(0));
    Object.assign(options, { contentType: "changed/later", ifMatch: 1 });
    const name = `call ${number} (${kind} ${key})`;
    const codes = kind === "put unless" ? (["condition_failed"] as const) : [];
    const ended = scene.ending(name, result, { signal, codes }).then((ending) => {
      if (put !== null) checkPut(name, put, ending);
      return ending;
    });
    return { name, key, commutes: kind.startsWith("incr"), ended };
  }

  #planPut(number: number, key: string, kind: Kind): Put {
    // Between two puts, the counter has room for a million increments.
    const text = `${number}000000`.padEnd(kind === "put large" ? largeBytes : 0, ".");
    const contentType = kind === "put typed" ? "text/plain" : null;
    const put = { key, text, contentType, stored: new Map(), isRefused: false };
    this.#puts.set(number, put);
    return put;
  }

  async #send(
    kind: Kind,
    { key, bytes, options }: { key: string; bytes: Uint8Array; options: Changeable<PutOptions> },
  ): Promise<Result> {
    const kv = this.#kv;
    switch (kind) {
      case "put":
      case "put large":
      case "put own key":
        return kv.put(key, bytes, options);
      case "put ttl":
        return kv.put(key, bytes, Object.assign(options, { ttl: "1h" }));
      case "put keep":
        // With a condition, the put may create its key.
        options.ifNoneMatch = Number.MAX_SAFE_INTEGER;
        return kv.put(key, bytes, Object.assign(options, { ttl: "keep" }));
      case "put if":
        return kv.put(key, bytes, Object.assign(options, { ifNoneMatch: Number.MAX_SAFE_INTEGER }));
      case "put unless":
        return kv.put(key, bytes, Object.assign(options, { ifNoneMatch: "*" }));
      case "put typed":
        return kv.put(key, bytes, Object.assign(options, { contentType: "text/plain" }));
      case "put in txn": {
        const operation = { op: "put" as const, key, value: bytes };
        const committed = kv.txn().do(operation).commit(options);
        operation.key = `${prefix}changed later`;
        return committed;
      }
      case "delete":
        return kv.delete(key, options);
      case "incr":
      case "incr own key":
        this.#incrementCalls++;
        return kv.incr(key, 1, options);
      case "get": {
        if (this.#calls % 2 === 0) return { found: await kv.get(key, options) };
        const { results } = await kv.txn().do({ op: "get", key }).commit(options);
        return { found: results[0].entry };
      }
      case "getMany": {
        const keys = [key];
        const entries = kv.getMany(keys, options);
        keys.fill(`${prefix}changed later`);
        return { found: (await entries)[0] };
      }
    }
  }

  // ------------------------------------------------------------------ the model

  #committed({ key, before, after }: CommittedChange): void {
    if (after === null) return;
    const { history } = this.#scene;
    const text = textOf(after.value);
    if (key === counter && Number(text) === Number(before ? textOf(before.value) : 0) + 1) {
      const count = (this.#increments.get(history) ?? 0) + 1;
      this.#increments.set(history, count);
      claim(count <= this.#incrementCalls, () => "an increment is executed twice");
      return;
    }
    const put = this.#puts.get(Number.parseInt(text) / 1e6);
    const isAsCalled =
      put?.key === key && put.text === text && put.contentType === after.contentType;
    const shown = (): string => `${key} gets "${text.slice(0, 20)}" (${after.contentType})`;
    claim(isAsCalled, () => `${shown()}, which no call had as its arguments`);
    claim(!put.stored.has(history), () => `${shown()} twice`);
    claim(!put.isRefused, () => `${shown()} after its put has failed with not_applied`);
    put.stored.set(history, after.revision);
  }

  /** `calls` are those on one key that have succeeded, in the order in which they were made. */
  #checkOrder(calls: readonly (KeyCall & { readonly value: Result })[]): void {
    const writes = calls.flatMap(({ name, commutes, value }, at) =>
      "revision" in value ? [{ name, commutes, at, revision: value.revision }] : [],
    );
    for (const write of writes) {
      const passed = writes.find(
        ({ at, revision, commutes }) =>
          at < write.at && revision > write.revision && !(commutes && write.commutes),
      );
      claim(passed === undefined, () => `${write.name} has overtaken ${passed?.name}`);
    }
    for (const [at, { name, key, value }] of calls.entries()) {
      if (!("found" in value)) continue;
      const revisionsOf = (some: typeof writes): number[] => some.map(({ revision }) => revision);
      const from = Math.max(0, ...revisionsOf(writes.filter((write) => write.at < at)));
      const end = Math.min(...revisionsOf(writes.filter((write) => write.at > at)));
      this.#checkRead(name, key, { found: value.found, from, end });
    }
  }

  /** The key must have been as `found` at a revision from `from` to before `end`. */
  #checkRead(
    name: string,
    key: string,
    { found, from, end }: { found: Entry | undefined; from: number; end: number },
  ): void {
    const { history, revision: newest } = this.#scene;
    for (let revision = Math.min(end - 1, newest); revision >= from; revision--) {
      const row = history.rowAt(key, revision);
      if (
        row?.revision === found?.revision &&
        (row ? textOf(row.value) : undefined) === found?.text()
      )
        return;
    }
    const what = found ? `revision ${found.revision}` : "nothing";
    claim(
      false,
      () => `${name} finds ${what}; the calls around it have revisions ${from} and ${end}`,
    );
  }
}

function checkPut(name: string, put: Put, ending: CallEnding<Result>): void {
  if ("error" in ending) {
    put.isRefused = ending.error.outcome === "not_applied";
    claim(!put.isRefused || put.stored.size === 0, () => `${name} says not_applied, but is stored`);
  } else if (ending.history !== null && "revision" in ending.value) {
    const [said, stored] = [ending.value.revision, put.stored.get(ending.history)];
    claim(said === stored, () => `${name} says revision ${said}, but is stored at ${stored}`);
  }
}

type Changeable<T> = { -readonly [N in keyof T]: T[N] };

const keyKinds = [
  ...(["put", "put", "put", "put", "delete", "get", "get", "getMany"] as const),
  ...([
    "put large",
    "put ttl",
    "put keep",
    "put typed",
    "put in txn",
    "put if",
    "put unless",
    "put own key",
  ] as const),
];
const counterKinds = ["put", "incr", "incr", "incr own key", "get"] as const;
type Kind = (typeof keyKinds | typeof counterKinds)[number];
