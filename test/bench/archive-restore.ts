/** Restores one archive with 2.0.0 and with this build, and compares what the kernel has counted for both. */

import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { lastRelease, releasedExecutable } from "../e2e/executable.ts";
import { diskBytes, kvExecutable, memoryMb } from "./cluster.ts";

export interface RestoreCost {
  readonly seconds: number;
  readonly processorSeconds: number;
  readonly memoryMb: number;
  readonly writtenMb: number;
  /** The size of the directory of one node. */
  readonly nodeMb: number;
}

/** The kernel adds the costs of a child to its parent when the child has ended. */
function costsOfChildren() {
  const stat = readFileSync("/proc/self/stat", "latin1");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return {
    seconds: (Number(fields[13]) + Number(fields[14])) / 100,
    bytes: Number(/wchar: (\d+)/.exec(readFileSync("/proc/self/io", "latin1"))?.[1]),
  };
}

export async function measureRestore(
  executable: string,
  location: string,
  nodes: number,
): Promise<RestoreCost> {
  // The temporary files are on the measured disk too.
  const directory = mkdtempSync(join(process.cwd(), "kv-data-bench-"));
  const members = Array.from(
    { length: nodes },
    (_, at) => `${at + 1}=127.0.0.1:${2 * at + 1}/127.0.0.1:${2 * at + 2}`,
  );
  const words = ["restore", location, "--data-dir", directory, "--cluster", members.join()];
  const [before, startMs] = [costsOfChildren(), performance.now()];
  try {
    const restore = spawn(executable, words, {
      stdio: ["ignore", "ignore", "inherit"],
      env: { ...process.env, TMPDIR: directory, KV_EXECUTABLE: undefined },
    });
    let mebibytes = 0;
    for (; restore.exitCode === null && restore.signalCode === null; await pause(20))
      mebibytes = Math.max(mebibytes, memoryMb(restore.pid ?? 0).most);
    if (restore.exitCode !== 0) throw new Error(`the restore with ${executable} has failed`);
    const after = costsOfChildren();
    return {
      seconds: (performance.now() - startMs) / 1_000,
      processorSeconds: after.seconds - before.seconds,
      memoryMb: (mebibytes * 2 ** 20) / 1e6,
      writtenMb: (after.bytes - before.bytes) / 1e6,
      nodeMb: diskBytes(join(directory, "node-1")) / 1e6,
    };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

export const compareRestores = async (location: string, nodes: number) => ({
  released: await measureRestore(releasedExecutable(lastRelease), location, nodes),
  own: await measureRestore(kvExecutable, location, nodes),
});

export const costText = (cost: RestoreCost): string =>
  `${cost.seconds.toFixed(1)} s (processor ${cost.processorSeconds.toFixed(1)} s), ${cost.memoryMb.toFixed(0)} MB of memory, ` +
  `${cost.writtenMb.toFixed(0)} MB written, ${(cost.writtenMb / cost.nodeMb).toFixed(2)} times the ${cost.nodeMb.toFixed(0)} MB of a node`;
