/**
 * The entry of the program. It is small, because a node may replace its process, and would load everything twice.
 * `program.ts` does the rest.
 */

import { useSmallHeap } from "./serve/heap.ts";
import { ignoreEnvFiles } from "../node/process/env-files.ts";

ignoreEnvFiles();
// A node is started without a command: `kv --nodeid 1`.
const [command = "-"] = process.argv.slice(2);
if (command.startsWith("-")) useSmallHeap();
await import("./program.ts");
