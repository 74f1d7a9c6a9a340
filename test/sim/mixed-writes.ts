/**
 * Transactions that do several things to the same few keys, for those who watch: whatever happens to a
 * key within an entry is told as one change, or as none. And writes to a database of Deno KV, so that all nodes prove to
 * have equal rows after them.
 */

import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import type { DenoMutation, DenoWriteCommand } from "../../server/domains/deno/state/deno-write.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../server/state/commands/transaction.ts";
import type { Random } from "../raft/random.ts";
import { quietLeftMs } from "./quiet.ts";
import type { SimWorld } from "./world.ts";

const keys = ["net-0", "net-1", "net-2"];
const operationsMax = 5;
/** Empty: none. */
const contentTypes = ["", "text/plain", "application/json"];

export class MixedWrites {
  readonly #world: SimWorld;
  readonly #types: Random;
  readonly #databases: Random;
  #isOver = false;

  constructor(world: SimWorld) {
    this.#world = world;
    this.#types = world.random.stream("types");
    this.#databases = world.random.stream("databases");
  }

  start(): void {
    const { time, random, options } = this.#world;
    const meanMs = options.limits.electionTimeoutMs / 5;
    const writeMs = time.nowMs - Math.log(1 - random.float()) * meanMs;
    time.at(writeMs + quietLeftMs(options, writeMs), () => {
      if (this.#isOver) return;
      this.#write();
      this.start();
    });
  }

  stop(): void {
    this.#isOver = true;
  }

  #write(): void {
    const { random, processes, checks } = this.#world;
    const process = random.pick(processes);
    const then = Array.from({ length: 1 + random.below(operationsMax) }, () => this.#operation());
    const { life } = process;
    if (!life) return;
    const [first] = then;
    const transaction = { ...transactionOf([], first as TransactionOperation), then };
    const commands = [encodeCommand(transaction), encodeCommand(this.#denoWrite())];
    process.enter(life, () => {
      for (const command of commands) {
        life.replica.write(command, (answer) => {
          if (!answer.ok || !("revision" in answer.result)) return;
          process.look();
          checks.acknowledged(process.id, answer.result.revision);
        });
      }
    });
  }

  #denoWrite(): DenoWriteCommand {
    const random = this.#databases;
    const key = (): string => String.fromCharCode(random.below(4) * 60);
    const list = <T>(max: number, draw: () => T): T[] =>
      Array.from({ length: random.below(max) }, draw);
    return {
      ...{ op: "deno", database: random.pick(["", "blog"]) },
      checks: list(2, () => ({ key: key(), revision: 0 })),
      mutations: list(5, () => this.#mutation(key())),
    };
  }

  #mutation(key: string): DenoMutation {
    const random = this.#databases;
    const ttlMs = random.below(3) > 0 ? null : Math.ceil(this.#world.options.leaseMs);
    const data = Uint8Array.of(random.below(256), 0, 0, 0, 0, 0, 0, random.below(256));
    const value = { encoding: random.below(8) > 0 ? "u64" : "bytes", data } as const;
    const unbounded = { min: new Uint8Array(), max: new Uint8Array(), clamps: false };
    return random.pick<DenoMutation>([
      { op: "set", key, value, ttlMs },
      { op: "setStamped", key, value, ttlMs: 1 },
      { op: "delete", key },
      { op: "sum", key, value, ttlMs, ...unbounded },
      { op: "max", key, value, ttlMs },
    ]);
  }

  #operation(): TransactionOperation {
    const { random, options } = this.#world;
    const key = random.pick(keys);
    const value = Uint8Array.of(random.below(256));
    const contentType = this.#types.pick(contentTypes) || null;
    const put = { op: "put", key, value, contentType } as const;
    const ttlMs = Math.ceil(options.leaseMs * (0.5 + random.float()));
    return random.pick<TransactionOperation>([
      put,
      put,
      { ...put, ttlMs },
      { op: "touch", key, ttlMs },
      { op: "append", key, value },
      { op: "delete", key },
      { op: "delete", key },
      { op: "getdel", key },
      { op: "deleteRange", range: prefixRange("net-"), limit: null },
    ]);
  }
}
