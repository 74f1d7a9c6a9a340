/** Syncs in every way, as if on the platform of its first argument. Prints the system calls and the result of each way. */

import { openSync, readFileSync, writeFileSync } from "node:fs";

Object.defineProperty(process, "platform", { value: process.argv[2] });
const background = await import("../../storage/disk/background-sync.ts");
const { syncDirectory } = await import("../../storage/disk/directory-sync.ts");
const { completeSync, driveFlushWarning, syncFile } =
  await import("../../storage/disk/file-sync.ts");

const file = openSync("file", "w");

async function observe(sync: () => unknown): Promise<string> {
  writeFileSync("calls", "");
  let result = "ok";
  try {
    await sync();
  } catch (error) {
    result = String((error as NodeJS.ErrnoException).code);
  }
  return readFileSync("calls", "utf8") + result;
}

/** Syncs run on the main thread until another thread has started. */
async function observeThread(sync: typeof background.syncUrgently): Promise<string> {
  for (;;) {
    const seen = await observe(
      () =>
        new Promise((resolve, reject) =>
          sync(file, (error) => (error ? reject(error) : resolve(null))),
        ),
    );
    if (!seen.includes("main:")) return seen;
  }
}

background.syncLogsInPool();
const ways = {
  file: await observe(() => syncFile(file)),
  directory: await observe(() => syncDirectory(".")),
  completion: await observe(() => completeSync("file")),
  log: await observeThread(background.syncUrgently),
  checkpoint: await observeThread(background.syncInBackground),
};
console.log(JSON.stringify({ ways, warning: driveFlushWarning() }));
