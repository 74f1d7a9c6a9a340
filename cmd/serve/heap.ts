/**
 * Bun collects garbage when its heap has grown by a part of the machine's memory. On a large machine a busy
 * node so holds twice as much memory as it needs. Bun reads this setting only when a process starts, so the
 * node replaces its own process, which keeps its id, terminal and pipes. That takes a few milliseconds.
 *
 * The new process also gets more threads for background syncs. Bun has one for each core, but these threads only wait for
 * the disk, and each replica of a node may need one. They are started when they are needed.
 *
 * Bun closes all descriptors above 2 in this step. So a node that is given one, as in `--secret-file <(command)`, keeps its process.
 */

import type { ResponseBudget } from "../../server/budget/response-budget.ts";
import { readlinkSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { syncLogsInPool } from "../../storage/disk/background-sync.ts";

const variable = "BUN_JSC_forceRAMSize";
/** The memory that the garbage collector shall reckon with. It is no limit: the heap may become larger. */
const reckonedBytes = 400_000_000;

const threads = 16;

/**
 * A function gets the last tier of the compiler after this much use, three times Bun's default. With the default, that tier takes
 * a quarter of the processor time of a node that has just started under load. With much more, puts stay slower for minutes.
 */
const lastTierThreshold = 200_000;
/** The first two tiers begin after a fifth of Bun's default use. So the first 20,000 writes are cheaper, and a start takes longer. */
const firstTierThreshold = 100;
const secondTierThreshold = 200;
/** The heap grows by this factor between two full collections, instead of 2. That saves the memory which the earlier tiers need. */
const heapGrowthFactor = 1.7;
/** The allocator returns free pages to the system at this interval. With Bun's 100 ms, a busy node maps the same pages again and again. */
const purgeIntervalMs = 2_000;

/** Executables are started with their own files under this path. */
const embeddedPath = "/$bunfs/";

/** The descriptors 0 to 2 stay open. */
const descriptorPath = /\/(?:dev|proc\/[\w-]+)\/fd\/(?![0-2]$)\d/;

/** Whether an argument or a variable of kv names an inherited descriptor. */
export function namesDescriptor(words: readonly string[], env: NodeJS.ProcessEnv): boolean {
  const values = Object.keys(env).flatMap((name) =>
    name.startsWith("KV_") ? [env[name] ?? ""] : [],
  );
  return [...words, ...values].some((text) => leadsToDescriptor(text.replace(/^-[\w-]+=/, "")));
}

const linksMax = 8;

/** `realpath` would follow the link of the descriptor too, so this follows one link at a time. */
function leadsToDescriptor(path: string, links = 0): boolean {
  if (descriptorPath.test(path)) return true;
  try {
    return (
      links < linksMax && leadsToDescriptor(resolve(dirname(path), readlinkSync(path)), links + 1)
    );
  } catch {
    // The text is not the path of a symbolic link.
    return false;
  }
}

/** A node is started without a command: `kv --nodeid 1`. Its settings would more than double the time of `kv --help`. */
export function mayStartNode([first = "-"]: readonly string[]): boolean {
  return first.startsWith("-") && !["--help", "-h", "--version", "-v"].includes(first);
}

/** Returns if the setting is there already, or if it is not possible here. */
export function useSmallHeap(): void {
  const { env, execPath, argv } = process;
  if (!("Bun" in globalThis) || !Bun.main.startsWith(embeddedPath)) return;
  if (Number(env["UV_THREADPOOL_SIZE"]) >= threads) syncLogsInPool();
  if (env[variable] !== undefined || process.execve === undefined) return;
  if (namesDescriptor(argv.slice(2), env)) return;
  try {
    process.execve(execPath, [execPath, ...argv.slice(2)], {
      UV_THREADPOOL_SIZE: String(threads),
      BUN_JSC_thresholdForJITAfterWarmUp: String(firstTierThreshold),
      BUN_JSC_thresholdForOptimizeAfterWarmUp: String(secondTierThreshold),
      BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: String(lastTierThreshold),
      BUN_JSC_smallHeapGrowthFactor: String(heapGrowthFactor),
      MIMALLOC_PURGE_HOLES_MIN_INTERVAL: String(purgeIntervalMs),
      ...env,
      [variable]: String(reckonedBytes),
    });
  } catch {
    // The executable may have been replaced or deleted. The node then starts as it is.
  }
}

const lookEveryMs = 10_000;
/** The process is idle if it has used less than this share of a core since the last look. */
const idleShareMax = 0.15;

/**
 * Heartbeats make garbage too slowly for the collector to begin, so the memory of a node with many idle replicas would grow
 * by a third. A collection of an idle node takes some milliseconds. A busy node collects by itself.
 */
export function collectWhileIdle(hasReplicas: () => boolean): void {
  if (!("Bun" in globalThis)) return;
  let before = process.cpuUsage();
  const look = (): void => {
    const { user, system } = process.cpuUsage(before);
    if (hasReplicas() && user + system < idleShareMax * lookEveryMs * 1_000) Bun.gc(true);
    before = process.cpuUsage();
  };
  setInterval(look, lookEveryMs).unref();
}

/** Bytes that responses use between two collections. */
const usedBytesMax = 24 << 20;

/**
 * The data of a response that has waited for its client is freed only by a full collection, which Bun begins late. With many
 * large reads, that garbage would double the memory of the node. So a node that has more than `residentBytesMin` collects earlier.
 */
export function collectAfterLargeReads(responses: ResponseBudget, residentBytesMin: number): void {
  if (!("Bun" in globalThis)) return;
  let bytes = 0;
  responses.afterTurn = (usedBytes) => {
    bytes += usedBytes;
    if (bytes < usedBytesMax) return;
    bytes = 0;
    if (process.memoryUsage.rss() > residentBytesMin) Bun.gc(true);
  };
}
