/** The `KeyspaceRestorer` of the product on a simulated node. Only the databases and the files of backups are replaced. */

import type { GroupCluster } from "../../../lab/groups/group-cluster.ts";
import type { GroupProcess, SimReplica } from "../../../lab/groups/group-process.ts";
import { nodePath } from "../../../lab/process/directories.ts";
import type { SimMachine } from "../../../lab/state/machine.ts";
import { SimulatedCrash } from "../../../lab/world/disk.ts";
import { KeyspaceRestorer } from "../../../node/backup/keyspace-restorer.ts";
import {
  sourceIn,
  type SeedFiles,
  type SeedPlace,
  type SeedSource,
} from "../../../node/backup/seed-sources.ts";
import { must } from "../../../server/base/assert.ts";
import { restoreConflict } from "../../../server/domains/keyspaces/placement/restoring.ts";
import type { NodeId } from "../../../server/raft/entry.ts";
import { beginSeed, fillState } from "../../../storage/directory/group-making.ts";
import { ReservedSpace } from "../../../storage/disk/reserved-space.ts";

export interface RestoringWorld extends GroupCluster {
  /** The content of every upload. */
  readonly backup: SeedSource | null;
  /** Called when the first replica of a new group has all data of its source. */
  seeded(id: NodeId, group: number, machine: SimMachine): void;
}

/** The applied state of a replica, without its log. Null if the replica has no state. */
export function backupOf({ files }: SimReplica): SeedSource | null {
  const source = sourceIn(files, "the replica");
  if (!source.ok) return null;
  const batches = [...source.batches()];
  source.close();
  return { head: source.head, batches: () => batches, close: () => {} };
}

export function restorerOn(process: GroupProcess, world: RestoringWorld): KeyspaceRestorer {
  const { id: nodeId, clock, directories, life } = process;
  const { clusterId, time, trace } = world;
  const { disk } = world.machine(nodeId);
  return new KeyspaceRestorer({
    clock,
    failed: life.fatal,
    log: { info: (text) => trace.note(time.nowMs, "says", nodeId, text) },
    directory: {
      place: { disk, path: nodePath },
      identity: { nodeId },
      replicas: directories,
      space: new ReservedSpace(disk, nodePath),
    },
    shared: process.shared,
    files: seedFilesOn(process, world),
    shards: process,
    cluster: () => ({ replica: process.cluster.replica, clusterId }),
  });
}

function seedFilesOn(
  { id, directories, replicas }: GroupProcess,
  world: RestoringWorld,
): SeedFiles {
  const hardware = world.machine(id);

  const create = ({ group, directory, identity, members }: SeedPlace) => {
    const place = { group, directory, incarnation: identity.incarnation, members: members.members };
    hardware.disk.makeDirectory(directory);
    hardware.createFiles(place);
    return must(hardware.openFiles(place), "new files have no damage");
  };

  return {
    upload: {
      add: ({ bytes }) => ({ ok: true, bytes: bytes.byteLength }),
      bytes: 0,
      isBehind: false,
      take: (upload) => upload,
      remove: () => {},
    },
    uploadedSource: () => ({ ok: true, ...must(world.backup, "a backup was made") }),
    replicaSource({ group }) {
      const running = replicas.at(group);
      if (running === null) return restoreConflict("the replica does not run");
      return sourceIn(running.files, directories.pathOf(group));
    },
    drawIncarnation: () => hardware.nextIncarnation(),
    *seed(place, source) {
      try {
        const files = create(place);
        yield* fillState(files.machine, { ...place, applied: source.head.applied }, source);
        yield* beginSeed(files, { ...place, log: source.log });
        world.seeded(id, place.group, files.machine);
        files.log.close();
        files.hardState.close();
      } catch (error) {
        // The restorer turns every error into an answer, which would hide a failed assertion.
        if (!(error instanceof SimulatedCrash)) world.fail(error);
        throw error;
      }
    },
  };
}
