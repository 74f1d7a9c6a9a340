/** Reads the database it is given, as a person with the `sqlite3` program does, and says how that went. */

import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { SqliteError } from "../../../storage/sqlite/port.ts";

const [, , path = ""] = process.argv;
const database = (await loadSqlite()).open(path);
try {
  database.exec("PRAGMA busy_timeout = 0");
  database.prepare("SELECT count(*) FROM sqlite_schema").get();
  process.stdout.write("read");
} catch (error) {
  if (!(error instanceof SqliteError && error.isBusy)) throw error;
  process.stdout.write("busy");
} finally {
  database.close();
}
