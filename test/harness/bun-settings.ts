/**
 * The settings of Bun's compiler and collector that save processor time in tests. The processes of a test file inherit them.
 * `npm run unit` changes no setting.
 */

import { isEndToEnd, isLong, kindPathOf } from "./file-kinds.ts";

/** These tests run the executable as it ships, so they get no setting. */
const asShipped = [
  // Faults.
  /^test\/faults\//,
  /^test\/e2e\/(?:damage|disk-error|full-disk|job-leader-kills|kill|lost-commit)/,
  // Memory.
  /^test\/e2e\/(?:hostile-peer|watch\.release)/,
  // The README and the manual.
  /^test\/e2e\/(?:cluster-command|first-minute|manual)/,
  // Platforms, and a year of operation.
  /^test\/e2e\/(?:settings|year)\//,
];

/**
 * In a process of a few seconds, the last compiler tier of Bun costs more processor time than it saves: a tenth to a
 * fifth of a unit test. The long tests keep it, except simulations, which save up to a third without it. The other tiers
 * are fast, and cost less in the main thread.
 */
export const withoutLastTier = { BUN_JSC_useFTLJIT: "0", BUN_JSC_useConcurrentJIT: "0" };

/**
 * `cmd/serve/heap.ts` starts the first two tiers early, which takes up to half of the processor time of a node in a test.
 * Here the first begins as by default, and the second after 15 times the default use. Code that stays hot still reaches every tier.
 */
const withLaterTiers = {
  BUN_JSC_thresholdForJITAfterWarmUp: "500",
  BUN_JSC_thresholdForOptimizeAfterWarmUp: "15000",
  BUN_JSC_thresholdForOptimizeAfterLongWarmUp: "15000",
  BUN_JSC_thresholdForOptimizeSoon: "15000",
  // A second thread of the collector does not help while all cores are busy.
  BUN_JSC_numberOfGCMarkers: "1",
};

/** A node that runs for seconds under little load needs a fifth less time without both optimizing tiers. */
const withoutOptimizers = {
  ...withLaterTiers,
  BUN_JSC_useDFGJIT: "0",
  BUN_JSC_useConcurrentJIT: "0",
};

/** Bun collects garbage on a timer and in other threads. A node needs a tenth less time if it only collects when its heap has grown. */
const withFewerCollections = {
  BUN_GC_TIMER_DISABLE: "1",
  BUN_JSC_useConcurrentGC: "0",
  BUN_JSC_useWarmUpMarkedBlocks: "0",
  MIMALLOC_PURGE_DELAY: "10000",
};

export function bunSettingsOf(file: string): Record<string, string> {
  const path = kindPathOf(file);
  if (asShipped.some((pattern) => pattern.test(path))) return {};
  if (isEndToEnd(path)) {
    const hasShortProcesses = !isLong(path) || path.startsWith("test/recorded/");
    return { ...(hasShortProcesses ? withoutOptimizers : withLaterTiers), ...withFewerCollections };
  }
  if (isLong(path) && !/^test\/(?:sim|lab)\//.test(path)) return {};
  // These run real nodes and clients, as end-to-end tests do.
  if (/^test\/(?:client|node)\//.test(path))
    return { ...withoutLastTier, ...withLaterTiers, ...withFewerCollections };
  return withoutLastTier;
}
