/** Draws logs with many kinds of entries: those of a program on a simulated node, and random commands. */

import { Buffer } from "node:buffer";
import { memberNamed } from "../../../lab/process/directories.ts";
import { simulate } from "../../../lab/simulate.ts";
import { SimMachine } from "../../../lab/state/machine.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { configuration, encodeConfiguration } from "../../../server/raft/configuration.ts";
import { index, nodeId, term, type LogEntry } from "../../../server/raft/entry.ts";
import {
  encodeCommand,
  encodeOnce,
  isExpire,
} from "../../../server/state/commands/command-codec.ts";
import { frameCommand, type MachineNumber } from "../../../server/state/commands/command-header.ts";
import { fingerprintBytes } from "../../../server/state/commands/command.ts";
import {
  encodeIndexCommand,
  indexMachineNumber,
} from "../../../server/domains/indexes/state/field-index.ts";
import { featuresOfRelease, heldReleases } from "../../../server/state/features/known-features.ts";
import { DrawnCommands } from "../../server/domains/jobs/state/drawn-job-commands.ts";
import { inKeyForm } from "../../server/domains/jobs/state/key-form.ts";
import { TestMachine } from "../../server/test-machine.ts";
import { DrawnTransactions } from "./drawn-transactions.ts";
import { busyProgram } from "./busy-program.ts";
import type { Log } from "./logs.ts";

async function logOfProgram(): Promise<Log> {
  const entries: LogEntry[] = [];
  const apply = Reflect.get(SimMachine.prototype, "apply");
  SimMachine.prototype.apply = function (entry) {
    entries[entry.index - 1] ??= { ...entry, data: entry.data.slice() };
    return apply.call(this, entry);
  };
  try {
    await simulate({ nodes: 1, seeds: 1 }, async (lab) => {
      await busyProgram(lab, 900);
      await lab.skip("2d");
    });
  } finally {
    SimMachine.prototype.apply = apply;
  }
  return { entries };
}

/** A log in which the next command can depend on the rows. */
class DrawnLog {
  readonly entries: LogEntry[] = [];
  readonly #random: SeededRandom;
  readonly #machine = new TestMachine();
  readonly #jobs: DrawnCommands;
  readonly #others: DrawnTransactions;
  #timeMs = 1e12;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#jobs = new DrawnCommands(this.#random);
    this.#jobs.hasDebounces = true;
    this.#others = new DrawnTransactions(this.#random);
  }

  /** The log begins under the hold to the release before, with jobs only. */
  draw(heldCount: number, count: number): void {
    this.#enable(featuresOfRelease(heldReleases[0]));
    for (let at = 0; at < heldCount; at++) this.#addCommand(this.#ofJobs());
    this.#enable(featuresOfRelease());
    this.#jobs.hasMoves = true;
    for (let at = 0; at < count; at++) {
      const kind = this.#random.below(10);
      const now = { revision: this.entries.length, timeMs: this.#timeMs };
      if (kind < 4) this.#addCommand(this.#ofJobs());
      else if (kind < 9) this.#addCommand(encodeCommand(this.#others.command(now)));
      else this.#addCommand(encodeIndexCommand(this.#others.ofIndex()), indexMachineNumber);
    }
  }

  #ofJobs(): Uint8Array {
    const rows = new Map(Array.from(this.#machine.rows, (row) => [row.key, row]));
    return encodeCommand(this.#jobs.next([...inKeyForm(rows).values()], this.#timeMs));
  }

  #enable(features: readonly string[]): void {
    const members = configuration([memberNamed(nodeId(1), "1")]);
    this.#add("configuration", encodeConfiguration({ ...members, features: features.toSorted() }));
  }

  /** The result of a command with an idempotency key is stored, so the checksum covers it. */
  #addCommand(command: Uint8Array, machine?: MachineNumber): void {
    const sequence = this.entries.length;
    const fingerprint = Buffer.alloc(fingerprintBytes);
    const isOnce = this.#random.below(2) === 0 && !isExpire(command, 0);
    const once = { op: "once", requestKey: `request ${sequence}`, fingerprint } as const;
    const bytes = isOnce ? encodeOnce(once, command) : command;
    this.#add("command", frameCommand({ origin: nodeId(1), runId: 1, sequence }, bytes, machine));
  }

  #add(kind: LogEntry["kind"], data: Uint8Array): void {
    const timeMs = (this.#timeMs += this.#random.pick([0, 0, 1, 3, 25]));
    const entry = { index: index(this.entries.length + 1), term: term(1), kind, timeMs, data };
    this.#machine.apply(entry);
    this.entries.push(entry);
  }
}

export async function drawnLogs(): Promise<Record<string, Log>> {
  const logs: Record<string, Log> = { program: await logOfProgram() };
  for (let seed = 1; seed <= 8; seed++) {
    const log = new DrawnLog(seed);
    log.draw(seed % 2 === 0 ? 0 : 150, 500);
    logs[`seed ${seed}`] = { entries: log.entries };
  }
  return logs;
}
