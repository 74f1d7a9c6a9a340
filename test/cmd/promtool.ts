/** Prometheus' own tool, which checks and runs the alert rules. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { root } from "../e2e/executable.ts";

export const rulesPath = join(root, "deploy/alerts.yaml");
const promtoolMs = 120_000;
export const hasPromtool =
  spawnSync("promtool", ["--version"], { timeout: promtoolMs }).status === 0;
export const whyNoPromtool = "there is no promtool; Debian's package prometheus has it";

/** Runs promtool on a file with `content`. JSON is YAML too. */
export function runPromtool(command: readonly string[], content: unknown): void {
  const directory = mkdtempSync(join(tmpdir(), "kv-alerts-"));
  try {
    const path = join(directory, "checked.yaml");
    writeFileSync(path, JSON.stringify(content));
    const options = { encoding: "utf8", timeout: promtoolMs } as const;
    const { status, stdout, stderr } = spawnSync("promtool", [...command, path], options);
    assert.is(status, 0, stdout + stderr);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
