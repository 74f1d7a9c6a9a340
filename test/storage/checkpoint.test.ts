/** The database is synced before its write-ahead log is truncated or deleted. */

import { mkdirSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { FileSyncs } from "../../storage/state/checkpoint.ts";
import { roomy, Scene } from "./store-scene.ts";

interface Copied {
  readonly scene: Scene;
  /** Syncs that the loop has waited for. */
  readonly waited: number[];
  readonly walBytes: () => number;
}

/** A state whose log was copied into the database, which is not synced yet. */
function copied(run: (copied: Copied) => void, now: FileSyncs["now"] = () => {}): void {
  const directory = mkdtempSync(join(tmpdir(), "kv-state-sync-"));
  const path = join(directory, "state.sqlite");
  // What was asked of the disk and not answered yet, oldest first.
  const begun: ((error: Error | null) => void)[] = [];
  const waited: number[] = [];
  const syncs: FileSyncs = {
    begin: (_file, done) => void begun.push(done),
    now: (file) => {
      waited.push(file);
      now(file);
    },
    start: null,
  };
  const scene = new Scene(path, syncs);
  const { store } = scene;
  const walBytes = (): number => statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0;
  try {
    scene.put("k", "v");
    store.flush();
    assert.is(store.syncSome(), "more");
    begun.shift()?.(null);
    assert.is(store.syncSome(), "more");
    assert.is(begun.length, 1, "the database is being synced");
    assert.ok(walBytes() > 0);
    run({ scene, waited, walBytes });
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test("a sync of all cuts the log only behind a sync of the database", () => {
  copied(({ scene, waited, walBytes }) => {
    scene.store.sync();
    assert.is(waited.length, 1);
    assert.is(walBytes(), 0);
    scene.store.close();
  });
});

test("the log goes with the end of the store only behind a sync of the database", () => {
  copied(({ scene, waited, walBytes }) => {
    scene.store.close();
    assert.is(waited.length, 1);
    assert.is(walBytes(), 0);
  });
});

test("what writes go on behind waits for the database, and is refused where its sync fails", () => {
  const fails = (): void => {
    throw new Error("EIO");
  };
  let isFailing = true;
  copied(
    ({ scene, walBytes }) => {
      scene.put("k", "w");
      assert.throws(() => scene.store.flush(), /EIO/);
      assert.ok(walBytes() > 0, "the log stays");
      isFailing = false;
      assert.throws(() => scene.store.sync(), /EIO/, "a second sync proves nothing");
      scene.store.close();
      assert.ok(walBytes() > 0, "the log stays after the end of the store");
    },
    () => isFailing && fails(),
  );
});

/** A state with 3 MiB to sync. Its parts are written when `syncSome` is called. */
function large(
  run: (large: { scene: Scene; parts: number[][]; begun: Begun[]; waited: number[] }) => void,
) {
  const directory = mkdtempSync(join(tmpdir(), "kv-state-parts-"));
  const parts: number[][] = [];
  const begun: Begun[] = [];
  const waited: number[] = [];
  const syncs: FileSyncs = {
    begin: (_file, done) => void begun.push(done),
    now: (file) => void waited.push(file),
    start: (_file, offset, bytes) => void parts.push([offset, bytes]),
  };
  const scene = new Scene(join(directory, "state.sqlite"), syncs);
  try {
    for (const key of ["a", "b", "c"]) scene.put(key, new Uint8Array(1 << 20).fill(1));
    scene.store.flush();
    run({ scene, parts, begun, waited });
  } finally {
    scene.store.close();
    rmSync(directory, { recursive: true });
  }
}

type Begun = Parameters<FileSyncs["begin"]>[1];

/** Continues the checkpoint until it begins a sync. */
function untilBegun(scene: Scene, begun: readonly Begun[]): void {
  for (let steps = 0; begun.length === 0 && steps < 20; steps++) scene.store.syncSome();
  assert.is(begun.length, 1);
}

test("a file is written in parts before it is synced", () => {
  large(({ scene, parts, begun }) => {
    for (const end of ["-wal", ""]) {
      parts.length = 0;
      untilBegun(scene, begun);
      assert.ok(parts.length > 1, `${parts.length} parts`);
      const covered = parts.toSorted(([a = 0], [b = 0]) => a - b);
      let at = 0;
      for (const [offset = 0, bytes = 0] of covered) {
        assert.is(offset, at);
        at += bytes;
      }
      assert.ok(at >= statSync(scene.path + end).size);
      begun.shift()?.(null);
    }
    assert.is(typeof scene.store.syncSome(), "number");
  });
});

test("a flush between the parts waits for a sync of what was copied, and the next checkpoint is whole", () => {
  large(({ scene, parts, begun, waited }) => {
    untilBegun(scene, begun);
    begun.shift()?.(null);
    parts.length = 0;
    assert.is(scene.store.syncSome(), "more");
    assert.equal([parts.length, begun.length, waited.length], [1, 0, 0]);
    scene.put("d", "v");
    scene.store.flush();
    assert.is(waited.length, 1);
    untilBegun(scene, begun);
    begun.shift()?.(null);
    untilBegun(scene, begun);
    begun.shift()?.(null);
    assert.is(scene.store.syncSome(), scene.store.applied.appliedIndex);
  });
});

test("a checkpoint writes no parts if much has been applied since", () => {
  large(({ scene, parts, begun }) => {
    for (const key of ["a", "b", "c"]) scene.put(key, new Uint8Array(1 << 20).fill(2));
    scene.store.syncSome();
    assert.equal([parts.length, begun.length], [0, 1]);
    begun.shift()?.(null);
  });
});

test("a failed sync of the log is reported, even if a flush has cancelled its checkpoint", () => {
  large(({ scene, begun }) => {
    untilBegun(scene, begun);
    scene.put("d", "v");
    scene.store.flush();
    begun.shift()?.(new Error("EIO"));
    assert.throws(() => scene.store.syncSome(), /state\.sqlite-wal: EIO/);
  });
});

test("a checkpoint that a flush has completed is reported, so that the log is compacted", () => {
  copied(({ scene }) => {
    scene.put("k", "w");
    scene.store.flush();
    assert.is(scene.store.syncSome(), 1);
    scene.store.close();
  });
});

test("the write-ahead log stays bounded if writes overtake every checkpoint", () => {
  copied(({ scene, walBytes }) => {
    for (let cycle = 0; cycle < 100; cycle++) {
      scene.put("k", new Uint8Array(1 << 20).fill(cycle));
      scene.store.flush();
      scene.store.syncSome();
      assert.ok(walBytes() < 70 << 20, `${walBytes()} bytes`);
    }
    scene.store.close();
  });
});

test("an open view does not make writes wait for a checkpoint", () => {
  copied(({ scene, waited }) => {
    roomy(scene.store.prepareSnapshot());
    scene.put("k", new Uint8Array(1 << 20));
    assert.is(waited.length, 0);
    scene.store.close();
  });
});

test("a snapshot is read while the database is being synced", () => {
  copied(({ scene, waited }) => {
    const view = roomy(scene.store.prepareSnapshot());
    assert.is(view.read(1 << 20)?.rows.length, 1);
    view.close();
    assert.is(waited.length, 0);
    scene.store.close();
  });
});

test("if the log cannot get a second name, a checkpoint leaves no copied page unsynced", () => {
  large(({ scene, begun }) => {
    mkdirSync(`${scene.path}-doubted`);
    assert.is(scene.store.syncSome(), scene.store.applied.appliedIndex);
    assert.equal([begun.length, statSync(`${scene.path}-wal`).size], [0, 0]);
  });
});

test.run();
