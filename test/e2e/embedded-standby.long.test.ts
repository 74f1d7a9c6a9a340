/** How a standby in another program trusts a source that serves HTTPS. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import { systemRandom } from "../../node/process/system.ts";
import { startNode } from "../../node/start-node.ts";
import { createCertificate } from "../../server/socket/certificates/certificate.ts";
import { commandLineOf } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scopedTest, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const subject = (name: string) => ({
  name,
  fromMs: 0,
  untilMs: Date.now() + 86_400_000,
  serial: systemRandom.bytes(16),
});
const ca = createCertificate({ ...subject("source"), hosts: null });
const otherCa = createCertificate({ ...subject("other"), hosts: null });
const pair = createCertificate({ ...subject("node"), ca, hosts: ["127.0.0.1"] });

async function sceneOf(scope: Scope, form: "bun" | "node" | "deno") {
  const directory = scope.temporaryDirectory();
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const ports = await freePorts(4);
  const placeAt = (at: number) => ({
    id: 1,
    cluster: `1=127.0.0.1:${ports[at]}/127.0.0.1:${ports[at + 1]}`,
    dataDir: scope.temporaryDirectory(),
  });
  const source = await startNode({
    ...placeAt(0),
    tlsCert: file("cert", pair.certificate),
    tlsKey: file("key", pair.key),
    log() {},
  });
  scope.onEnd(() => source.stop());
  /** Starts the standby. The result waits for a line of its log. */
  const start = (variables: Record<string, string> = {}) => {
    const command = [
      ...commandLineOf(form).slice(0, -1),
      join(import.meta.dirname, "embedded-standby-program.ts"),
      JSON.stringify({ ...placeAt(2), follow: `https://127.0.0.1:${ports[1]}` }),
    ];
    const environment = { KV_CA_FILE: join(directory, "ca"), ...variables };
    const standby = new KvProcess(scope, { name: "standby", command, input: "none", environment });
    return (line: RegExp) => until(`${line}`, 60_000, () => line.test(standby.stderr));
  };
  return { file, start };
}

const follows = /following https:/;

scopedTest("an embedded standby takes a late and a renewed KV_CA_FILE", async (scope) => {
  const { file, start } = await sceneOf(scope, "bun");
  const logs = start();
  await logs(/KV_CA_FILE: .*ENOENT/);
  file("ca", ca.certificate);
  await logs(follows);

  const second = await sceneOf(scope, "bun");
  second.file("ca", otherCa.certificate);
  const secondLogs = second.start();
  await secondLogs(/unknown CA/);
  second.file("ca", ca.certificate);
  await secondLogs(follows);
});

for (const form of ["bun", "node", "deno"] as const) {
  scopedTest(
    `an embedded standby on ${form} still trusts the CAs of its runtime`,
    async (scope) => {
      const { file, start } = await sceneOf(scope, form);
      file("ca", otherCa.certificate);
      await start({ NODE_EXTRA_CA_CERTS: file("extra", ca.certificate) })(follows);
    },
  );
}

test.run();
