/** The saved part of a snapshot in a real database, after crashes and damage. */

import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../server/base/assert.ts";
import { encodeConfiguration } from "../../../server/raft/configuration.ts";
import { SnapshotFiles } from "../../../storage/snapshots/snapshot-files.ts";
import { pageBytes } from "../../../storage/tables/schema.ts";
import { MemoryDisk, seeded } from "../../storage/memory-disk.ts";
import {
  failing,
  members,
  openedStore,
  roomy,
  withScene,
  type Scene,
} from "../../storage/store-scene.ts";

const filesOf = ({ store }: Scene, disk = new MemoryDisk()): SnapshotFiles =>
  new SnapshotFiles({
    ...{ disk, directory: "group", group: 0, clusterId: "c", drawId: () => 7 },
    ...{
      machine: store,
      log: { prepareReset() {}, cancelReset() {}, reset() {} },
      formed: members,
    },
  });

/** The database and its journal. */
type Image = readonly [database: Buffer, journal: Buffer];

class Transfer {
  readonly #source: Scene;
  readonly #target: Scene;
  readonly #from: SnapshotFiles;
  readonly #path: string;
  to: SnapshotFiles;

  constructor(source: Scene, target: Scene, { rows, bytes }: { rows: number; bytes: number }) {
    this.#source = source;
    this.#target = target;
    this.#path = `${target.path}-incoming`;
    source.store.apply(source.entry("configuration", encodeConfiguration(members)));
    for (let row = 0; row < rows; row++) source.put(`k${1000 + row}`, "v".repeat(bytes));
    this.#from = filesOf(source);
    this.#from.make();
    while (this.#from.work() === "more");
    this.to = filesOf(target);
  }

  get bytes(): number {
    return must(this.#from.newest, "it was made").bytes;
  }

  /** Passes the bytes before `end`, and returns the offset at which it began. */
  send(end = this.bytes): number {
    const start = this.to.accept(must(this.#from.newest, "it was made")) as number;
    this.to.write(this.#from.read(start, end - start));
    return start;
  }

  build(): ReturnType<SnapshotFiles["build"]> {
    let step: ReturnType<SnapshotFiles["build"]> = "more";
    while (step === "more" && this.to.hasWork) step = this.to.build();
    return step;
  }

  image(): Image {
    return [readFileSync(this.#path), readFileSync(`${this.#path}-journal`)];
  }

  /** Starts again with these files. */
  restart([database, journal]: Image): void {
    this.to.drop();
    this.#target.store.close();
    rmSync(this.#path, { force: true });
    writeFileSync(this.#path, database);
    writeFileSync(`${this.#path}-journal`, journal);
    this.#target.store = openedStore(this.#target.path);
    this.to = filesOf(this.#target);
  }

  assertInstalled(): void {
    this.to.prepareInstall();
    this.to.install();
    this.#target.reopen();
    assert.equal(this.#target.store.digest(), this.#source.store.digest());
    assert.equal(this.#target.get("k1001"), this.#source.get("k1001"));
    assert.not.ok(existsSync(this.#path) || existsSync(`${this.#path}-journal`));
  }
}

test("a power loss keeps the saved rows, whichever of the later pages have reached the disk", () => {
  withScene((source, target) => {
    const transfer = new Transfer(source, target, { rows: 350, bytes: 20_000 });
    transfer.send(1 << 20);
    transfer.build();
    transfer.to.save();
    const [saved] = transfer.image();
    transfer.send(transfer.bytes - 1);
    transfer.build();
    const [later, journal] = transfer.image();
    assert.ok(later.byteLength > saved.byteLength, "rows that are not saved are in the file");
    for (const seed of [1, 2]) {
      const random = seeded(seed);
      const torn = Buffer.from(later);
      for (let at = 0; at < torn.byteLength; at += 512) {
        const [old, now] = [saved, later].map((file) => file.subarray(at, at + 512));
        if (!old?.equals(must(now, "a sector")) && random() < 0.5) torn.fill(0xaa, at, at + 512);
      }
      transfer.restart([torn, journal]);
      const start = transfer.send();
      assert.ok(start > 800_000 && start <= 1 << 20, `from byte ${start}`);
      assert.is(transfer.build(), "built");
    }
    transfer.assertInstalled();
  });
});

test("a receiver that is killed after every few steps completes the state, and its check", () => {
  withScene((source, target) => {
    const transfer = new Transfer(source, target, { rows: 100, bytes: 20_000 });
    const starts: number[] = [];
    for (;;) {
      assert.ok(starts.length < 30, "it makes progress");
      starts.push(transfer.send());
      if ([1, 2, 3].map(() => transfer.to.build()).includes("built")) break;
      assert.is(transfer.to.save(), "saved");
      transfer.restart(transfer.image());
    }
    assert.is(starts.lastIndexOf(0), 0);
    assert.is(starts.at(-1), starts.at(-2), "it was also killed while it read the rows back");
    transfer.assertInstalled();
  });
});

test("an orderly stop saves what has arrived", () => {
  withScene((source, target) => {
    const transfer = new Transfer(source, target, { rows: 30, bytes: 20_000 });
    transfer.send(400_000);
    transfer.build();
    transfer.to.close();
    target.reopen();
    transfer.to = filesOf(target);
    assert.ok(transfer.send() > 200_000);
    assert.is(transfer.build(), "built");
    transfer.assertInstalled();
  });
});

test("a part with damaged rows, a damaged head, or without its end is not used", () => {
  withScene((source, target) => {
    const transfer = new Transfer(source, target, { rows: 50, bytes: 4_000 });
    transfer.send(transfer.bytes - 20_000);
    transfer.build();
    transfer.to.save();
    const [saved, journal] = transfer.image();
    const damaged = [saved.subarray(0, -pageBytes), saved.subarray(0, 50)];
    for (let at = 0; at < saved.byteLength; at += pageBytes) {
      const page = saved.subarray(at, at + pageBytes);
      const isRead = at === 0 || ["vvvv", "k1001", "offset"].some((text) => page.includes(text));
      if (isRead) damaged.push(Buffer.from(saved).fill(0xaa, at, at + pageBytes));
    }
    const value = saved.indexOf("v".repeat(100), saved.byteLength / 2);
    damaged.push(Buffer.from(saved).fill("w", value, value + 1));
    const outcomes = damaged.map((database) => {
      transfer.restart([database, journal]);
      if (transfer.send() === 0) return "deleted";
      const step = transfer.build();
      return typeof step === "object" && step.isOfPart === true ? "rejected" : JSON.stringify(step);
    });
    assert.equal([...new Set(outcomes)].sort(), ["deleted", "rejected"], outcomes.join());
    assert.is(transfer.send(), 0);
    assert.is(transfer.build(), "built");
    transfer.assertInstalled();
  });
});

for (const lacking of ["file", "flush"])
  test(`without room for a ${lacking}, a snapshot has the same bytes at each read, while rows change`, () => {
    withScene((source, target) => {
      source.store.apply(source.entry("configuration", encodeConfiguration(members)));
      for (let row = 0; row < 300; row++) source.put(`k${row}`, "v".repeat(20 * row));
      const [digest, disk, random] = [source.store.digest(), new MemoryDisk(), seeded(1)];
      const [from, to] = [filesOf(source, disk), filesOf(target)];
      const change = () => {
        for (let count = 0; count < 5; count++) {
          source.put(`k${Math.floor(400 * random())}`, "new");
          source.delete(`k${Math.floor(400 * random())}`);
        }
        source.store.flush();
        source.store.shrinkSome(1 << 20);
      };
      disk.capacityBytes = 0;
      if (lacking === "flush") {
        source.store.flush();
        source.put("k1", "unflushed");
        failing.sql = "UPDATE kv";
      }
      from.make();
      failing.sql = null;
      while (from.work() === "more") change();
      const info = must(from.newest, "it was made");
      const readAll = (bytesMax: number) => {
        let all = Buffer.alloc(0);
        for (; all.byteLength < info.bytes; change())
          all = Buffer.concat([all, from.read(all.byteLength, bytesMax)]);
        return all;
      };
      const bytes = readAll(100_000);
      assert.ok(bytes.equals(readAll(70_001)));
      to.accept(info);
      to.write(bytes);
      while (to.build() === "more");
      to.prepareInstall();
      to.install();
      assert.equal(target.store.digest(), digest);
      from.discard();
      assert.is.not(source.store.prepareSnapshot(), "busy");
    });
  });

test("a resumed state is read back in steps of the asked size", () => {
  withScene((source, target) => {
    const transfer = new Transfer(source, target, { rows: 320, bytes: 1_000 });
    transfer.send(transfer.bytes - 1);
    transfer.build();
    transfer.to.suspend();
    transfer.send();
    let steps = 0;
    while (transfer.to.build(8 << 10) === "more") steps++;
    assert.ok(steps >= 20, `${steps} steps`);
    transfer.assertInstalled();
  });
});

test("a snapshot without a file is made in steps of the asked size", () => {
  withScene((source) => {
    for (let row = 0; row < 160; row++) source.put(`k${row}`, "v".repeat(1_000));
    const disk = new MemoryDisk();
    const from = filesOf(source, disk);
    disk.capacityBytes = 0;
    from.make();
    let steps = 0;
    while (from.work(8 << 10) === "more") steps++;
    assert.ok(from.isFileless && steps >= 20, `${steps} steps`);
    from.discard();
  });
});

test("a view in memory fails if too many rows change, and the changes are flushed", () => {
  withScene((scene) => {
    for (let row = 0; row < 18; row++) scene.put(`k${row}`, new Uint8Array(1_000_000));
    scene.store.flush();
    const view = roomy(scene.store.viewLastFlush());
    for (let row = 0; row < 18; row++) scene.delete(`k${row}`);
    assert.is(scene.store.flush(), "done");
    assert.throws(() => view.read(1), /no space for the old rows/);
    view.close();
  });
});

test.run();
