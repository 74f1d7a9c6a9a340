/** A mounted disk with the latency of a cloud volume, for any program. `slow-disk.c` says how it works and what it needs. */

import { execFileSync, spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { diskBytes } from "../cluster.ts";

export interface Speed {
  readonly readUs: number;
  /** A sync costs one write. */
  readonly writeUs: number;
  /** 0: no limit. */
  readonly mbPerSecond: number;
  /** Reads and writes share the bandwidth, and no request overtakes another. */
  readonly hasOneQueue?: boolean;
}

export const cloudSpeed: Speed = { readUs: 1_000, writeUs: 2_000, mbPerSecond: 250 };
export const fullSpeed: Speed = { readUs: 0, writeUs: 0, mbPerSecond: 0 };

const freeGib = 8;
const mounted = new Set<string>();
const home = mkdtempSync(join(tmpdir(), "kv-disks-"));
process.once("exit", () => {
  for (const directory of mounted) spawnSync("umount", ["--lazy", directory]);
  rmSync(home, { recursive: true, force: true });
});

function compiled(name: "slow-disk" | "page-out"): string {
  const path = join(home, name);
  if (!existsSync(path))
    execFileSync("cc", ["-O1", "-o", path, join(import.meta.dirname, `${name}.c`)]);
  return path;
}

/** Writes a sparse image with the files of `directory`. Hard links share their blocks. */
export function makeImage(directory: string, image: string): void {
  const gib = Math.ceil(diskBytes(directory) / 2 ** 30) + freeGib;
  const partial = `${image}.${process.pid}`;
  const layout = [
    "-m",
    "0",
    "-b",
    "4096",
    "-N",
    "20000",
    "-E",
    "lazy_itable_init=1,lazy_journal_init=1",
  ];
  execFileSync("mkfs.ext4", ["-q", ...layout, "-d", directory, partial, `${gib}G`]);
  renameSync(partial, image);
}

export class SlowDisk {
  readonly directory: string;
  readonly #process: ChildProcess;
  readonly #device: string;

  private constructor(directory: string, child: ChildProcess) {
    this.directory = directory;
    this.#process = child;
    this.#device = execFileSync("mountpoint", ["-d", directory], { encoding: "utf8" }).trim();
    mounted.add(directory);
  }

  /** The disk begins at full speed. `content` is the GiB of an empty disk, or the absolute path of an image. It ends with this process. */
  static async mount(content: number | string = freeGib): Promise<SlowDisk> {
    const directory = mkdtempSync(join(home, "disk-"));
    const child = spawn(compiled("slow-disk"), [directory, String(content)], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
    if (child.exitCode !== null)
      throw new Error("a slow disk needs root, /dev/fuse and loop devices");
    return new SlowDisk(directory, child);
  }

  async setSpeed({ readUs, writeUs, mbPerSecond, hasOneQueue = false }: Speed): Promise<void> {
    writeFileSync(
      `${this.directory}.speed`,
      `${readUs} ${writeUs} ${mbPerSecond} ${Number(hasOneQueue)}\n`,
    );
    await pause(60);
  }

  /** From now on, deleted files return their memory to the machine. This needs a disk without an image. */
  discardFreedBlocks(): void {
    execFileSync("mount", ["-o", "remount,discard", this.directory]);
  }

  /** The reads that have reached the disk so far. */
  reads(): { readonly count: number; readonly bytes: number } {
    const fields = readFileSync(`/sys/dev/block/${this.#device}/stat`, "utf8").trim().split(/\s+/);
    return { count: Number(fields[0]), bytes: 512 * Number(fields[2]) };
  }

  /** Drops all files from the page cache, including the pages that this process has mapped. */
  cool(processId?: number): void {
    execFileSync("sync", ["-f", this.directory]);
    if (processId !== undefined)
      execFileSync(compiled("page-out"), [String(processId), this.directory]);
    this.#forEachFile(["dd", "if={}", "iflag=nocache", "count=0"]);
  }

  /** Reads all files into the page cache. */
  warm(): void {
    this.#forEachFile(["cat", "{}"]);
  }

  /** End the programs that use the disk first. */
  async unmount(): Promise<void> {
    await this.setSpeed(fullSpeed);
    this.#process.kill();
    await once(this.#process, "exit");
    mounted.delete(this.directory);
  }

  /** Errors are ignored, because a running program may delete a file. */
  #forEachFile(command: readonly string[]): void {
    spawnSync("find", [this.directory, "-type", "f", "-size", "+8", "-exec", ...command, ";"], {
      stdio: "ignore",
    });
  }
}
