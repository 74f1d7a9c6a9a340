/** Turns the reasons why a node could not answer a read or a write into failures for the client. */

import { staleFailure, badRequest, mayStillHappen, type Failure } from "../../store/failure.ts";
import type { Replica } from "../loop/replica.ts";
import type { ReadAnswer } from "../loop/pending-reads.ts";
import type { WriteAnswer } from "../loop/pending-writes.ts";
import { unreachable } from "../../base/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import { requestUse } from "../../state/port/stored-requests.ts";
import { spaceUseText } from "../../store/format/space-use.ts";

const doubted: Failure = {
  ok: false,
  code: "stale",
  detail:
    "this node's data differs from another node's, and no majority can tell which one is right; start the " +
    "other nodes, or see kv check",
  retryAfterSeconds: 5,
};

export const leftBehind = staleFailure(
  "this node has fallen behind, because its disk had no room; ask another node, and see kv health",
);

export const tooManyReads: Failure = {
  ok: false,
  code: "overloaded",
  detail: "too many reads are pending on this node; try again later",
  retryAfterSeconds: 1,
};

export const stoppingFailure: Failure = {
  ok: false,
  code: "no_leader",
  detail: "this node is stopping; ask another node",
  retryAfterSeconds: 1,
};

/** Clients stay with a node that answers `stale`, and leave one that answers `no_leader`. */
export const stalledFailure: Failure = {
  ...stoppingFailure,
  detail: "the disk of this node has stalled; ask another node, and check the disk",
};

/** `node` is null if the cluster has not formed. */
export function noLeader(replica: Replica | null): Failure {
  if (replica?.info.hasStalled) return stalledFailure;
  if (replica?.info.repairs?.log) {
    const detail =
      "this node has lost log entries, and needs a leader to get them back: start the other nodes";
    return { ok: false, code: "no_leader", detail, retryAfterSeconds: 1 };
  }
  const detail = replica
    ? "there is no leader: most of the nodes must be up and able to reach each other; try again"
    : "the cluster has not formed yet: at the first start every node must be up and reach the others; try again, or see the logs of the nodes";
  return { ok: false, code: "no_leader", detail, retryAfterSeconds: 1 };
}

const reserveNote =
  "a write that adds only a lock or an idempotency key is rejected when the reserve for these is used up";

const spaceUseAt = ({ machine, logTime }: Replica): string =>
  spaceUseText(machine.dataBytes, requestUse(machine.requests, logTime.ms));

/** Only the leader knows whose disk it is. */
const someDisk = "a node's disk";

/** Adds the nodes to the failure of a write that found no space. */
export function namingDisks(failure: Failure, ids: readonly NodeId[]): Failure {
  if (ids.length === 0) return failure;
  const disks = `the disk of ${ids.length === 1 ? "node" : "nodes"} ${ids.toSorted((a, b) => a - b).join(", ")}`;
  return { ...failure, detail: failure.detail.replace(someDisk, disks) };
}

export function writeFailure(answer: WriteAnswer & { ok: false }, replica: Replica): Failure {
  const { error, outcome } = answer;
  switch (error) {
    case "noLeader":
      return { ...noLeader(replica), outcome };
    case "timeout": {
      const detail = `no majority has confirmed the write in time, but it ${mayStillHappen}`;
      return { ok: false, code: "timeout", detail, outcome };
    }
    case "overloaded": {
      const detail =
        "too many writes are pending on this node; nothing was written, try again later";
      return { ok: false, code: "overloaded", detail, outcome, retryAfterSeconds: 1 };
    }
    case "notAccepted": {
      const detail =
        "the leader has not accepted the write in time, because it is slow, changing or not reachable; nothing was written, try again later";
      return { ok: false, code: "overloaded", detail, outcome, retryAfterSeconds: 1 };
    }
    case "noSpace": {
      const detail =
        `${someDisk} is nearly full, so nothing was written: free space there, start nodes that are down, ` +
        `or delete keys unless that is rejected too (see kv health); in this replica, ${spaceUseAt(replica)}; ${reserveNote}`;
      return { ok: false, code: "no_space", detail, outcome };
    }
    case "overQuota": {
      const { quotaBytes } = replica.info;
      const quota = quotaBytes === null ? "its quota" : `its quota of ${quotaBytes} bytes`;
      const detail =
        `the data is larger than ${quota}, so nothing was written: ${spaceUseAt(replica)}; delete keys, ` +
        `finish jobs, or raise the quota with kv keyspace set NAME --max-bytes SIZE; ${reserveNote}`;
      return { ok: false, code: "no_space", detail, outcome };
    }
    case "doubted":
      return { ...doubted, outcome };
    case "leftBehind":
      return { ...leftBehind, code: outcome === "unknown" ? "timeout" : "stale", outcome };
    case "stopping":
      return { ...stoppingFailure, code: outcome === "unknown" ? "timeout" : "no_leader", outcome };
    default:
      return unreachable(error);
  }
}

export function readFailure(answer: ReadAnswer & { ok: false }, replica: Replica | null): Failure {
  switch (answer.error) {
    case "noLeader":
      return noLeader(replica);
    case "stale":
      return staleFailure("this node did not catch up with the leader in time; ask another node");
    case "overloaded":
      return tooManyReads;
    case "doubted":
      return doubted;
    case "leftBehind":
      return leftBehind;
    case "stopping":
      return stoppingFailure;
    default:
      return unreachable(answer.error);
  }
}

export const unreadableHistory: Failure = staleFailure(
  "this node cannot read a file of its history; try again, or ask another node",
);

export const notYet = (revision: number, newestRevision: number): Failure =>
  badRequest(
    `revision ${revision} does not exist yet; the newest is ${newestRevision}`,
    "revision",
  );
