/**
 * Gives each node a fixed share of a core, as if it had a slow machine of its own. A node then cannot use the time that
 * the others leave. It needs root on Linux, with the `cpu` controller of cgroup version 1 or 2.
 */

import { existsSync, mkdtempSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Scope } from "../e2e/scope.ts";

const periodUs = 20_000;

export function limitToCoreShare(scope: Scope, processId: number, share: number): void {
  const isVersion1 = existsSync("/sys/fs/cgroup/cpu/cpu.cfs_quota_us");
  const root = isVersion1 ? "/sys/fs/cgroup/cpu" : "/sys/fs/cgroup";
  const group = mkdtempSync(join(root, "kv-bench-"));
  const quotaUs = Math.round(share * periodUs);
  const settings = isVersion1
    ? { "cpu.cfs_period_us": periodUs, "cpu.cfs_quota_us": quotaUs }
    : { "cpu.max": `${quotaUs} ${periodUs}` };
  for (const [name, value] of Object.entries({ ...settings, "cgroup.procs": processId })) {
    writeFileSync(join(group, name), String(value));
  }
  scope.onEnd(() => {
    if (existsSync(`/proc/${processId}`)) writeFileSync(join(root, "cgroup.procs"), `${processId}`);
    rmdirSync(group);
  });
}
