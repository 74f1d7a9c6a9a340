/** One machine of the simulated nodes: what of it outlives its process, and whom it knows. */

import { Formation, judgePeer, type Formed } from "../../server/replica/members/formation.ts";
import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import type { Replica } from "../../server/replica/loop/replica.ts";
import { must } from "../../server/base/assert.ts";
import {
  configuration,
  hasOtherVoter,
  type Configurations,
  type Member,
} from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { Roster } from "../../server/replica/members/roster.ts";
import {
  createGroup,
  openGroup,
  type GroupFiles,
  type OpenedMachine,
} from "../../storage/directory/group-files.ts";
import { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import type { RaftLog } from "../../storage/log/raft-log.ts";
import { SnapshotFiles } from "../../storage/snapshots/snapshot-files.ts";
import { MemoryDisk } from "../storage/memory-disk.ts";
import { MemoryMachine } from "./memory-machine.ts";

const directory = "group";
const owner = 7;
const logSizesDefault = { segmentBytes: 4096, preallocateBytes: 1024 };
export type HostLogSizes = Partial<typeof logSizesDefault>;

export interface HostOptions {
  readonly id: NodeId;
  readonly incarnation: string;
  readonly plan: readonly Member[];
  readonly drawSalt: () => number;
  /** Small ones where none are given, so that segments come and go. */
  readonly logSizes: HostLogSizes | undefined;
  /** Default: one that knows puts and deletes only. */
  readonly machine?: MemoryMachine;
}

interface Opened {
  readonly files: GroupFiles<MemoryMachine>;
  readonly snapshots: SnapshotFiles;
  readonly formed: Formed;
}

export class SimulatedHost {
  readonly id: NodeId;
  readonly incarnation: string;
  readonly disk = new MemoryDisk();
  readonly machine: MemoryMachine;
  readonly #options: HostOptions;
  #formed: Formed | null = null;
  files: GroupFiles<MemoryMachine> | null = null;
  snapshots: SnapshotFiles | null = null;
  roster: Roster | null = null;
  replica: Replica | null = null;
  died: unknown = null;
  /**
   * Features that the version on this machine knows. There are none at first, so that places in the log do
   * not change with the features of this version.
   */
  features: readonly string[] = [];
  /** What is wrong with the state machine's file. */
  stateDamage: string | null = null;

  constructor(options: HostOptions) {
    this.#options = options;
    this.id = options.id;
    this.machine = options.machine ?? new MemoryMachine();
    this.incarnation = options.incarnation;
    this.disk.makeDirectory(directory);
  }

  get isFormed(): boolean {
    return this.#formed !== null;
  }

  form(formed: Formed): void {
    const { drawSalt } = this.#options;
    createGroup({ disk: this.disk, directory, group: 0, drawSalt, owner });
    this.#formed = formed;
  }

  get space(): ReservedSpace {
    return new ReservedSpace(this.disk, directory);
  }

  get log(): RaftLog {
    return must(this.files, "the node runs").log;
  }

  open(): Opened {
    const { disk, machine } = this;
    const { drawSalt, logSizes = logSizesDefault } = this.#options;
    const formed = must(this.#formed, "it is part of a cluster");
    const openMachine = (path: string): OpenedMachine<MemoryMachine> => {
      if (this.stateDamage === null) return { ok: true, store: machine };
      return { ok: false, damage: { path, detail: this.stateDamage } };
    };
    const opened = openGroup({
      ...{ disk, directory, group: 0, drawSalt, owner, logSizes, openMachine },
      setMachineAside: () => {
        machine.wipe();
        this.stateDamage = null;
      },
      hasPeers: (newest) => hasOtherVoter(newest ?? configuration(formed.members), this.id),
    });
    if (!opened.ok) throw new Error(`${opened.damage.path}: ${opened.damage.detail}`);
    const { files } = opened;
    const snapshots = new SnapshotFiles({
      ...{ disk, directory, group: 0, clusterId: formed.clusterId, machine, log: files.log },
      formed: configuration(formed.members),
      drawId: drawSalt,
    });
    this.files = files;
    this.snapshots = snapshots;
    return { files, snapshots, formed };
  }

  /** The node runs, and goes by these configurations. */
  meet(configurations: Configurations): void {
    const { id, incarnation } = this;
    const { clusterId } = must(this.#formed, "it is part of a cluster");
    const address = must(
      this.#options.plan.find((member) => member.id === id),
      "it is in its own plan",
    );
    const { features } = this;
    this.roster = new Roster({
      ...{ self: id, incarnation, clusterId, configurations, address },
      features,
    });
  }

  get identity(): PeerIdentity {
    if (this.roster) return this.roster.identity;
    const { id, incarnation, features } = this;
    const members = this.#options.plan.map((member) => ({ ...member, incarnation: null }));
    return { nodeId: id, incarnation, clusterId: null, members, revision: 0, features };
  }

  admits(other: SimulatedHost): boolean {
    return (this.roster?.judge(other.identity) ?? null) === null;
  }

  /** This empty directory meets a member. Returns whether it is a part of the cluster from now on. */
  knockAt(member: SimulatedHost): boolean {
    const { roster } = member;
    const { id, incarnation, identity } = this;
    const own = must(
      identity.members.find((planned) => planned.id === id),
      "a node is in its own plan",
    );
    const rejection = roster?.judge(identity);
    if (rejection?.reason === "wrongVersion") return false;
    if (rejection) {
      member.replica?.joinRequested({ id, incarnation, raft: own.raft, http: own.http });
      return false;
    }
    if (judgePeer(identity, member.identity) !== null) return false;
    const formation = new Formation({ self: id, incarnation, plan: this.#options.plan });
    const formed = formation.adopt(member.identity);
    if (formed) this.form(formed);
    return formed !== null;
  }
}
