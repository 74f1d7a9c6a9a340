/**
 * The syncs of a new replica: their number, and a power loss at each step. SQLite uses the real disk and loses nothing
 * here. All other files are on a simulated disk.
 */

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SimDisk, SimulatedCrash, type Interference } from "../../lab/world/disk.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import { configuration } from "../../server/raft/configuration.ts";
import { nodeId } from "../../server/raft/entry.ts";
import { memberOfShard } from "../../server/replica/shards/steering.ts";
import { createGroup } from "../../storage/directory/group-files.ts";
import { abandonFiles, foundGroup, openAlone } from "../../storage/directory/group-making.ts";
import { ReplicaFiles } from "../../storage/directory/replica-directories.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import { driver } from "./store-scene.ts";

const incarnation = "a".repeat(32);
const members = [memberOfShard({ node: nodeId(1), incarnation }, "voter")];
const joining = { clusterId: "c".repeat(32), members, start: null };
const founding = { ...joining, start: { index: 1_000, timeMs: 5, features: [] } };

const path = mkdtempSync(join(tmpdir(), "kv-syncs-"));
const directory = `${path}/group-1`;
test.after(() => rmSync(path, { recursive: true }));

function emptyNode(seed = 1) {
  const disk = new SimDisk(new SeededRandom(seed));
  const options = { disk, driver, directory, group: 1, owner: 7, drawSalt: () => 7 };
  const replicas = new ReplicaFiles({
    ...{ disk, path, nodeId: nodeId(1), drawIncarnation: () => incarnation },
    createFiles(_group, _identity, start) {
      // `form` has deleted only the simulated files of an earlier attempt.
      rmSync(directory, { recursive: true, force: true });
      mkdirSync(directory);
      if (start === null) createGroup(options);
      else foundGroup({ ...options, members: configuration(members) }, start);
    },
  });
  return { disk, replicas, open: () => openAlone(options) };
}

function operationsOf(disk: SimDisk, run: () => unknown): string[] {
  const operations: string[] = [];
  disk.interfere = (operation) => {
    operations.push(operation);
    return { kind: "none" };
  };
  run();
  return [...operations];
}

const isSync = (operation: string): boolean => /sync/i.test(operation);

function contentOf(disk: SimDisk): string[] {
  const files = [...disk.copy(directory), ...disk.copy(`${directory}/log`)];
  return files.map(([name, bytes]) => `${name} ${Buffer.from(bytes).toString("hex")}`).sort();
}

/** The operations and the files of a founder without a fault. */
function undisturbed() {
  const { disk, replicas } = emptyNode();
  replicas.create(1);
  const operations = operationsOf(disk, () => replicas.form(1, founding));
  return { operations, content: contentOf(disk) };
}

/** A node on which `fault` has ended the creation of a founder at the operation with the number `step`. */
function interrupted(step: number, fault: Interference) {
  const node = emptyNode(step);
  node.replicas.create(1);
  let count = 0;
  node.disk.interfere = () => (count++ === step ? fault : { kind: "none" });
  assert.throws(
    () => node.replicas.form(1, founding),
    (error: Error) => error instanceof SimulatedCrash || error instanceof DiskError,
  );
  return node;
}

function isEmpty(replicas: ReplicaFiles): boolean {
  const found = replicas.read(1);
  if (found.kind === "damaged") throw new Error(found.detail);
  return found.clusterId === null;
}

test("each step of a new replica has a fixed number of syncs", () => {
  const counts = [founding, joining].map((forming) => {
    const { disk, replicas, open } = emptyNode();
    const steps = [
      () => replicas.create(1),
      () => replicas.form(1, forming),
      () => abandonFiles(open()),
    ];
    return steps.map((step) => operationsOf(disk, step).filter(isSync).length).join(" + ");
  });
  assert.equal(counts, ["3 + 7 + 8", "3 + 8 + 8"]);
});

test("a founder that was created opens after a power loss, without a repair", () => {
  const { disk, replicas, open } = emptyNode();
  replicas.create(1);
  replicas.form(1, founding);
  disk.losePower(0);
  assert.not(isEmpty(replicas));
  const files = open();
  abandonFiles(files);
  assert.is(files.verdict, "files are valid: term 1, log empty, applied 1000");
});

test("a power loss at each step leaves a founder complete, or the next attempt completes it", () => {
  const { operations, content } = undisturbed();
  for (const [step, operation] of operations.entries()) {
    for (const keep of [0, 0.5]) {
      const { disk, replicas } = interrupted(step, { kind: "crash" });
      // The worst case: the new identity reaches the disk before everything else that is unsynced.
      if (keep === 0 && !isEmpty(replicas)) {
        const unsynced = disk.files.filter((name) => !disk.isDurable(name));
        assert.equal(unsynced, [`${directory}/identity`]);
      }
      disk.losePower(keep);
      if (isEmpty(replicas)) replicas.form(1, founding);
      disk.losePower(0);
      assert.equal(contentOf(disk), content, `step ${step} (${operation}), keep ${keep}`);
    }
  }
});

test("after a failed sync of a founder's files, the directory counts as empty", () => {
  // The last operation syncs the name of the new identity.
  for (const [step, operation] of undisturbed().operations.slice(0, -1).entries()) {
    if (!isSync(operation)) continue;
    const { replicas } = interrupted(step, { kind: "error", code: "EIO" });
    assert.ok(isEmpty(replicas), `step ${step}`);
  }
});

test.run();
