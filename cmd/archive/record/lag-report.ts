/** Tells the cluster how far the archive is (`server/store/archive.ts`). All methods reject with a `StartError`. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { exitCodeOf, StartError } from "../../../node/process/exit.ts";
import { sendOperation } from "../../../server/api/operations/sending.ts";
import { enterOperations } from "../../../server/features/leases/entering.ts";
import {
  proclaimValue,
  resignElection,
  showLeader,
} from "../../../server/features/leases/queue-operations.ts";
import type { LogEntry } from "../../../server/raft/entry.ts";
import { decodeCommand } from "../../../server/state/commands/command-codec.ts";
import {
  commandHeaderBytes,
  machineIn,
  machineNumbers,
} from "../../../server/state/commands/command-header.ts";
import { archiveElections, type ArchiveReport } from "../../../server/store/archive.ts";
import type { Result } from "../../../server/store/failure.ts";
import { RemoteStore } from "../../remote/remote-store.ts";

const dayMs = 86_400_000;
/** The cluster warns of a stopped archiver for this time. A running archiver takes a new lease each day. */
const leaseMs = 90 * dayMs;
const housekeepingBytesMax = 8 << 10;

type Subject = Pick<ArchiveReport, "clusterId" | "location">;

export class LagReport {
  readonly #store: RemoteStore;
  readonly #subject: Subject;
  readonly #name: string;
  #place: { readonly token: number; readonly sinceMs: number } | null = null;

  constructor(endpoints: readonly string[], subject: Subject) {
    const hash = createHash("sha256").update(subject.clusterId + subject.location);
    this.#store = new RemoteStore(endpoints, { idempotencyKeys: false });
    this.#subject = subject;
    this.#name = archiveElections + hash.digest("hex").slice(0, 16);
  }

  async send(figures: Omit<ArchiveReport, keyof Subject>): Promise<void> {
    const [store, name, place] = [this.#store, this.#name, this.#place];
    const value = Buffer.from(JSON.stringify({ ...this.#subject, ...figures }));
    if (place !== null && performance.now() - place.sinceMs < dayMs) {
      const sent = await sendOperation(store, proclaimValue, { name, token: place.token, value });
      if (sent.ok || !["conflict", "not_found"].includes(sent.code)) return void answerIn(sent);
    }
    await this.remove();
    const { token } = answerIn(
      await sendOperation(store, enterOperations.election, { name, ttl: leaseMs, value }),
    );
    this.#place = { token, sinceMs: performance.now() };
  }

  /** Resolves to false if the cluster has no report. */
  async remove(): Promise<boolean> {
    const [store, name] = [this.#store, this.#name];
    const { leader } = answerIn(await sendOperation(store, showLeader, { name }));
    if (leader !== null)
      answerIn(await sendOperation(store, resignElection, { name, token: leader.token }));
    return leader !== null;
  }
}

function answerIn<T>(sent: Result<{ readonly answer: T }>): T {
  if (sent.ok) return sent.answer;
  throw new StartError(sent.detail, exitCodeOf(sent));
}

/**
 * Whether an idle cluster has such entries too: time stamps, the expiry of keys, renewed leases, and the reports of archivers.
 * They are archived, but are no reason for a segment.
 */
export function isHousekeeping({ kind, data }: LogEntry): boolean {
  if (kind !== "command") return kind === "noop";
  if (data.length > housekeepingBytesMax || machineIn(data) !== machineNumbers.keys) return false;
  const command = decodeCommand(data, commandHeaderBytes);
  if (command.op !== "transaction") return command.op === "expire";
  return [...command.then, ...command.otherwise].every(
    (each) =>
      each.op === "leaseRenew" ||
      ((each.op === "join" || each.op === "leave" || each.op === "setValue") &&
        each.key.startsWith(`election/${archiveElections}`)),
  );
}
