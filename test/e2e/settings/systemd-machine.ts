/**
 * The installed systemd as process 1 of new namespaces. The root is in memory, and has the host's /usr read-only.
 * The network has only loopback. No unit of the host is loaded, and all mounts end with process 1.
 */

import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { executable, root } from "../executable.ts";
import type { Scope } from "../scope.ts";
import { until } from "../wait.ts";

const stepMs = 10_000;
const scriptMs = 60_000;
const systemd = "/usr/lib/systemd/systemd";
const namespaces = ["--pid", "--mount", "--net", "--cgroup", "--ipc", "--uts"];
const env = { PATH: "/usr/local/bin:/usr/sbin:/usr/bin" };
const execute = promisify(execFile);

const boot = String.raw`
mount -t tmpfs -o mode=755 root "$1"
cd "$1"
mkdir -p usr proc sys dev run tmp root srv host var/tmp var/lib etc/systemd/system/service.d
# On a real machine, systemd-tmpfiles creates this directory.
mkdir -m 700 var/lib/private
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
mount --bind -o ro /usr usr
mount -t tmpfs -o mode=755 bin usr/local/bin
touch usr/local/bin/kv
mount --bind -o ro "$2" usr/local/bin/kv
cp -R "$3" root/deploy
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sys sys
mount -t cgroup2 cgroup sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
cp -a /dev/null /dev/zero /dev/random /dev/urandom dev
touch dev/console
echo root:x:0:0::/root:/bin/sh > etc/passwd
echo root:x:0: > etc/group
systemd-id128 new > etc/machine-id
for name in sysinit basic multi-user; do echo [Unit] > etc/systemd/system/$name.target; done
printf '[Service]\nStandardOutput=append:/log\n' > etc/systemd/system/service.d/log.conf
pivot_root . host
umount --lazy /host
mount --make-rshared /
export container=kv SYSTEMD_UNIT_PATH=/etc/systemd/system
exec setpriv --bounding-set -sys_time,-sys_module ${systemd} --unit multi-user.target --log-target console
`;

const cgroupMount = (): string | undefined =>
  /^\S+ (\S+) cgroup2 rw/m.exec(readFileSync("/proc/self/mounts", "utf8"))?.[1];

export function whyNoSystemd(): string | null {
  if (process.platform !== "linux") return "systemd needs Linux";
  if (process.getuid?.() !== 0) return "only root can start systemd";
  if (!existsSync(systemd)) return "a program is missing: systemd";
  if (!cgroupMount() || spawnSync("unshare", [...namespaces, "--fork", "true"]).status !== 0)
    return "no root with cgroup2 can be mounted for systemd";
  return null;
}

export interface Machine {
  /** Runs a script as root, in a directory with `deploy`. Returns its output, and rejects if a command fails. */
  readonly run: (script: string) => Promise<string>;
  /** Repeats the script until it succeeds. */
  readonly retry: (script: string) => Promise<void>;
}

function temporaryCgroup(scope: Scope): string {
  const [, own = ""] = /^0::(.*)/m.exec(readFileSync("/proc/self/cgroup", "utf8")) ?? [];
  const path = mkdtempSync(join(`${cgroupMount()}${own}`, "kv-"));
  scope.onEnd(async () => {
    await until("the cgroup is empty", stepMs, () =>
      execute("find", [path, "-type", "d", "-delete"]),
    );
  });
  return path;
}

/** `variables` are for the scripts, and do not reach the units. */
export async function bootMachine(
  scope: Scope,
  variables: Record<string, string>,
): Promise<Machine> {
  const enter = ["-ec", 'echo $$ > "$0/cgroup.procs"; exec "$@"', temporaryCgroup(scope)];
  const unshare = ["setpriv", "--pdeathsig", "KILL", "unshare", ...namespaces, "--kill-child"];
  const paths = [scope.temporaryDirectory(), executable, join(root, "deploy")];
  const child = spawn("sh", [...enter, ...unshare, "sh", "-ec", boot, "boot", ...paths], {
    env,
    stdio: ["ignore", "ignore", "inherit"],
  });
  const ended = once(child, "exit");
  scope.onEnd(async () => {
    child.kill("SIGKILL");
    await ended;
  });
  // Before systemd runs, the process may still have the root of the host, which no script must change.
  const pid = await until("systemd runs", stepMs, () => {
    const first = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8").trim();
    return readFileSync(`/proc/${first}/comm`, "utf8") === "systemd\n" && first;
  });
  const logs = ["dev/console", "log"].map((name) => `/proc/${pid}/root/${name}`);
  scope.onFailure(() => spawnSync("tail", ["-n", "15", ...logs], { encoding: "utf8" }).stdout);

  async function run(script: string): Promise<string> {
    const words = ["--target", pid, ...namespaces, "sh", "-ec", `cd /root\n${script}`];
    const options = { env: { ...env, ...variables }, timeout: scriptMs };
    return (await execute("nsenter", words, options)).stdout.trim();
  }
  async function retry(script: string): Promise<void> {
    await until(script, stepMs, () => run(script).then(() => true));
  }
  await retry("systemctl is-active multi-user.target");
  return { run, retry };
}
