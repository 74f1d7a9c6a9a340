/** Backups and disk monitors of one node on one disk, in simulated time. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { backupFindings } from "../../../../server/domains/keyspaces/health/backup-findings.ts";
import { defaultLimits, type Limits } from "../../../../server/limits.ts";
import type { BackupMaking } from "../../../../server/ports.ts";
import { nodeId } from "../../../../server/raft/entry.ts";
import type { Replica } from "../../../../server/replica/loop/replica.ts";
import { DiskMonitor } from "../../../../server/replica/loop/space/disk-monitor.ts";
import { Backups } from "../../../../server/replica/requests/backups.ts";
import { SharedResources } from "../../../../server/replica/sharing/shared-resources.ts";
import type { MadeBackup } from "../../../../server/store/backup.ts";
import { TestTime } from "../../../test-time.ts";

const mb = 1e6;
/** For a small replica: one and a half watermarks, and the margin. */
const keptMb = 130;

class SmallNode {
  readonly time = new TestTime();
  readonly clock = this.time.clock();
  readonly shared: SharedResources;
  /** "history" if history was deleted, and each state of the disk other than "ok". */
  readonly harms = new Set<string>();
  readonly space = {
    measure: () => ({ freeBytes: this.freeMb * mb, totalBytes: 1e12 }),
    reserve: () => "reserved" as const,
    release: () => false,
  };
  freeMb: number;
  writtenMb = 0;
  historyBytesMax = Infinity;

  constructor(roomMb: number, limits: Partial<Limits> = {}) {
    this.freeMb = keptMb + roomMb;
    this.shared = new SharedResources(
      { ...defaultLimits, diskFreeBytesMin: 80 * mb, ...limits },
      this.clock,
    );
  }

  replica(copyMb: number, { dataMb = copyMb, fileMb = 0, unsyncedMb = 0 } = {}) {
    const { clock, harms, shared, space } = this;
    const machine = {
      dataBytes: dataMb * mb,
      stateBytes: fileMb * mb,
      reusableBytes: 0,
      unsyncedBytes: unsyncedMb * mb,
    };
    const monitor = new DiskMonitor({
      ...{ limits: shared.limits, machine, shared, space, warn: () => {} },
      history: {
        bytes: Math.min(mb, shared.limits.historyBytesMax),
        partBytes: 0,
        displacedBytes: 0,
        fit: ({ spareBytes, besideBackup }) => {
          this.historyBytesMax = besideBackup?.bytesMax ?? Infinity;
          if (spareBytes < 0) harms.add("history");
        },
      },
    });
    shared.join({
      historyBytes: () => mb,
      watcherCount: () => 0,
      resize: () => {},
      disk: monitor,
    });
    clock.every(5, () => {
      monitor.wrote(mb);
      if (monitor.own !== "ok") harms.add(monitor.own);
    });
    const info = {
      ...machine,
      diskShare: monitor,
      self: 1,
      checkpointIndex: 0,
      othersWithRoom: [2],
      disk: { room: "ok" },
    };
    const replica = {
      read: (done: (answer: object) => void) => done({ ok: true }),
      appliedIndex: unsyncedMb,
      wantCheckpoint: () =>
        clock.after(300, () => {
          info.checkpointIndex = unsyncedMb;
          machine.unsyncedBytes = 0;
        }),
      info,
    } as unknown as Replica;
    const source = () => ({ replica, space, store: { begin: () => this.#file(copyMb) } });
    return { machine, monitor, backups: new Backups({ clock, room: shared.diskRoom, source }) };
  }

  /** A step writes a megabyte. The space returns a second after the deletion. */
  #file(copyMb: number): BackupMaking {
    const file = {
      bytes: 0,
      work: () => {
        this.time.nowMs++;
        this.freeMb--;
        this.writtenMb++;
        return (file.bytes += mb) < copyMb * mb ? ("more" as const) : ("done" as const);
      },
      read: () => new Uint8Array(1),
      close: () => {
        const { bytes } = file;
        file.bytes = 0;
        this.clock.after(1_000, () => (this.freeMb += bytes / mb));
      },
    };
    return file;
  }

  /** Lets three seconds pass. */
  async run<Result>(work: Promise<Result>): Promise<Result> {
    for (let nth = 0; nth < 600; nth++) {
      await new Promise((resolve) => setImmediate(resolve));
      this.time.run(5);
    }
    return work;
  }
}

const textOf = (made: MadeBackup): string => (made.ok ? "made" : `${made.code}: ${made.detail}`);

async function downloadOf(made: MadeBackup): Promise<string> {
  assert.ok(made.ok);
  const reader = made.body.getReader();
  return Promise.all([reader.read(), reader.read()]).then(() => "continues", String);
}

test("a backup that does not fit names the missing bytes and the option, and harms nothing", async () => {
  const node = new SmallNode(50);
  const made = await node.run(node.replica(200).backups.make());
  assert.match(textOf(made), /^no_space: .*about 150 MB are missing.*--displace-history/);
  assert.equal([[...node.harms], node.freeMb], [[], keptMb + 50]);
});

test("a retry writes nothing, until the missing bytes are free", async () => {
  const node = new SmallNode(50);
  const { backups } = node.replica(200);
  await node.run(backups.make());
  assert.match(textOf(await node.run(backups.make())), "150 MB");
  assert.is(node.writtenMb, 51);
  node.freeMb += 150;
  assert.is(textOf(await node.run(backups.make())), "made");
  assert.equal([...node.harms], []);
});

test("with the option, a backup takes the room of the history", async () => {
  const node = new SmallNode(50);
  const made = await node.run(node.replica(80).backups.make({ displacesHistory: true }));
  assert.equal([await downloadOf(made), ...node.harms], ["continues", "history"]);
});

test("the size of the copy decides, and corrects the estimate", async () => {
  const node = new SmallNode(50);
  const { backups } = node.replica(50, { dataMb: 200 });
  assert.is(textOf(await node.run(backups.make())), "made");
  const { backupDataBytes, wholeBytes } = node.shared.diskRoom;
  assert.equal([backupDataBytes, wholeBytes], [200 * mb, 50 * mb]);
});

test("a node without a history keeps no room for it", async () => {
  const node = new SmallNode(0, { historyBytesMax: 0 });
  assert.is(textOf(await node.run(node.replica(40).backups.make())), "made");
  assert.not.ok(node.harms.has("low"));
});

test("the backup of a small replica leaves the space that a large replica must keep", async () => {
  const node = new SmallNode(200);
  node.replica(200, { fileMb: 200 });
  assert.match(textOf(await node.run(node.replica(50).backups.make())), "30 MB");
  assert.equal([...node.harms], []);
});

test("of two backups that do not fit together, one is made", async () => {
  const node = new SmallNode(100);
  const both = await node.run(
    Promise.all([70, 70].map((size) => node.replica(size).backups.make())),
  );
  assert.equal([both.filter(({ ok }) => ok).length, ...node.harms], [1]);
});

test("writes that use up the room end a backup that is being made", async () => {
  const node = new SmallNode(100);
  node.clock.after(100, () => (node.freeMb -= 100));
  assert.match(textOf(await node.run(node.replica(100).backups.make())), /^no_space: .*100 MB/);
  assert.equal([[...node.harms], node.freeMb], [[], keptMb]);
});

test("writes that use up the room end the newest download, even if its client reads nothing", async () => {
  const node = new SmallNode(200);
  const older = await node.run(node.replica(100).backups.make());
  const newer = await node.run(node.replica(100).backups.make());
  node.freeMb -= 90;
  node.time.run(10_000);
  assert.equal([[...node.harms], node.freeMb], [[], keptMb + 10]);
  assert.match(await downloadOf(newer), "90 MB are missing");
  assert.is(await downloadOf(older), "continues");
});

test("on a full disk the backup ends first, and the history only if no space returns", async () => {
  const node = new SmallNode(200);
  const { backups, monitor } = node.replica(200);
  await node.run(backups.make());
  node.space.measure = () => ({ freeBytes: 0, totalBytes: 1e12 });
  monitor.releaseSpace();
  node.time.run(4_000);
  assert.equal([...node.harms], []);
  node.time.run(2_000);
  assert.equal([...node.harms], ["history", "low"]);
});

test("health warns if the copies of all shards cannot be placed on their nodes", () => {
  const usual = { role: "follower", term: 1, isCaughtUp: true, commitIndex: 1, bytes: 10 } as const;
  // Both nodes have group 1, and only node 1 has group 2.
  const findingsAt = (...rooms: (number | undefined)[]): string => {
    const reports = rooms.map((backupRoomBytes, at) => {
      const replicas = [1, 2].slice(0, 2 - at).map((group) => ({ ...usual, group }));
      return [nodeId(at + 1), { replicas, backupRoomBytes, problems: [] as string[] }] as const;
    });
    return backupFindings(new Map(reports))
      .map(({ text }) => text)
      .join();
  };
  assert.equal([findingsAt(20, 0), findingsAt(19, 10), findingsAt(10, undefined)], ["", "", ""]);
  assert.match(findingsAt(19, 9), /free space on nodes 1.* 2,/);
  assert.match(findingsAt(9, 99), "free space on node 1,");
});

test("a small backup needs only a small margin above the watermark", async () => {
  const node = new SmallNode(83 - keptMb, { historyBytesMax: 0 });
  assert.is(textOf(await node.run(node.replica(1).backups.make())), "made");
});

test("a backup waits for a checkpoint whose estimate takes its room", async () => {
  const node = new SmallNode(50);
  assert.is(textOf(await node.run(node.replica(20, { unsyncedMb: 50 }).backups.make())), "made");
});

test("a backup of little data says nothing about later data", async () => {
  const node = new SmallNode(50);
  const { backups, machine, monitor } = node.replica(1, { dataMb: 2 });
  await node.run(backups.make());
  machine.dataBytes = 80 * mb;
  assert.is(monitor.backupBytes, 79 * mb);
});

test("the history leaves room only for a backup that fits beside a tenth of the disk", () => {
  const historyMbBeside = (dataMb: number) => {
    const node = new SmallNode(499);
    node.space.measure = () => ({ freeBytes: node.freeMb * mb, totalBytes: 1_000 * mb });
    node.replica(dataMb).monitor.tick(0);
    return node.historyBytesMax / mb;
  };
  assert.equal(
    [100, 390, 410].map((dataMb) => historyMbBeside(dataMb)),
    [360, 100, Infinity],
  );
});

test("an upload harms nothing, and is recalled at half of the watermark", () => {
  const node = new SmallNode(0);
  node.replica(20);
  const restoring = { isBusy: false, uploadBytes: 0, recalled: () => node.harms.add("recalled") };
  node.shared.diskRoom.restoring = restoring;
  const upload = (addedMb: number) => {
    restoring.uploadBytes += addedMb * mb;
    node.freeMb -= addedMb;
    node.time.run(1_000);
    return [...node.harms];
  };
  assert.equal([upload(keptMb - 40), upload(1)], [[], ["recalled"]]);
  // The system frees the deleted file later.
  restoring.uploadBytes = 0;
  assert.equal(upload(0), ["recalled"]);
});

test.run();
