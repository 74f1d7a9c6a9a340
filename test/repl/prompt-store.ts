/** The store for tests of the prompt. It notes its calls, and describes an example of a larger cluster. */

import { sendLocally } from "./dispatching.ts";
import type { Taking } from "../../server/domains/jobs/store/job-port.ts";
import { passedGate } from "../../server/api/access/gate.ts";
import type { HttpOptions } from "../../server/api/operations/http-options.ts";
import type { Reach } from "../../server/api/operations/operation.ts";
import type {
  DeleteAnswer,
  GetAnswer,
  ListAnswer,
  PutAnswer,
  Status,
} from "../../server/store/store.ts";
import type { ListRowsOptions, ReadOptions, WriteOptions } from "../../server/store/options.ts";
import type { Result } from "../../server/store/failure.ts";
import type {
  CompactAnswer,
  MemberInfo,
  MembersAnswer,
  MemberChange,
} from "../../server/store/cluster.ts";
import { jobsOf } from "../../server/domains/jobs/store/job-queues.ts";
import type { CommandStore, SendOptions, SentRequest } from "../../server/store/command-store.ts";
import type { TraceAnswer } from "../../server/store/trace.ts";
import { exampleTrace } from "../server/example-trace.ts";
import { TestStore } from "../server/test-store.ts";
import { index, nodeId, term } from "../../server/raft/entry.ts";

export const exampleStatus: Status = {
  nodeId: nodeId(1),
  clusterId: "c1",
  role: "leader",
  term: term(3),
  leaderId: nodeId(1),
  commitIndex: index(9),
  appliedIndex: index(8),
  firstLogIndex: index(1),
  lastLogIndex: index(9),
  snapshotIndex: index(0),
  mending: null,
  stateHash: "00ff",
  members: [
    { id: nodeId(1), role: "voter", raft: "127.0.0.1:63001", http: "127.0.0.1:8001" },
    {
      id: nodeId(2),
      role: "voter",
      raft: "127.0.0.1:63002",
      http: "127.0.0.1:8002",
      match: index(7),
      reachable: false,
    },
  ],
  disk: { freeBytes: 1 << 30, state: "ok" },
  version: "0.1.0",
  uptimeSeconds: 61,
  limits: {},
};

export const exampleMembers: readonly MemberInfo[] = [
  {
    id: nodeId(1),
    role: "voter",
    raft: "127.0.0.1:63001",
    http: "127.0.0.1:8001",
    incarnation: "1".repeat(32),
  },
  {
    id: nodeId(4),
    role: "learner",
    raft: "127.0.0.1:63004",
    http: "127.0.0.1:8004",
    incarnation: null,
  },
];

const zeros = { bytes: (length: number) => new Uint8Array(length) };

export class PromptStore extends TestStore implements CommandStore {
  readonly #reach = {
    port: { ...this.ports, store: this },
    node: {
      wallMs: () => this.timeMs,
      random: zeros,
      replica: this,
    },
  } as unknown as Reach;
  readonly #options = {
    ...this.#reach.node,
    gate: passedGate(this.#reach.port, { isOpen: true }),
  } as HttpOptions;
  #nextByte = 0;
  readonly random = {
    bytes: (length: number) => Uint8Array.from({ length }, () => this.#nextByte++),
  };
  /** What was asked for, oldest first. */
  readonly calls: string[] = [];
  /** Writes wait for it while it is set. */
  gate: Promise<void> | null = null;

  wallMs(): number {
    return this.timeMs;
  }

  signalAfter(ms: number): AbortSignal {
    return AbortSignal.timeout(ms);
  }

  send(request: SentRequest, options: SendOptions) {
    return sendLocally(this.#options, request, options);
  }

  takeJob(queue: string, asked: Taking) {
    return jobsOf(this.#reach).take(queue, asked);
  }

  override async put(key: string, value: Uint8Array, options?: WriteOptions): Promise<PutAnswer> {
    this.calls.push(`put ${key}`);
    await this.gate;
    return super.put(key, value, options);
  }

  override async get(key: string, options?: ReadOptions): Promise<GetAnswer> {
    this.calls.push(`get ${key}`);
    return super.get(key, options);
  }

  override async delete(key: string, options?: WriteOptions): Promise<DeleteAnswer> {
    this.calls.push(`del ${key}`);
    return super.delete(key, options);
  }

  override async list(options: ListRowsOptions): Promise<ListAnswer> {
    this.calls.push(`list ${options.prefix ?? ""}`);
    return super.list(options);
  }

  override async status(): Promise<Result<{ readonly status: Status }>> {
    return { ok: true, status: exampleStatus };
  }

  override async members(): Promise<MembersAnswer> {
    return { ok: true, members: exampleMembers, revision: 7 };
  }

  override async changeMembers(change: MemberChange, revision?: number): Promise<MembersAnswer> {
    this.calls.push(`${change.kind} ${change.id} at ${revision ?? "now"}`);
    return { ok: true, members: exampleMembers, revision: 8 };
  }

  override async trace(revision: number): Promise<TraceAnswer> {
    return { ok: true, trace: exampleTrace(index(revision)) };
  }

  override async compact(revision = 7): Promise<CompactAnswer> {
    const [through, firstLogIndex, oldestRevision] = [index(revision), index(3), index(revision)];
    const reached = { oldestRevision, firstLogIndex, snapshotIndex: through };
    return { ok: true, nodeId: nodeId(1), revision: through, ...reached };
  }
}
