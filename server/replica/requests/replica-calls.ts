/** Calls of a replica as promises, and waits for its state. The node calls back in its own turn, where the exception of one request would stop it. */

import type { MachineNumber } from "../../state/commands/command-header.ts";
import type { Replica } from "../loop/replica.ts";
import type { ReadAnswer } from "../loop/pending-reads.ts";
import type { WriteAnswer } from "../loop/pending-writes.ts";
import { index, type Index, type NodeId } from "../../raft/entry.ts";
import type { Feature } from "../../state/features/known-features.ts";
import { notApplied, staleFailure, type Failure, type Result } from "../../store/failure.ts";
import { hasShortLife, type OnceOptions, type ReadOptions } from "../../store/options.ts";
import type { TraceAnswer } from "../../store/trace.ts";
import { executedIn, tooLarge, type Executed } from "./command-answers.ts";
import { namingDisks, notYet, readFailure, writeFailure, stoppingFailure } from "./failures.ts";
import type { CompactAnswer } from "../../store/cluster.ts";
import type { Watches } from "../watch/watches.ts";
import type { Clock } from "../../ports.ts";
import { delay } from "../../base/delay.ts";

export type ExecutedWrite = Result<{ readonly result: Executed }>;

/** Resolves when the node has applied every write that was acknowledged before. */
export const whenCurrent = (replica: Replica): Promise<ReadAnswer> =>
  new Promise((resolve) => replica.read(resolve));

/** Brings a feature into force that waits for a request. Returns why that has failed, otherwise null. */
export const bringIntoForce = (replica: Replica, feature: Feature): Promise<Failure | null> =>
  new Promise((resolve) => {
    replica.changeCluster({ kind: "enable", feature }, (answer) =>
      resolve(answer.ok ? null : answer),
    );
  });

/** Resolves when the members are past an entry, and names those that are not. */
export const barrierAt = (replica: Replica | null, revision: Index): Promise<readonly NodeId[]> =>
  new Promise((resolve) => (replica === null ? resolve([]) : replica.barrier(revision, resolve)));

export async function traceAt(replica: Replica, revision: number): Promise<TraceAnswer> {
  if (revision > replica.appliedIndex) {
    // Another node may have answered the write already. Then a linearizable read waits for it here.
    const answer = await whenCurrent(replica);
    if (!answer.ok) return readFailure(answer, replica);
    if (revision > replica.appliedIndex) return notYet(revision, replica.appliedIndex);
  }
  return new Promise((resolve) => replica.trace(index(revision), resolve));
}

/** Another node may have executed the request during the pause, and the life of its key may have ended since. */
const afterPause: Failure = notApplied(
  staleFailure("this node was paused, and cannot tell how old the request is; send it again"),
);

export interface EncodedWrite<Answer> {
  readonly encode: () => Uint8Array;
  readonly options: OnceOptions;
  readonly machineNumber: MachineNumber | undefined;
  readonly answerOf: (written: ExecutedWrite) => Answer;
}

export const asWritten = (written: ExecutedWrite): ExecutedWrite => written;

interface WriteRules {
  /** A larger command is rejected. */
  readonly bytesMax: number;
  /** The nodes whose disks stop the writes. */
  readonly lowDisks?: (() => Promise<readonly NodeId[]>) | undefined;
}

/** `answerOf` turns the result into the answer of the caller, which saves a promise. */
export function writeAt<Answer>(
  replica: Replica,
  { encode, options, machineNumber, answerOf }: EncodedWrite<Answer>,
  { bytesMax, lowDisks }: WriteRules,
): Promise<Answer | Failure> {
  if (hasShortLife(options) && replica.isAfterPause) return Promise.resolve(afterPause);
  const bytes = encode();
  if (bytes.byteLength > bytesMax) {
    const detail = `the transaction has ${bytes.byteLength} bytes; the maximum is ${bytesMax}`;
    return Promise.resolve(tooLarge(detail));
  }
  return new Promise((resolve) => {
    replica.write(
      bytes,
      (answer) => resolve(answerIn(answer, answerOf, replica, lowDisks)),
      machineNumber,
    );
  });
}

/** An exception becomes a rejection, so that it ends the request and not the turn of the replica. */
export function answerIn<Answer>(
  answer: WriteAnswer,
  answerOf: EncodedWrite<Answer>["answerOf"],
  replica: Replica,
  lowDisks: WriteRules["lowDisks"],
): Answer | Failure | Promise<Failure> {
  try {
    if (answer.ok) return answerOf(executedIn(answer.result));
    const failure = writeFailure(answer, replica);
    const naming = answer.error === "noSpace" ? lowDisks?.() : undefined;
    return naming?.then((ids) => namingDisks(failure, ids)) ?? failure;
  } catch (error) {
    return Promise.reject(error);
  }
}

interface CompactedReplica {
  readonly nodeId: NodeId;
  readonly replica: Replica;
  readonly watches: Watches;
  /** Waits until the node has applied `revision`, or returns why it has not. */
  readonly whenApplied: (revision: number) => Promise<Failure | null>;
}

/** `kv compact`: deletes the history and the log of this node up to a revision. */
export async function compactNode(
  { nodeId, replica, watches, whenApplied }: CompactedReplica,
  revision: number | undefined,
): Promise<CompactAnswer> {
  const through = index(revision ?? replica.appliedIndex);
  const { lastLogIndex } = replica.info;
  if (through > lastLogIndex) return notYet(through, lastLogIndex);
  // Without a wait no later change can arrive, which would keep the newest files of the history.
  const late = through > replica.appliedIndex ? await whenApplied(through) : null;
  if (late !== null || watches.isClosed) return notApplied(late ?? stoppingFailure);
  watches.compact(through);
  await new Promise<void>((resolve) => replica.compactLog(through, resolve));
  const { firstLogIndex, checkpointIndex: snapshotIndex } = replica.info;
  const reached = { oldestRevision: watches.oldestRevision, firstLogIndex, snapshotIndex };
  return { ok: true, nodeId, revision: through, ...reached };
}

interface ReadBounds {
  readonly clock: Clock;
  readonly watches: Watches;
  /** Milliseconds since the state was known to be the newest; null: never. */
  readonly ageMs: () => number | null;
  readonly timeoutMsDefault: number;
}

/** Time between two checks of the age. */
const checkEveryMs = 20;

const stale = (detail: string): Failure =>
  staleFailure(`${detail}; try again, or ask another node`);

/**
 * Makes a read wait until this node has applied a revision, or until its state is recent enough.
 * Resolves to null when the state is as the options require, or to a failure after `timeoutMs`.
 */
export async function whenWithin(node: ReadBounds, options: ReadOptions): Promise<Failure | null> {
  const { level, minRevision, maxStaleMs, timeoutMs = node.timeoutMsDefault } = options;
  const endMs = node.clock.monotonicMs() + timeoutMs;
  if (minRevision !== undefined && !(await reaches(node, minRevision, timeoutMs))) {
    return stale(`this node did not reach revision ${minRevision} in time`);
  }
  if (maxStaleMs === undefined || level !== "local") return null;
  for (;;) {
    const ageMs = node.ageMs();
    if (ageMs !== null && ageMs <= maxStaleMs) return null;
    if (node.clock.monotonicMs() >= endMs) {
      return stale(`this node's state is older than ${maxStaleMs} ms`);
    }
    await delay(node.clock, checkEveryMs);
  }
}

/** Whether this node applies `revision` within `ms`. */
function reaches({ clock, watches }: ReadBounds, revision: number, ms: number): Promise<boolean> {
  if (watches.appliedIndex >= revision) return Promise.resolve(true);
  return new Promise((resolve) => {
    const timer = clock.after(ms, () => {
      forget();
      resolve(false);
    });
    const forget = watches.whenApplied(revision, () => {
      timer.cancel();
      resolve(true);
    });
  });
}
