/**
 * Writes millions of puts with idempotency keys into the databases of stopped nodes. Over HTTP that takes over an hour.
 * The state machine executes the puts in this process, in one transaction of SQLite without syncs. It needs about 2 GB of
 * memory for 5 million puts.
 */

import { execFileSync } from "node:child_process";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import "../../server/app/domains.ts";
import { must } from "../../server/base/assert.ts";
import { index } from "../../server/raft/entry.ts";
import type { OnceCommand } from "../../server/state/commands/command.ts";
import { rulesIn } from "../../server/state/rules.ts";
import { execute } from "../../server/state/keys/execute.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import type { SqliteDatabase } from "../../storage/sqlite/port.ts";
import { CurrentState } from "../../storage/state/current-state.ts";
import {
  openSchema,
  ownerIn,
  saveMeta,
  saveOwner,
  type StateMeta,
} from "../../storage/tables/schema.ts";
import { configure, prepareStatements } from "../../storage/tables/statements.ts";

const putsPerFlush = 20_000;
const driver = await loadSqlite();

function withDatabase<T>(path: string, use: (database: SqliteDatabase, meta: StateMeta) => T): T {
  const database = driver.open(path);
  try {
    configure(database);
    return use(database, openSchema(database));
  } finally {
    database.close();
  }
}

type Commands = (at: number) => OnceCommand;

/** Returns the new contents of the table `meta`. */
function executeAll(path: string, count: number, commandAt: Commands): StateMeta {
  return withDatabase(path, (database, meta) => {
    database.prepare("PRAGMA journal_mode = MEMORY").get();
    database.exec("PRAGMA synchronous = OFF; PRAGMA cache_size = -4000000");
    const statements = prepareStatements(database);
    const state = new CurrentState(database, statements, meta);
    // The time of a new log begins with the system clock.
    const entry = { index: index(meta.appliedIndex), timeMs: Date.now() };
    statements.begin.run();
    for (let at = 0; at < count;) {
      for (const end = Math.min(count, at + putsPerFlush); at < end; at++) {
        const command = commandAt(at);
        execute(state.rows, state.requests, {
          entry,
          command,
          rules: rulesIn({ features: ["result-codes", "lasting-requests", "unlimited-expiry"] }),
        });
      }
      saveMeta(statements.saveMeta, state.freeze());
      while (state.writeSome(Infinity, Infinity) === "more");
      state.flushed();
    }
    statements.commit.run();
    database.prepare("PRAGMA journal_mode = WAL").get();
    return state.meta();
  });
}

/** `directories` are those of all nodes of a cluster without keys. Each node keeps its applied index. */
export function prefill(directories: readonly string[], count: number, commandAt: Commands): void {
  const files = directories.map((directory) => {
    const path = join(directory, "group-0", "state.sqlite");
    return withDatabase(path, (database, meta) => ({ path, meta, owner: ownerIn(database) }));
  });
  // The rows get the lowest applied index as their revision, so that no node has rows of its future.
  const [first, ...others] = files.toSorted((a, b) => a.meta.appliedIndex - b.meta.appliedIndex);
  const filled = must(first, "a cluster has nodes").path;
  const { rowsHash, requestsHash } = executeAll(filled, count, commandAt);
  for (const { path, meta, owner } of others) {
    copyFileSync(filled, path);
    withDatabase(path, (database) => {
      saveOwner(database, owner);
      saveMeta(prepareStatements(database).saveMeta, { ...meta, rowsHash, requestsHash });
    });
  }
  // Otherwise the first checkpoint of each node would wait for gigabytes.
  execFileSync(
    "sync",
    files.map(({ path }) => path),
  );
}
