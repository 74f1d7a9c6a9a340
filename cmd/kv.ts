/**
 * The entry of the program. It is small, because a node may replace its process, and would load everything twice.
 * `program.ts` does the rest.
 */

import { mayStartNode, useSmallHeap } from "./serve/heap.ts";
import { ignoreEnvFiles } from "../node/process/env-files.ts";

/** Bun compiles a function after this multiple of the usual use. Bun 1.4.0 lacks the setting. */
function scaleCompilerThresholds(factor: number): void {
  if ("Bun" in globalThis && "setJITPolicy" in Bun.unsafe) Bun.unsafe.setJITPolicy(factor);
}

ignoreEnvFiles();
if (mayStartNode(process.argv.slice(2))) useSmallHeap();
// The declarations of the commands run once, so compiling them only costs time.
else scaleCompilerThresholds(100);
const { startProgram } = await import("./program.ts");
await startProgram(process.argv.slice(2));
scaleCompilerThresholds(1);
