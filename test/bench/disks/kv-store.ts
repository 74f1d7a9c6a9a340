/**
 * kv on slow disks. The image has one database, whose rows were inserted offline in random order, as in a store that has
 * grown slowly. For a start, the measured executable restores a backup of an empty store, and that database then replaces the
 * empty one on each disk. So one image serves every build, on any ports, and nothing large is copied.
 */

import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import {
  insertSql,
  makeShrinkable,
  openSchema,
  ownerIn,
  prepareSaveMeta,
  saveMeta,
  saveOwner,
  currentFormat,
  userTable,
} from "../../../storage/tables/schema.ts";
import { rowChecksum, StateHash } from "../../../storage/tables/state-hash.ts";
import { bulkFill } from "../bulk-fill.ts";
import { BenchCluster } from "../cluster.ts";
import { scratchDirectory } from "../h2load.ts";
import { openCaller } from "../http-connection.ts";
import { shuffled } from "../http-words.ts";
import { keyOf } from "../subject.ts";
import { storedValueBytes, type Contender, type Nodes } from "./store.ts";

const driver = await loadSqlite();
const databaseName = "state.sqlite";
const plainValue = Buffer.alloc(storedValueBytes, "x");

function writeDatabase(path: string, keyCount: number, nextValue: () => Uint8Array): void {
  const database = driver.open(path);
  makeShrinkable(database);
  const meta = openSchema(database);
  database.exec(`PRAGMA synchronous = OFF; PRAGMA cache_size = -600000; BEGIN`);
  const insert = database.prepare(insertSql(userTable));
  const rowsHash = new StateHash(0, 0);
  for (const number of shuffled(0, keyCount)) {
    const [key, value] = [keyOf(number), nextValue()];
    const checksum = rowChecksum({ key, value, contentType: null }, 1, 1);
    insert.run(key, value, null, 1, 1, checksum, null, null);
    rowsHash.add(checksum, 1, 1);
  }
  saveMeta(prepareSaveMeta(database), { ...meta, rowsHash });
  database.exec("COMMIT");
  database.close();
}

/** The full database takes over the position, the members and the owner of the empty one. */
function replaceDatabase(emptyPath: string, fullPath: string): void {
  const [empty, full] = [driver.open(emptyPath), driver.open(fullPath)];
  const meta = openSchema(empty);
  if (meta.format !== currentFormat)
    throw new Error("this build is too old for the image; use 1.0.0 or later");
  saveMeta(prepareSaveMeta(full), { ...meta, rowsHash: openSchema(full).rowsHash });
  saveOwner(full, ownerIn(empty));
  empty.close();
  full.close();
  renameSync(fullPath, emptyPath);
}

async function writeEmptyBackup(executable: string, path: string): Promise<void> {
  const cluster = await BenchCluster.start(1, [], executable);
  const { httpPort } = await cluster.leader();
  execFileSync(executable, ["backup", path, "--endpoints", `127.0.0.1:${httpPort}`], {
    stdio: "pipe",
  });
  cluster.end();
}

function nodesOf(cluster: BenchCluster): Nodes {
  return {
    processIds: cluster.nodes.map(({ process: { pid = 0 } }) => pid),
    ports: cluster.nodes.map(({ httpPort }) => httpPort),
    leaderPort: async () => (await cluster.leader()).httpPort,
    term: async () => {
      const all = await cluster.until(
        () => Promise.all(cluster.nodes.map((node) => cluster.status(node))),
        15_000,
      );
      return Math.max(...all.map(({ term }) => term));
    },
    connect: openCaller,
    fill: async (end, valueBytes) =>
      bulkFill(await cluster.leader(), { first: 0, end, valueBytes }),
    end: () => cluster.end(),
  };
}

export function kvContender(
  name: string,
  executable: string,
  keyCount: number,
  nextValue = (): Uint8Array => plainValue,
): Contender {
  const backup = join(scratchDirectory(), "empty.sqlite");
  return {
    name,
    kind: "kv",
    seed: async (directory) => writeDatabase(join(directory, databaseName), keyCount, nextValue),
    async start(disks) {
      if (disks.length === 0) return nodesOf(await BenchCluster.start(3, [], executable));
      if (!existsSync(backup)) await writeEmptyBackup(executable, backup);
      const cluster = await BenchCluster.start(3, [], executable, (restored, spec) => {
        execFileSync(executable, ["restore", backup, "--data-dir", restored, "--cluster", spec], {
          stdio: "pipe",
        });
        return disks.map(({ directory }, at) => {
          const node = `node-${at + 1}`;
          cpSync(join(restored, node), join(directory, node), { recursive: true });
          replaceDatabase(
            join(directory, node, "group-0", databaseName),
            join(directory, databaseName),
          );
          return directory;
        });
      });
      return nodesOf(cluster);
    },
  };
}
