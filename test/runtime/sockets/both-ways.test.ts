/** Certificates, proxies, aborts and outcomes are equal over the client's sockets and over `fetch`. `both-ways.ts` has the cases. */

import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import { currentRuntime, runtimeCommand, type Runtime } from "../../harness/run-file.ts";

const directory = mkdtempSync(join(tmpdir(), "kv-ways-"));
test.after(() => rmSync(directory, { recursive: true }));

const [caFile, keyFile] = [join(directory, "ca.pem"), join(directory, "ca-key.pem")];
const dates = { fromMs: 0, untilMs: Date.UTC(2049, 0) };
const ca = createCertificate({ name: "CA", hosts: null, serial: new Uint8Array([1]), ...dates });
writeFileSync(caFile, ca.certificate);
writeFileSync(keyFile, ca.key);

async function passes(runtime: Runtime, group: string, variables: object = {}): Promise<void> {
  const [program, ...options] = runtimeCommand(runtime);
  const words = [...options, join(import.meta.dirname, "both-ways.ts"), group, keyFile];
  const others = Object.entries(process.env).filter(([name]) => !/_proxy$/i.test(name));
  const env = { ...Object.fromEntries(others), NODE_EXTRA_CA_CERTS: caFile, ...variables };
  const output = await new Promise<string>((resolve) => {
    execFile(program, words, { env, timeout: 60_000 }, (error, stdout) =>
      resolve(stdout + (error?.message ?? "")),
    );
  });
  assert.ok(output.endsWith("\ndone\n"), output);
}

test("aborts, waits and lost connections", () => passes(currentRuntime(), "calls"));

// Only Node.js uses sockets for HTTPS.
test("certificates", () => passes("node", "certificates"));

test("proxy variables", async () => {
  /** The ports of the servers that were reached through the proxy. */
  const ports = new Set<number>();
  const proxy = createServer((socket) =>
    socket.once("data", (head) => {
      const port = Number(/^CONNECT 127\.0\.0\.1:(\d+) /.exec(String(head))?.[1]);
      ports.add(port);
      const server = connect(port, "127.0.0.1", () => socket.write("HTTP/1.1 200 OK\r\n\r\n"));
      socket.on("error", () => server.destroy()).pipe(server);
      server.on("error", () => socket.destroy()).pipe(socket);
    }),
  );
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const HTTPS_PROXY = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  try {
    for (const [variables, count] of [
      [{ HTTPS_PROXY }, 0],
      [{ HTTPS_PROXY, NODE_USE_ENV_PROXY: "1", NO_PROXY: "127.0.0.1" }, 0],
      [{ HTTPS_PROXY, NODE_USE_ENV_PROXY: "1" }, 2],
    ] as const) {
      await passes("node", "proxies", variables);
      assert.is(ports.size, count, Object.keys(variables).join());
    }
  } finally {
    proxy.close();
  }
});

test.run();
