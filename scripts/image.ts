/** Builds the image of `deploy/Dockerfile` around a finished executable, so that a release has the same file in both forms. */

import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export interface ImageOptions {
  readonly executable: string;
  /** More flags of `podman build`, such as the name and the platform of the image. */
  readonly flags: readonly string[];
}

/** A processor type other than the machine's needs QEMU, because the Dockerfile runs `useradd`. */
export function buildImage({ executable, flags }: ImageOptions): void {
  const stage = mkdtempSync(join(tmpdir(), "kv-image-"));
  try {
    const copy = join(stage, "source/kv");
    cpSync(executable, copy);
    chmodSync(copy, 0o755);
    const words = [
      // The OCI format has no health check.
      ...["build", "--quiet", "--format=docker", "--layers=false", "--file=deploy/Dockerfile"],
      // Podman would warn of this argument of the replaced stage.
      "--build-arg=KV_BUILD_COMMIT=",
      ...[`--build-context=build=${stage}`, ...flags, stage],
    ];
    execFileSync("podman", words, { stdio: ["ignore", "ignore", "inherit"] });
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}
