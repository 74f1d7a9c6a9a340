/** With `bun --preload`, kv uses the driver of the macOS executable. */

import * as assert from "uvu/assert";
import { loadSqlite } from "../../../storage/sqlite/open.ts";

globalThis.kvOwnSqlite = `better-sqlite3/${process.platform}-${process.arch}`;
assert.is((await loadSqlite()).name, "better-sqlite3");
