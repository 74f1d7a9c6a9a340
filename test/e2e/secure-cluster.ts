/** Clusters that serve HTTPS. */

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createCertificate } from "../../server/socket/certificates/certificate.ts";
import { Cluster } from "./cluster.ts";
import type { ProgramForm } from "./executable.ts";
import { freePorts } from "./ports.ts";
import type { Scope } from "./scope.ts";

/** Stores a CA and a certificate for this machine. Returns their directory. */
export function storeCertificate(scope: Scope, untilMs = Date.UTC(2049, 0)): string {
  const directory = scope.temporaryDirectory();
  const common = { fromMs: 0, serial: randomBytes(16) };
  const ca = createCertificate({ ...common, name: "CA", hosts: null, untilMs: Date.UTC(2049, 0) });
  const pair = createCertificate({ ...common, name: "x", hosts: ["127.0.0.1"], untilMs, ca });
  writeFileSync(join(directory, "ca.pem"), ca.certificate);
  writeFileSync(join(directory, "cert.pem"), pair.certificate);
  writeFileSync(join(directory, "key.pem"), pair.key, { mode: 0o600 });
  return directory;
}

export const filesIn = (tls: string): string[] => [
  ...["--tls-cert", join(tls, "cert.pem"), "--tls-key", join(tls, "key.pem")],
];

/** The plain port is the one that the other functions of `Cluster` ask. */
export async function startSecure(
  scope: Scope,
  tls: string,
  of: readonly ProgramForm[],
  flags: readonly string[] = [],
): Promise<{ cluster: Cluster; endpoints: string[] }> {
  const size = of.length;
  const cluster = await Cluster.prepare(scope, {
    size,
    forms: of,
    flags: [...filesIn(tls), ...flags],
  });
  const ports = await freePorts(size);
  cluster.nodes.forEach((node, at) => {
    const plain = `127.0.0.1:${node.httpPort}`;
    node.environment = { KV_HTTP: `127.0.0.1:${ports[at]}`, KV_PLAIN_HTTP: plain };
  });
  cluster.startAll();
  await cluster.whole();
  return { cluster, endpoints: ports.map((port) => `https://127.0.0.1:${port}`) };
}
