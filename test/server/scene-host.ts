/** One machine of a scene: a disk and a database file of `lab`, and the replica that runs on them. */

import { SimDisk, SimulatedCrash, type DiskOperation } from "../../lab/world/disk.ts";
import type { RandomStreams } from "../../lab/world/random.ts";
import { must } from "../../server/base/assert.ts";
import {
  configuration,
  hasOtherVoter,
  type Configuration,
} from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { ReplicaOptions } from "../../server/replica/loop/replica-options.ts";
import { Replica } from "../../server/replica/loop/replica.ts";
import type { Formed } from "../../server/replica/members/formation.ts";
import { baseline } from "../../server/state/features/known-features.ts";
import type { StateMachine } from "../../server/state/port/port.ts";
import { createGroup, openGroup } from "../../storage/directory/group-files.ts";
import type { GroupFiles, GroupOptions } from "../../storage/directory/group-files.ts";
import { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import type { RaftLog } from "../../storage/log/raft-log.ts";
import { SnapshotFiles } from "../../storage/snapshots/snapshot-files.ts";
import { TestMachine } from "./test-machine.ts";

const directory = "group";
const smallLogSizes = { segmentBytes: 4096, preallocateBytes: 1024 };

export interface HostOptions {
  readonly id: NodeId;
  readonly incarnation: string;
  readonly random: RandomStreams;
  /** Default: small sizes, so that segments are created and deleted often. */
  readonly logSizes?: Partial<typeof smallLogSizes> | undefined;
  /** The replica uses this state machine instead of `machine`. A power loss does not affect it. */
  readonly database?: StateMachine | undefined;
  /** Called at each start, before the replica uses the new `machine`. */
  readonly onOpened?: ((machine: TestMachine) => void) | undefined;
}

type Wiring = Pick<ReplicaOptions, "limits" | "clock" | "network" | "fatal" | "warn"> &
  Partial<ReplicaOptions>;

export class SceneHost {
  readonly id: NodeId;
  readonly incarnation: string;
  readonly disk: SimDisk;
  /** Each start opens a new state machine on `machine.file`. */
  machine = new TestMachine();
  /** Called after each entry that `machine` applies. */
  onApplied = (): void => {};
  formed: Formed | null = null;
  files: GroupFiles<StateMachine> | null = null;
  snapshots: SnapshotFiles | null = null;
  replica: Replica | null = null;
  /** The error that has ended the replica. */
  died: unknown = null;
  /** The features that the next start knows beside the baseline. None by default, so that a new feature shifts no log indexes. */
  features: readonly string[] = [];
  /** If true, no entry has to add the baseline, and the first write needs no commit before it. */
  isFormedWithBaseline = true;
  readonly #options: HostOptions;
  readonly #group: GroupOptions;

  constructor(options: HostOptions) {
    const { id, incarnation, random } = options;
    this.#options = options;
    this.id = id;
    this.incarnation = incarnation;
    this.disk = new SimDisk(random.stream(`disk ${id}`));
    this.disk.makeDirectory(directory);
    const drawSalt = (): number => random.stream(`salts ${id}`).below(2 ** 32);
    this.#group = { disk: this.disk, directory, group: 0, drawSalt, owner: 7 };
  }

  get knownFeatures(): readonly string[] {
    return [...new Set([...baseline, ...this.features])];
  }

  get log(): RaftLog {
    return must(this.files, "the node runs").log;
  }

  /** Creates the files of a member. */
  form(formed: Formed): void {
    createGroup(this.#group);
    this.formed = formed;
  }

  /** Opens the files, and creates a replica that has not started yet. Throws if damage cannot be repaired. */
  open(wiring: Wiring): Replica {
    const { id, incarnation, disk, knownFeatures: features } = this;
    const { clusterId, members } = must(this.formed, "the node is a member");
    const formed = configuration(members, this.isFormedWithBaseline ? { features: baseline } : {});
    const files = this.#openFiles((newest) => hasOtherVoter(newest ?? formed, id));
    const { log, hardState, machine, note: repairs } = files;
    const drawId = this.#group.drawSalt;
    const snapshots = new SnapshotFiles({
      ...this.#group,
      clusterId,
      machine,
      log,
      formed,
      drawId,
    });
    const random = this.#options.random.stream(`node ${id}`);
    this.files = files;
    this.snapshots = snapshots;
    const replica: Replica = new Replica({
      ...{ self: id, incarnation, features, formed, log, hardState, machine, repairs, snapshots },
      space: new ReservedSpace(disk, directory),
      random: { fraction: () => random.float(), bytes: (count) => new Uint8Array(count) },
      leadershipChanged: () => {},
      ...wiring,
      // A background sync of a replica that has lost power ends with a `SimulatedCrash`.
      fatal: (error) => {
        if (this.replica === replica || !(error instanceof SimulatedCrash)) wiring.fatal(error);
      },
      configurationChanged: (now) => {
        files.members.update(now.committed);
        wiring.configurationChanged?.(now);
      },
    });
    this.replica = replica;
    return replica;
  }

  #openFiles(hasPeers: (newest: Configuration | null) => boolean): GroupFiles<StateMachine> {
    const { database, onOpened, logSizes = smallLogSizes } = this.#options;
    const { file } = this.machine;
    const opened = openGroup<StateMachine>({
      ...{ ...this.#group, logSizes, hasPeers },
      openMachine: (path) => {
        if (file.isDamaged) return { ok: false, damage: { path, detail: "a page is damaged" } };
        this.machine = new TestMachine(file, () => this.onApplied());
        onOpened?.(this.machine);
        return { ok: true, store: database ?? this.machine };
      },
      setMachineAside: () => file.wipe(),
    });
    if (!opened.ok) throw new Error(`${opened.damage.path}: ${opened.damage.detail}`);
    return opened.files;
  }

  /** Power loss. About half of the unsynced changes survive. */
  crash(): void {
    this.replica?.stop();
    this.replica = null;
    this.disk.losePower(0.5);
    this.machine.file.losePower(this.#options.random.stream("power losses"), 0.5);
  }

  /** Until the next crash, `hook` runs before each operation that changes the disk. If it throws, the operation fails. */
  beforeDiskOperation(hook: (operation: DiskOperation, path: string) => void): void {
    this.disk.interfere = (operation, path) => {
      hook(operation, path);
      return { kind: "none" };
    };
  }
}
