/** Three nodes of Restate for benchmarks, with its default syncs. Two of them store each record. */

import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { enterOwnNetwork } from "../arrivals/peer-delay.ts";
import { freePort } from "../cluster.ts";
import { originAt } from "../deployed/access.ts";
import { versionOf } from "../peers.ts";
import { untilReady, type Peer } from "./processes.ts";

interface Ports {
  readonly fabric: number;
  readonly ingress: number;
  readonly admin: number;
}

function configurationOf(nodes: readonly Ports[], at: number): string {
  const { fabric, ingress, admin } = nodes[at] as Ports;
  return `
node-name = "node-${at + 1}"
force-node-id = ${at + 1}
auto-provision = ${at === 0}
default-replication = 2
default-num-partitions = 3
disable-telemetry = true
log-filter = "error,octocrab=off"
listen-mode = "tcp"
bind-address = "127.0.0.1:${fabric}"
advertised-address = "${originAt(fabric)}"
advertised-host = "127.0.0.1"
metadata-client.addresses = ${JSON.stringify(nodes.map((node) => originAt(node.fabric)))}
ingress.bind-address = "127.0.0.1:${ingress}"
admin.bind-address = "127.0.0.1:${admin}"
`;
}

/** Even without telemetry, Restate looks for a new release at its start. So it runs only in a network namespace without a route. */
export async function startRestate(packages: string, directory: string): Promise<Peer> {
  enterOwnNetwork();
  const executable = createRequire(join(packages, "package.json")).resolve(
    `@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`,
  );
  const nodes: Ports[] = [];
  while (nodes.length < 3)
    nodes.push({ fabric: await freePort(), ingress: await freePort(), admin: await freePort() });
  const servers = nodes.map((_, at) => {
    writeFileSync(join(directory, `${at}.toml`), configurationOf(nodes, at));
    const words = ["--no-logo", "--config-file", `${at}.toml`];
    return spawn(executable, words, { cwd: directory, stdio: ["ignore", "ignore", "inherit"] });
  });
  const end = (): void => servers.forEach((server) => server.kill("SIGKILL"));
  process.prependListener("exit", end);
  const isUp = async (url: string): Promise<boolean> => (await fetch(url)).ok;
  for (const { ingress, admin } of nodes) {
    await untilReady("Restate", () => isUp(`${originAt(admin)}/health`));
    await untilReady("Restate", () => isUp(`${originAt(ingress)}/restate/health`));
  }
  const { ingress, admin } = nodes[0] as Ports;
  const processIds = servers.map(({ pid = 0 }) => pid);
  const version = versionOf(executable) ?? "";
  return { ports: [ingress, admin], processIds, access: undefined, version, end };
}
