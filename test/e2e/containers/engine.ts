/** Podman with a storage of its own, and a base image from Debian's packages. It pulls no image. */

import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../scripts/image.ts";
import { lacksProgram, skipped } from "../../harness/skipped.ts";
import type { Scope } from "../scope.ts";
import { until } from "../wait.ts";
import { Shell } from "../bash.ts";

export const baseImage = "localhost/base";

/** Skips the running test if this machine cannot run containers, or lacks one of the programs. */
export function isSkipped(...programs: string[]): boolean {
  const missing = ["podman", "runc", "mmdebstrap", "ip", ...programs].find(
    (program) => spawnSync("sh", ["-c", `command -v ${program}`]).status !== 0,
  );
  const isRoot = process.getuid?.() === 0;
  if (missing !== undefined) lacksProgram(missing);
  else if (!isRoot) skipped("not root: no containers can be started");
  return missing !== undefined || !isRoot;
}

/** Returns the path of the base image's files. The variables of this process then name the storage. */
export async function startEngine(scope: Scope): Promise<string> {
  const directory = scope.temporaryDirectory();
  const settings = {
    CONTAINERS_CONF: `
      [containers]
      # The defaults are above the limits of some machines.
      default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
      [engine]
      runtime = "runc"
      cgroup_manager = "cgroupfs"
      events_logger = "none"
      pull_policy = "never"
      tmp_dir = "${directory}/tmp"
      [network]
      network_config_dir = "${directory}/networks"`,
    CONTAINERS_STORAGE_CONF: `
      [storage]
      graphroot = "${directory}/images"
      runroot = "${directory}/run"
      driver = "${(await isOnOverlay(directory)) ? "vfs" : "overlay"}"
      [storage.options.overlay]
      skip_mount_home = "true"`,
  };
  for (const [name, text] of Object.entries(settings)) {
    process.env[name] = join(directory, name);
    writeFileSync(join(directory, name), text);
  }
  const shell = new Shell({}, directory);
  scope.onEnd(async () => {
    await shell.attempt("podman rm --all --force --time 0");
    // After the end of a container, its monitor still cleans up. The brackets keep pgrep from finding its own shell.
    const isUsed = async () => (await shell.attempt(`pgrep --full '${directory}/[i]mages'`)).isOk;
    await until("no process uses the storage", 120_000, async () => !(await isUsed()));
  });
  await shell.run(`
    mmdebstrap --quiet --variant=essential --include=passwd bookworm base.tar
    podman import --quiet base.tar ${baseImage}`);
  return join(directory, "base.tar");
}

/** A container's own file system cannot hold further layers. */
async function isOnOverlay(directory: string): Promise<boolean> {
  return (await new Shell().run(`stat --file-system --format %T "$1"`, directory)) === "overlayfs";
}

export function addImage(name: string, executable: string): void {
  buildImage({
    executable,
    flags: ["--pull=never", `--build-arg=BASE=${baseImage}`, `--tag=${name}`],
  });
}
