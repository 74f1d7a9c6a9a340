/** Prints which signals end the process. On Deno, SIGHUP has a handler before, as it soon has there anyway. */

import { shutdownSignals } from "../../../cmd/process/signals.ts";

if (process.versions["deno"] !== undefined) process.on("SIGHUP", () => {});
console.log(shutdownSignals().join());
process.exit(0);
