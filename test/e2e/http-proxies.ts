/** A real HAProxy or nginx with its file of `deploy`, in which only the addresses and the paths are replaced. */

import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { formationMs, stopMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

export const deploymentPage = readFileSync(join(root, "docs/operate/deployment.md"), "utf8");

export type ProxyName = "haproxy" | "nginx";

/** Returns the command, or null if the proxy is not installed. On Debian, only root has /usr/sbin in PATH. */
export const findProxy = (name: ProxyName): string | null =>
  [name, `/usr/sbin/${name}`].find((path) => spawnSync(path, ["-v"]).status === 0) ?? null;

export interface ProxyOptions {
  readonly name: ProxyName;
  readonly program: string;
  /** The directory of `storeCertificate`. */
  readonly tls: string;
  /** The HTTP ports of three nodes. */
  readonly upstream: readonly number[];
}

/** Each function writes the files of a proxy into the directory, and returns the arguments of its command. */
const configure: Record<ProxyName, (block: string, directory: string, tls: string) => string[]> = {
  haproxy(block, directory, tls) {
    const parts = ["cert.pem", "key.pem"].map((name) => readFileSync(join(tls, name), "utf8"));
    writeFileSync(join(directory, "kv-with-key.pem"), parts.join("\n"));
    writeFileSync(join(directory, "haproxy.cfg"), `${block}\n`);
    // Without -n, HAProxy reserves memory for as many connections as the system allows open files.
    return ["-db", "-n", "200", "-f", join(directory, "haproxy.cfg")];
  },
  nginx(block, directory) {
    // If root starts nginx, another user stores large bodies here.
    chmodSync(directory, 0o755);
    const kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    const paths = kinds.map((kind) => `${kind}_temp_path ${kind};`).join(" ");
    const main = "daemon off; pid nginx.pid; error_log stderr; events {}";
    writeFileSync(
      join(directory, "nginx.conf"),
      `${main}\nhttp { access_log off; ${paths}\n${block}}`,
    );
    return ["-p", directory, "-c", "nginx.conf"];
  },
};

/** Returns its port. */
export async function startProxy(scope: Scope, options: ProxyOptions): Promise<number> {
  const { name, program, tls, upstream } = options;
  const [port = 0] = await freePorts(1);
  const directory = scope.temporaryDirectory();
  const file = { haproxy: "deploy/haproxy.cfg", nginx: "deploy/nginx.conf" }[name];
  const example = readFileSync(join(root, file), "utf8");
  const block = example
    .replaceAll(/10\.0\.0\.(\d):8001/g, (_, id: string) => `127.0.0.1:${upstream[Number(id) - 1]}`)
    .replace(/(listen|bind) :?443/, `$1 127.0.0.1:${port}`)
    .replace("/etc/ssl/kv-with-key.pem", join(directory, "kv-with-key.pem"))
    .replace("/etc/ssl/kv.pem", join(tls, "cert.pem"))
    .replace("/etc/ssl/kv.key", join(tls, "key.pem"));
  assert.not.match(block, /10\.0\.0\.|[ :]443\b|\/etc\//);
  const command = [program, ...configure[name](block, directory, tls)];
  const child = new KvProcess(scope, { name, command });
  scope.onEnd(async () => {
    // SIGKILL would leave the worker of nginx behind.
    child.signal("SIGTERM");
    await child.endsWithin(stopMs);
  });
  await until(`${name} listens`, formationMs, async () => {
    const socket = connect(port, "127.0.0.1");
    return once(socket, "connect").finally(() => socket.destroy());
  });
  return port;
}
