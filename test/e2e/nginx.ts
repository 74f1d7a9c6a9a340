/** A real nginx with the example of the manual, in which only the addresses and the paths are replaced. */

import { spawnSync } from "node:child_process";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { codeBlocks } from "../style/manual.ts";
import { formationMs, stopMs } from "./cluster.ts";
import { root } from "./executable.ts";
import { askPort } from "./http.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

export const deploymentPage = readFileSync(join(root, "docs/operate/deployment.md"), "utf8");

/** Returns the nginx command, or null if nginx is not installed. On Debian, only root has /usr/sbin in PATH. */
export const findNginx = (): string | null =>
  ["nginx", "/usr/sbin/nginx"].find((name) => spawnSync(name, ["-v"]).status === 0) ?? null;

export interface NginxOptions {
  readonly program: string;
  /** The directory of `storeCertificate`. */
  readonly tls: string;
  /** The HTTP ports of three nodes. */
  readonly upstream: readonly number[];
}

/** Returns its port. */
export async function startNginx(scope: Scope, options: NginxOptions): Promise<number> {
  const { program, tls, upstream } = options;
  const [port = 0] = await freePorts(1);
  const [example = ""] = codeBlocks(deploymentPage, "nginx");
  const block = example
    .replaceAll(/10\.0\.0\.(\d):8001/g, (_, id: string) => `127.0.0.1:${upstream[Number(id) - 1]}`)
    .replace("listen 443", `listen 127.0.0.1:${port}`)
    .replace("/etc/ssl/kv.pem", join(tls, "cert.pem"))
    .replace("/etc/ssl/kv.key", join(tls, "key.pem"));
  assert.not.match(block, /10\.0\.0\.|listen 443|\/etc\//);
  const directory = scope.temporaryDirectory();
  // If root starts nginx, another user stores large bodies here.
  chmodSync(directory, 0o755);
  const kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const paths = kinds.map((kind) => `${kind}_temp_path ${kind};`).join(" ");
  const main = "daemon off; pid nginx.pid; error_log stderr; events {}";
  writeFileSync(
    join(directory, "nginx.conf"),
    `${main}\nhttp { access_log off; ${paths}\n${block}}`,
  );
  const command = [program, "-p", directory, "-c", "nginx.conf"];
  const child = new KvProcess(scope, { name: "nginx", command });
  scope.onEnd(async () => {
    // SIGKILL would leave its worker behind.
    child.signal("SIGTERM");
    await child.endsWithin(stopMs);
  });
  // The answer to plain HTTP is an error, but it shows that the port is open.
  await until("nginx listens", formationMs, () => askPort(port, "GET", "/"));
  return port;
}
