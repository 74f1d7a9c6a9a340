/** The groups of a simulated cluster as the source of a standby. A node without a replica passes requests to another one. */

import type { GroupCluster } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess, SimReplica } from "../../../lab/groups/group-process.ts";
import { Followers, type FollowerStream } from "../../../server/domains/standby/followers.ts";
import type { OpenedStream, Source } from "../../../server/domains/standby/source.ts";
import type { Result } from "../../../server/store/failure.ts";

type Enter = (run: () => void) => void;

interface Holder {
  readonly process: GroupProcess;
  readonly keeper: SimReplica;
}

const latencyMs = 5;
const asked = { name: "far", address: null, rateBytes: null };
const lost = { type: "end", detail: "the connection was lost" } as const;

export class FollowedGroups {
  readonly #cluster: GroupCluster;
  readonly #followers = new WeakMap<SimReplica, Followers>();
  /** Ends each open stream. */
  readonly #closers = new Set<() => void>();

  constructor(cluster: GroupCluster) {
    this.#cluster = cluster;
  }

  closeStreams(): void {
    for (const close of this.#closers) close();
  }

  /** `enter` runs an event in the process of the standby. */
  of(group: number, enter: Enter): Source {
    const answer: Enter = (run) => void this.#cluster.time.after(latencyMs, () => enter(run));
    const open = (
      address: string,
      begin: (followers: Followers) => Result<{ readonly stream: FollowerStream }>,
      done: (opened: OpenedStream) => void,
    ): void =>
      this.#ask(address, group, (holder) => {
        const begun = holder && begin(this.#followersOf(holder));
        if (holder && begun?.ok) {
          const stream = this.#stream(holder, begun.stream, answer);
          return answer(() => done({ ok: true, stream }));
        }
        const { code, detail } = begun?.ok === false ? begun : { code: "", detail: "no replica" };
        answer(() => done({ ok: false, reason: code === "compacted" ? code : "failed", detail }));
      });
    return {
      entries: (address, after, done) => open(address, (all) => all.entries(after, asked), done),
      copy: (address, { part }, done) => open(address, (all) => all.copy(part, asked), done),
      newest: (address, done) => {
        let isOver = false;
        const end: typeof done = (newest) => {
          if (!isOver) answer(() => done(newest));
          isOver = true;
        };
        this.#cluster.time.after(10_000, () => end(null));
        this.#ask(address, group, (holder) => {
          const replica = holder?.keeper.replica;
          if (replica === undefined) end(null);
          else replica.read(({ ok }) => end(ok ? replica.appliedIndex : null));
        });
      },
    };
  }

  /** Runs `run` in a process with a replica of the group, if the node of the address runs and finds one. */
  #ask(address: string, group: number, run: (holder: Holder | null) => void): void {
    const { machines, time } = this.#cluster;
    const random = this.#cluster.random.stream("standby connections");
    const holderIn = (process: GroupProcess | null | undefined): Holder | null => {
      const keeper = group === 0 ? process?.cluster : process?.replicas.serving(group);
      return process && keeper ? { process, keeper } : null;
    };
    time.after(latencyMs, () => {
      const first = machines[Number(address) - 1]?.process;
      const { process } =
        (first && (holderIn(first) ?? holderIn(random.pick(machines).process))) ?? {};
      if (process === undefined) run(null);
      else process.life.enter(() => run(holderIn(process)));
    });
  }

  #followersOf({ process, keeper }: Holder): Followers {
    const known = this.#followers.get(keeper);
    if (known !== undefined) return known;
    const followers = new Followers({
      clock: process.clock,
      source: () => {
        if (keeper.offered === null) return null;
        const { replica, log, copies, watches } = keeper.offered;
        return {
          machine: replica.machine,
          log,
          copies,
          whenApplied: watches.whenApplied.bind(watches),
        };
      },
    });
    const abandon = keeper.abandon.bind(keeper);
    keeper.abandon = () => {
      followers.endAll("the replica is deleted");
      abandon();
    };
    this.#followers.set(keeper, followers);
    return followers;
  }

  /** If the process of the source ends, the stream is silent. */
  #stream({ process: { life } }: Holder, stream: FollowerStream, answer: Enter) {
    const close = (): void => {
      if (this.#closers.delete(close)) life.enter(() => stream.close());
    };
    this.#closers.add(close);
    const next: FollowerStream["next"] = (done) => {
      if (!this.#closers.has(close) || !life.isAlive()) return answer(() => done(lost));
      life.enter(() => stream.next((fed) => answer(() => done(fed))));
    };
    return { next, close };
  }
}
