/** A database of an earlier format gets the twins of its indexes when it is opened, and never a part of them. */

import { copyFileSync, cpSync, mkdtempSync, rmSync, statSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { createTwins } from "../../storage/migrate.ts";
import {
  assertDamaged,
  driver,
  failing,
  openedStore,
  copyState,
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

/** Opens the closed file, and returns the warnings. */
function open(scene: Scene, keepsFormat = false): string {
  const lines: string[] = [];
  const warn = (line: string) => lines.push(line);
  const opened = KeyValueStore.open({ driver, path: scene.path, warn, keepsFormat });
  assert.ok(opened.ok);
  scene.store = opened.store;
  return lines.join("\n");
}

/** Closes the store and opens it again. Returns the format in between. */
function restart(scene: Scene) {
  scene.store.close();
  const format = formatOf(scene.path);
  open(scene);
  return format;
}

/** Leaves a closed database that waits for its migration. */
function closeUnmigrated(scene: Scene, format: 5 | 6 = 6) {
  scene.bringIntoForce([]);
  for (const key of ["a", "b", "c"]) scene.put(key, key);
  const digest = scene.store.digest();
  scene.closeWithFormat(format);
  return digest;
}

test("a new database has the current format, whichever features are in force", () => {
  withScene((scene) => assert.equal(restart(scene), twinned));
});

for (const format of [5, 6] as const) {
  test(`format ${format} is raised when it is opened, and keeps its rows and hashes`, () => {
    withScene((scene) => {
      const digest = closeUnmigrated(scene, format);
      assert.is(open(scene, true), "");
      assert.equal(scene.keys(), ["a", "b", "c"]);
      assert.equal([restart(scene), restart(scene)], [{ format, twins: 0 }, twinned]);
      assert.equal([scene.store.digest(), scene.keys()], [digest, ["a", "b", "c"]]);
    });
  });
}

test("on a full disk, the database keeps its format and works, and a later start migrates it", () => {
  for (const sql of ["CREATE INDEX", "COMMIT"]) {
    withScene((scene) => {
      closeUnmigrated(scene);
      failing.sql = sql;
      assert.match(open(scene), /has no second copies of its indexes yet.*free some space/);
      failing.sql = null;
      assert.ok(scene.store.lacksTwins);
      scene.put("d", "d");
      assert.equal([restart(scene), restart(scene)], [earlier, twinned]);
      assert.equal(scene.keys(), ["a", "b", "c", "d"]);
    });
  }
});

test("a crash during the migration leaves the earlier format, whole", () => {
  withScene((scene, other) => {
    closeUnmigrated(scene);
    open(scene);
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

test("a start announces the migration, skips one that was interrupted, and the next start tries again", () => {
  withScene((scene) => {
    closeUnmigrated(scene);
    const killed = mkdtempSync(join(tmpdir(), "kv-killed-"));
    const lines: string[] = [];
    const start = (path: string, whenMigrating = () => {}) => {
      const openFile = (file: string) => {
        const database = driver.open(file);
        const exec = (sql: string) => {
          if (sql.startsWith("CREATE INDEX")) whenMigrating();
          database.exec(sql);
        };
        return { ...database, exec };
      };
      lines.length = 0;
      const warn = (line: string) => lines.push(line);
      const opened = KeyValueStore.open({ driver: { ...driver, open: openFile }, path, warn });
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

test("a snapshot of a database without twins becomes a database with twins", () => {
  withScene((scene, other) => {
    closeUnmigrated(scene);
    open(scene, true);
    copyState(scene, other);
    assert.equal(restart(other), twinned);
  });
});

test("a changed number of the format is damage that can be repaired, not a newer version", () => {
  withScene((scene) => {
    const opened = scene.tampered("UPDATE meta SET format = 15");
    assertDamaged(opened, scene.path, /does not match its checksum/);
    assert.ok(!opened.ok && opened.damage.isRepairable);
  });
});

test("the free space for the twins is counted in fragments, not in blocks of the best size for a write", () => {
  withScene((scene) => {
    closeUnmigrated(scene);
    const database = driver.open(scene.path);
    database.exec("VACUUM");
    database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").all();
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
