/** Finds the tokens that were made after a base. It only reads the log, so a refusal need not wait for the replay. */

import { Buffer } from "node:buffer";
import { closedSentinel, tokenQueue } from "../../../server/api/access/token-table.ts";
import type { LogEntry } from "../../../server/raft/entry.ts";
import { decodeCommand } from "../../../server/state/commands/command-codec.ts";
import {
  commandHeaderBytes,
  machineIn,
  machineNumbers,
} from "../../../server/state/commands/command-header.ts";
import { ArchiveDamaged, asColdResult } from "../read/archive.ts";
import type { ShardPlan } from "./plan.ts";
import { isBeforeTarget, type ReplayPlace } from "./shard-replay.ts";

const queueStart = tokenQueue("");

function madeTokenIn({ kind, data }: LogEntry): string | null {
  if (kind !== "command" || machineIn(data) !== machineNumbers.keys) return null;
  if (!Buffer.from(data.buffer, data.byteOffset, data.length).includes(queueStart)) return null;
  const command = decodeCommand(data, commandHeaderBytes);
  if (command.op !== "transaction") return null;
  const queues = command.then.flatMap((each) => (each.op === "join" ? each.key : []));
  const queue = queues.find(
    (key) => key.startsWith(queueStart) && key !== tokenQueue(closedSentinel),
  );
  return queue?.slice(queueStart.length) ?? null;
}

/** The id of the first token between the base and the target. Null also if the log is damaged, which the replay reports. */
export async function firstLoggedToken(
  { archive, progress }: Pick<ReplayPlace, "archive" | "progress">,
  plan: ShardPlan,
): Promise<string | null> {
  const { base, group } = plan.point;
  try {
    for await (const [sequence, segment] of archive.segments(base.logFrom, plan.lastSequence)) {
      if (segment instanceof ArchiveDamaged) return null;
      const entries = segment.runs.flatMap((run) => (run.group === group ? run.entries : []));
      for (const entry of entries.filter(({ index }) => index > base.revision)) {
        if (!isBeforeTarget(plan, entry)) return null;
        const id = madeTokenIn(entry);
        if (id !== null) return id;
      }
      await progress(`looking for tokens: segment ${sequence - base.logFrom + 1}`);
    }
  } catch (error) {
    asColdResult(error);
  }
  return null;
}
