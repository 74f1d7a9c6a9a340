/** A database gets the twins of its indexes when their feature is in force, and never a part of them. */

import { copyFileSync, cpSync, mkdtempSync, rmSync, statSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeConfiguration } from "../../server/raft/configuration.ts";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { createTwins, migratedAtOnceBytesMax } from "../../storage/state/twin-migration.ts";
import { useAllFeatures } from "./flipped-bits.ts";
import {
  assertDamaged,
  driver,
  failing,
  members,
  openedStore,
  roomy,
  withScene,
  type Scene,
} from "./store-scene.ts";

/** The format of a closed file, and the number of its twins. */
function formatOf(path: string) {
  const database = driver.open(path);
  const twins = "SELECT count(*) FROM sqlite_schema WHERE name LIKE 'twin%'";
  const found = database.prepare(`SELECT format, (${twins}) AS twins FROM meta`).get();
  database.close();
  return { ...found };
}

const earlier = { format: 6, twins: 0 };
const twinned = { format: 7, twins: 5 };

/** Closes the store and opens it again. Returns the format in between, and adds the warnings to `warnings`. */
function restart(scene: Scene, warnings: string[] = []) {
  scene.store.close();
  const format = formatOf(scene.path);
  const opened = KeyValueStore.open({
    driver,
    path: scene.path,
    warn: (line) => warnings.push(line),
  });
  assert.ok(opened.ok);
  scene.store = opened.store;
  return format;
}

function fill(scene: Scene): void {
  const featured = { ...members, features: ["tokens"] };
  scene.store.apply(scene.entry("configuration", encodeConfiguration(featured)));
  for (const key of ["a", "b", "c"]) scene.put(key, key);
  scene.store.sync();
}

test("without the feature, a database keeps the format that earlier versions read", () => {
  withScene((scene) => {
    fill(scene);
    restart(scene);
    assert.equal(restart(scene), earlier);
  });
});

test("a small database is migrated at once, also during a flush and a snapshot", () => {
  withScene((scene) => {
    fill(scene);
    const view = roomy(scene.store.prepareSnapshot());
    for (const key of ["d", "e"]) scene.put(key, key);
    assert.is(scene.store.flushSome(1), "more");
    useAllFeatures(scene);
    assert.equal(
      view.read(1 << 20)?.rows.map(([key]) => key),
      ["a", "b", "c"],
    );
    assert.equal(restart(scene), twinned);
    assert.equal(scene.keys(), ["a", "b", "c", "d", "e"]);
  });
});

test("a large database is migrated at the next start", () => {
  withScene((scene) => {
    fill(scene);
    for (let at = 0; at < migratedAtOnceBytesMax >> 20; at++)
      scene.put(`v${at}`, new Uint8Array(1 << 20));
    scene.store.sync();
    useAllFeatures(scene);
    assert.equal([restart(scene), restart(scene)], [earlier, twinned]);
    assert.is(scene.keys({ keysOnly: true }).length, 19);
  });
});

test("on a full disk, the database keeps its format and works, and a later start migrates it", () => {
  for (const sql of ["CREATE INDEX", "COMMIT"]) {
    withScene((scene) => {
      fill(scene);
      failing.sql = sql;
      useAllFeatures(scene);
      assert.equal(scene.keys(), ["a", "b", "c"]);
      failing.sql = "CREATE INDEX";
      const warnings: string[] = [];
      assert.equal(restart(scene, warnings), earlier);
      assert.match(warnings.join(), /has no second copies of its indexes yet.*free some space/);
      failing.sql = null;
      assert.equal([restart(scene), restart(scene)], [earlier, twinned]);
    });
  }
});

test("a crash during the migration leaves the earlier format, whole", () => {
  withScene((scene, other) => {
    fill(scene);
    useAllFeatures(scene);
    other.store.close();
    for (const part of [0.1, 0.5, 0.99]) {
      for (const end of ["", "-wal"]) copyFileSync(scene.path + end, other.path + end);
      const wal = `${other.path}-wal`;
      truncateSync(wal, Math.floor(part * statSync(wal).size));
      assert.equal(formatOf(other.path), earlier);
    }
    other.store = openedStore(other.path);
    assert.equal(other.keys(), ["a", "b", "c"]);
  });
});

/** Leaves a closed database that waits for its migration. */
function closeUnmigrated(scene: Scene): void {
  fill(scene);
  failing.sql = "CREATE INDEX";
  useAllFeatures(scene);
  failing.sql = null;
  scene.store.close();
}

test("a start announces the migration, skips one that was interrupted, and the next start tries again", () => {
  withScene((scene) => {
    closeUnmigrated(scene);
    const killed = mkdtempSync(join(tmpdir(), "kv-killed-"));
    const lines: string[] = [];
    const start = (path: string, whenMigrating = () => {}) => {
      const open = (file: string) => {
        const database = driver.open(file);
        const exec = (sql: string) => {
          if (sql.startsWith("CREATE INDEX")) whenMigrating();
          database.exec(sql);
        };
        return { ...database, exec };
      };
      lines.length = 0;
      const warn = (line: string) => lines.push(line);
      const opened = KeyValueStore.open({ driver: { ...driver, open }, path, warn });
      assert.ok(opened.ok);
      const { lacksTwins } = opened.store;
      opened.store.close();
      return { lacksTwins, said: lines.join("\n") };
    };
    try {
      start(scene.path, () => {
        assert.match(lines.join(), /adding second copies of the indexes to .* \(\d+ MB\)/);
        cpSync(dirname(scene.path), killed, { recursive: true });
      });
      const path = join(killed, basename(scene.path));
      const skipped = start(path);
      assert.match(skipped.said, /the last attempt was interrupted.*restart this node/);
      assert.equal([skipped.lacksTwins, formatOf(path)], [true, earlier]);
      assert.equal([start(path).lacksTwins, formatOf(path)], [false, twinned]);
      assert.is(start(path).said, "");
    } finally {
      rmSync(killed, { recursive: true });
      scene.store = openedStore(scene.path);
    }
  });
});

test("a snapshot of a cluster with the feature becomes a database with twins", () => {
  withScene((scene, other) => {
    fill(scene);
    useAllFeatures(scene);
    const view = roomy(scene.store.prepareSnapshot());
    const recovery = other.store.beginRecovery(view.applied, view.digest);
    for (let batch = view.read(100); batch; batch = view.read(100))
      assert.is(recovery.add(batch), null);
    assert.is(recovery.finish(), null);
    recovery.install();
    assert.equal(restart(other), twinned);
  });
});

test("a changed number of the format is damage that can be repaired, not a newer version", () => {
  withScene((scene) => {
    useAllFeatures(scene);
    const opened = scene.tampered("UPDATE meta SET format = 15");
    assertDamaged(opened, scene.path, /does not match its checksum/);
    assert.ok(!opened.ok && opened.damage.isRepairable);
  });
});

test("the free space for the twins is counted in fragments, not in blocks of the best size for a write", () => {
  withScene((scene) => {
    scene.store.close();
    const database = driver.open(scene.path);
    const migrate = (bavail: number): void => {
      database.exec("BEGIN");
      try {
        createTwins(database, () => ({ bavail, blocks: 1e6, bsize: 1 << 20, frsize: 4_096 }));
      } finally {
        database.exec("ROLLBACK");
      }
    };
    assert.throws(() => migrate(1), /no space for the new indexes/);
    assert.not.throws(() => migrate(256));
    database.close();
    scene.store = openedStore(scene.path);
  });
});

test.run();
