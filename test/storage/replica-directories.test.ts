/** The directories of replicas on a disk that is full. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SimDisk } from "../../lab/world/disk.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { nodeId } from "../../server/raft/entry.ts";
import { memberOfShard } from "../../server/replica/shards/steering.ts";
import { ReplicaFiles } from "../../storage/directory/replica-directories.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import { SqliteError } from "../../storage/sqlite/port.ts";

const incarnation = "a".repeat(32);
const members = [memberOfShard({ node: nodeId(1), incarnation }, "voter")];
const forming = { clusterId: "c".repeat(32), members, start: null };

function filesThatThrow(errors: Error[]) {
  const disk = new SimDisk(new SeededRandom(1));
  const files = new ReplicaFiles({
    ...{ disk, path: "node", nodeId: nodeId(1), drawIncarnation: () => incarnation },
    createFiles() {
      const error = errors.shift();
      if (error !== undefined) throw error;
    },
  });
  return { disk, files };
}

test("a lack of space or descriptors leaves the directory empty, and the next attempt completes it", () => {
  const errors = [
    new SqliteError("state.sqlite", "SQLITE_FULL", "full"),
    new DiskError("log", "mkdir", "ENOSPC", "full"),
    new DiskError("log", "fsync", "EMFILE", "too many files"),
  ];
  const { files } = filesThatThrow([...errors]);
  const clusterId = () => {
    const found = files.read(1);
    return found.kind === "found" ? found.clusterId : found.detail;
  };
  assert.is(files.create(1), "made");
  for (const _ of errors) assert.equal([files.form(1, forming), clusterId()], ["full", null]);
  assert.equal([files.form(1, forming), clusterId()], ["made", forming.clusterId]);
});

test("a failing disk is no full disk", () => {
  const { files } = filesThatThrow([new DiskError("log", "write", "EIO", "failed")]);
  files.create(1);
  assert.throws(() => files.form(1, forming), /failed/);
});

test("a new replica does not take the last megabytes", () => {
  const { disk, files } = filesThatThrow([]);
  disk.capacityBytes = 1 << 20;
  assert.equal([files.create(1), files.groups()], ["full", []]);
});

test.run();
