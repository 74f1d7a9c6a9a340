/** A store in a map, for tests of what stands before a store. */

import type { Store, Status } from "../../server/store/store.ts";
import type { Result } from "../../server/store/failure.ts";
import type { CompactAnswer, MembersAnswer, MemberChange } from "../../server/store/cluster.ts";
import type { JobReplica } from "../../server/store/job-surroundings.ts";
import { index, nodeId, type NodeId } from "../../server/raft/entry.ts";
import type { TraceAnswer } from "../../server/store/trace.ts";
import { exampleTrace } from "./example-trace.ts";
import { RowsClient } from "./rows-client.ts";

export class MapStore extends RowsClient implements Store {
  readonly changes: { change: MemberChange; revision: number | undefined }[] = [];

  /** The store as a node sees it that has its own idea of the log's time. */
  withLogTime(time: () => JobReplica["logTime"]): JobReplica {
    return {
      get logTime() {
        return time();
      },
      hasJobSteps: this.hasJobSteps,
      hasJobOptions: this.hasJobOptions,
      hasJobTurns: this.hasJobTurns,
      agreedWallMs: (ownMs) => ownMs,
      jobOptionsObstacle: () => this.jobOptionsObstacle(),
      jobTurnsObstacle: () => this.jobTurnsObstacle(),
      get: (key, options) => this.get(key, options),
      list: (options) => this.list(options),
    };
  }

  async status(): Promise<Result<{ readonly status: Status }>> {
    if (this.failure !== null) return this.failure;
    const id = nodeId(1);
    // Only the fields that routes read.
    const status: Partial<Status> = { nodeId: id, role: "leader", leaderId: id, members: [] };
    return { ok: true, status: status as Status };
  }

  async members(): Promise<MembersAnswer> {
    if (this.failure !== null) return this.failure;
    return { ok: true, members: [], revision: 7 };
  }

  async changeMembers(change: MemberChange, revision?: number): Promise<MembersAnswer> {
    this.changes.push({ change, revision });
    if (this.failure !== null) return this.failure;
    return { ok: true, members: [], revision: 8 };
  }

  async transferLeadership(to: NodeId): Promise<Result<{ readonly leader: NodeId }>> {
    return this.failure ?? { ok: true, leader: to };
  }

  async trace(revision: number): Promise<TraceAnswer> {
    return this.failure ?? { ok: true, trace: exampleTrace(index(revision)) };
  }

  async compact(revision = 7): Promise<CompactAnswer> {
    if (this.failure !== null) return this.failure;
    const [through, firstLogIndex, oldestRevision] = [index(revision), index(3), index(revision)];
    const reached = { oldestRevision, firstLogIndex, snapshotIndex: through };
    return { ok: true, nodeId: nodeId(1), revision: through, ...reached };
  }
}
