/** The nodes of a simulated cluster as the source of a standby, over connections that a test can break. */

import { defaultLimits } from "../../../../server/limits.ts";
import { must } from "../../../../server/base/assert.ts";
import type { Index, NodeId } from "../../../../server/raft/entry.ts";
import type { Fed } from "../../../../server/domains/standby/feed.ts";
import { Followers, type FollowerStream } from "../../../../server/domains/standby/followers.ts";
import type {
  OpenedStream,
  Source,
  SourceStream,
  WantedCopy,
} from "../../../../server/domains/standby/source.ts";
import type { Result } from "../../../../server/store/failure.ts";
import type { FollowerChange, FollowerInfo } from "../../../../server/store/standby.ts";
import { Watches } from "../../../../server/replica/watch/watches.ts";
import { SuspensionNote } from "../../../../storage/directory/suspension-note.ts";
import { SnapshotFiles } from "../../../../storage/snapshots/snapshot-files.ts";
import type { SimulatedNodes } from "../../nodes-scene.ts";
import "../../../../server/app/domains.ts";

const latencyMs = 5;
const name = "far";

/**
 * - `open`: messages arrive.
 * - `cut`: connections break, and new ones are refused.
 * - `silent`: nothing arrives, and nobody notices at first.
 */
export type SourceLine = "open" | "cut" | "silent";

interface Offered {
  readonly followers: Followers;
  readonly watches: Watches;
}

export class SimulatedSource implements Source {
  line: SourceLine = "open";
  rateBytes: number | null = null;
  /** The node that answers all questions for the newest entry, as behind a relay. Null: the node that is asked. */
  answering: NodeId | null = null;
  /** Messages of each type that have arrived. */
  readonly arrived = new Map<string, number>();
  readonly #nodes: SimulatedNodes;
  readonly #offered = new Map<NodeId, Offered>();

  constructor(nodes: SimulatedNodes) {
    this.#nodes = nodes;
    nodes.followedIndex = (id) => this.#offered.get(id)?.followers.keptIndex ?? null;
    for (const id of nodes.running) this.started(id);
  }

  get addresses(): string[] {
    return this.#nodes.ids.map(String);
  }

  /** The process of a node has started. */
  started(id: NodeId): void {
    const { files, machine, disk } = this.#nodes.host(id);
    const { log } = must(files, "the node runs");
    const clock = this.#nodes.time.clock();
    const watches = new Watches({
      ...{ clock, limits: defaultLimits, appliedIndex: machine.applied.appliedIndex },
    });
    machine.watch(watches);
    const copies = new SnapshotFiles({
      ...{ disk, directory: "standbys", group: 0, clusterId: "c", machine, log },
      formed: this.#nodes.replica(id).configuration,
      drawId: () => this.#nodes.random.stream("copies").below(2 ** 32),
    });
    const whenApplied = watches.whenApplied.bind(watches);
    const source = { machine, log, copies, whenApplied };
    disk.makeDirectory("node");
    const note = new SuspensionNote(disk, "node");
    const followers = new Followers({ clock, source: () => source, suspensions: () => note });
    this.#offered.set(id, { watches, followers });
  }

  /** The process of a node has ended, and its connections with it. */
  ended(id: NodeId): void {
    this.#offered.get(id)?.watches.close();
    this.#offered.get(id)?.followers.endAll("the node has ended");
    this.#offered.delete(id);
  }

  /** An operator asks all running nodes to suspend the standby, or to resume it. */
  change(kind: FollowerChange["kind"]): string[] {
    const answers = [...this.#offered.values()].map(({ followers }) =>
      followers.change({ name, kind }),
    );
    return answers.map((answer) => (answer.ok ? "done" : `${answer.code} ${answer.outcome}`));
  }

  /** The standby as the nodes list it. */
  get listed(): readonly FollowerInfo[] {
    return [...this.#offered.values()].flatMap(({ followers }) => followers.list);
  }

  entries(
    address: string,
    after: Parameters<Source["entries"]>[1],
    done: (opened: OpenedStream) => void,
  ): void {
    this.#open(address, (followers) => followers.entries(after, this.#asked), done);
  }

  copy(address: string, { part, mayLead }: WantedCopy, done: (opened: OpenedStream) => void): void {
    if (String(this.#nodes.leader) === address && !mayLead) {
      const detail = "the leader should not make a copy";
      this.#later(() => done({ ok: false, reason: "failed", detail }));
      return;
    }
    this.#open(address, (followers) => followers.copy(part, this.#asked), done);
  }

  newest(address: string, done: (newest: Index | null) => void): void {
    this.#later(() => {
      const replica = this.#nodes.host(this.answering ?? (Number(address) as NodeId)).replica;
      if (replica === null || this.line !== "open") done(null);
      else replica.read(({ ok }) => this.#later(() => done(ok ? replica.appliedIndex : null)));
    });
  }

  get #asked() {
    return { name, address: "10.9.0.1", rateBytes: this.rateBytes };
  }

  #later(run: () => void): void {
    this.#nodes.time.at(this.#nodes.time.nowMs + latencyMs, run);
  }

  #open(
    address: string,
    follow: (followers: Followers) => Result<{ readonly stream: FollowerStream }>,
    done: (opened: OpenedStream) => void,
  ): void {
    this.#later(() => {
      if (this.line === "silent") return;
      const offered = this.#offered.get(Number(address) as NodeId);
      if (offered === undefined || this.line === "cut") {
        done({ ok: false, reason: "failed", detail: `${address} does not answer` });
        return;
      }
      const opened = follow(offered.followers);
      this.#later(() => {
        if (opened.ok) done({ ok: true, stream: this.#stream(opened.stream) });
        else {
          const reason = opened.code === "compacted" ? "compacted" : "failed";
          done({ ok: false, reason, detail: opened.detail });
        }
      });
    });
  }

  #stream(stream: FollowerStream): SourceStream {
    return {
      next: (done) =>
        stream.next((fed) =>
          this.#later(() => {
            if (this.line === "silent") return;
            const arrived: Fed =
              this.line === "cut" ? { type: "end", detail: "the connection was lost" } : fed;
            this.arrived.set(arrived.type, (this.arrived.get(arrived.type) ?? 0) + 1);
            done(arrived);
          }),
        ),
      close: () => stream.close(),
    };
  }
}
