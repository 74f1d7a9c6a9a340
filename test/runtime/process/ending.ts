/** Writes to the database it is given, and ends as a node does that can promise nothing more. */

import { endAtOnce, exitCodes } from "../../../node/process/exit.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";

const [, , path = ""] = process.argv;
const database = (await loadSqlite()).open(path);
database.prepare("PRAGMA journal_mode = WAL").get();
database.exec("CREATE TABLE written (value)");
endAtOnce(exitCodes.damaged);
