/** HTTPS on every runtime: certificates of `kv cert`, their change under load, and wrong files. */

import { spawnSync } from "node:child_process";
import { chmodSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { useCertificates } from "../../node/outbound/certificates.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { Cluster } from "./cluster.ts";
import { commandLineOf, root } from "./executable.ts";
import { createdCertificates, renewal, runKv, tlsForms } from "./https-scene.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { filesIn, startSecure, storeCertificate } from "./secure-cluster.ts";
import { until } from "./wait.ts";

const commandMs = 20_000;
for (const form of tlsForms) {
  scenario(`createdCertificates of kv cert on ${form} are valid for OpenSSL`, async (scope) => {
    const { ca, tls } = await createdCertificates(scope, { form });
    const verify = ["verify", "-x509_strict", "-purpose", "sslserver", "-verify_ip", "127.0.0.1"];
    const files = ["-CAfile", join(ca, "ca.pem"), join(tls, "cert.pem")];
    const { status, stdout, stderr } = spawnSync("openssl", [...verify, ...files], {
      encoding: "utf8",
    });
    assert.is(status, 0, `${stdout}${stderr}`);
    for (const key of [join(ca, "ca-key.pem"), join(tls, "key.pem")])
      assert.is(statSync(key).mode & 0o777, 0o600);
    const shown = await runKv(scope, ["cert", "show", join(tls, "cert.pem")], { form });
    assert.match(shown, /names +127\.0\.0\.1, localhost, kv-1\.example\.org, /);
    assert.not.match(shown, /problem/);
    assert.match(await runKv(scope, renewal(ca, tls), { form, code: 1 }), /exists; --force/);
  });
}

/** The serial number of the certificate that the port shows to a new connection. */
function serialAt(endpoint: string, ca: string): Promise<string> {
  const { hostname, port } = new URL(endpoint);
  return new Promise((resolve, reject) => {
    const socket = connectTls({ host: hostname, port: Number(port), ca }, () => {
      resolve(socket.getPeerCertificate().serialNumber);
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

/** Calls `call` again and again, two at a time. */
class Load {
  answered = 0;
  readonly failures: string[] = [];
  readonly #end = new AbortController();
  readonly #ended: Promise<unknown>;

  constructor(call: (count: number) => Promise<void>) {
    const run = async (): Promise<void> => {
      while (!this.#end.signal.aborted) {
        try {
          await call(this.answered);
          this.answered++;
        } catch (error) {
          this.failures.push(String(error));
        }
      }
    };
    this.#ended = Promise.all([run(), run()]);
  }

  async progress(): Promise<void> {
    const goal = this.answered + 20;
    await until(
      "the load goes on",
      commandMs,
      () => this.failures.length > 0 || this.answered >= goal,
    );
  }

  async end(): Promise<void> {
    this.#end.abort();
    await this.#ended;
  }
}

/** Writes to one node. Every second request has a new connection. */
function writeTo(endpoint: string): Load {
  const kept = new HttpTransport();
  return new Load(async (count) => {
    const transport = count % 2 === 0 ? kept : new HttpTransport();
    const kv = connect([endpoint], {
      fetch: transport.fetch,
      discover: false,
      eachNodeOnce: true,
      timeout: loadTimeoutMs,
    });
    await kv.put(`load/${endpoint.slice(-5)}`, String(count));
    if (transport !== kept) transport.close();
  });
}

scenario(
  "a certificate is replaced under load on each runtime, and no request fails",
  async (scope) => {
    const { ca, tls } = await createdCertificates(scope);
    const { cluster, endpoints } = await startSecure(scope, tls, tlsForms);
    const caText = readFileSync(join(ca, "ca.pem"), "utf8");
    useCertificates({ ca: caText });
    const before = await Promise.all(endpoints.map((endpoint) => serialAt(endpoint, caText)));
    assert.is(new Set(before).size, 1);
    const loads = endpoints.map(writeTo);
    scope.onEnd(async () => void (await Promise.all(loads.map((load) => load.end()))));
    const progress = (): Promise<unknown> => Promise.all(loads.map((load) => load.progress()));
    for (let cycle = 0; cycle < 2; cycle++) {
      await progress();
      await runKv(scope, [...renewal(ca, tls), "--force"]);
      for (const { process: child } of cluster.nodes) child.signal("SIGHUP");
      await until("all ports show the new certificate", commandMs, async () => {
        const now = await Promise.all(endpoints.map((endpoint) => serialAt(endpoint, caText)));
        return new Set(now).size === 1 && now[0] !== before[0];
      });
      before[0] = await serialAt(endpoints[0] ?? "", caText);
      await progress();
    }
    await Promise.all(loads.map((load) => load.end()));
    assert.equal(
      loads.flatMap(({ failures }) => failures),
      [],
    );
    // Files that do not fit change nothing, and the node says so.
    const key = join(tls, "key.pem");
    writeFileSync(key, readFileSync(join(ca, "ca-key.pem")));
    for (const node of cluster.nodes) {
      node.process.signal("SIGHUP");
      await until("the node refuses the files", commandMs, async () => {
        const { text } = await node.ask("GET", "/metrics");
        return (
          /^kv_tls_reload_failed 1$/m.test(text) &&
          /ERROR.*--tls-key does not belong/.test(node.process.stderr)
        );
      });
      assert.match(
        (await node.ask("GET", "/metrics")).text,
        /^kv_tls_certificate_expires_seconds 3153\d{4}$/m,
      );
    }
    assert.is(await serialAt(endpoints[1] ?? "", caText), before[0]);
  },
);

scenario(
  "a node with an expired certificate serves, and says why clients refuse it",
  async (scope) => {
    const tls = storeCertificate(scope, Date.now() - 1_000);
    const { cluster, endpoints } = await startSecure(scope, tls, ["executable"]);
    assert.match(cluster.node(1).process.stderr, /WARN .*certificate has expired at .*renew it/);
    const words = ["get", "k", "--endpoints", endpoints.join(), "--ca-file", join(tls, "ca.pem")];
    for (const form of tlsForms)
      assert.match(await runKv(scope, words, { form, code: 3 }), /its certificate .*has expired/);
    const shown = await runKv(scope, ["cert", "show", join(tls, "cert.pem")], { code: 1 });
    assert.match(shown, /problem +it has expired/);
  },
);

scenario(
  "with --tls-client-ca, each runtime serves only clients with a certificate",
  async (scope) => {
    const tls = storeCertificate(scope);
    const ca = join(tls, "ca.pem");
    const { endpoints } = await startSecure(scope, tls, tlsForms, ["--tls-client-ca", ca]);
    const shown = ["--cert", join(tls, "cert.pem"), "--cert-key", join(tls, "key.pem")];
    for (const endpoint of endpoints) {
      const words = ["count", "--endpoints", endpoint, "--ca-file", ca];
      assert.is(await runKv(scope, [...words, ...shown]), "0\n");
      const refused = await runKv(scope, words, { code: 3 });
      // A node that resets the connection may do so before the client has read the reason.
      assert.match(refused, /only clients with a certificate; name yours with --cert|ECONNRESET/);
    }
    // After its first requests, a shell changes to the sockets of the library.
    const input = `${"incr n\n".repeat(12)}del n\n`;
    for (const form of tlsForms) {
      const [program, ...words] = commandLineOf(form);
      words.push("shell", "--endpoints", endpoints[0] ?? "", "--ca-file", ca, ...shown);
      const shell = spawnSync(program, words, { input, encoding: "utf8", timeout: commandMs });
      assert.is(shell.status, 0, shell.stderr);
      assert.match(shell.stdout, /^12\b/m);
    }
  },
);

scenario("a cluster changes to HTTPS while a client writes, and no call fails", async (scope) => {
  const { ca, tls } = await createdCertificates(scope);
  const cluster = await Cluster.start(scope);
  useCertificates({ ca: readFileSync(join(ca, "ca.pem"), "utf8") });
  const places = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const both = places.flatMap((place) => [`http://${place}`, `https://${place}`]);
  const { fetch } = new HttpTransport();
  const kv = connect(both, { fetch, timeout: loadTimeoutMs });
  scope.onEnd(() => kv.close());
  const load = new Load(async () => void (await kv.incr("count")));
  scope.onEnd(() => load.end());
  for (const [at, node] of cluster.nodes.entries()) {
    await load.progress();
    await node.stop();
    const files = { KV_TLS_CERT: join(tls, "cert.pem"), KV_TLS_KEY: join(tls, "key.pem") };
    node.environment = files;
    node.start();
    await until(`node ${node.id} is ready over HTTPS`, commandMs, async () => {
      return (await fetch(`https://${places[at]}/readyz`, {})).status === 200;
    });
  }
  await load.progress();
  await load.end();
  assert.equal(load.failures, []);
  assert.is((await kv.get("count"))?.text(), String(load.answered));
});

scenario("programs reach nodes over HTTPS with the fetch of their runtime", async (scope) => {
  const { ca, tls } = await createdCertificates(scope);
  const { endpoints } = await startSecure(scope, tls, ["executable"]);
  const program = join(root, "test/e2e/client-program.ts");
  for (const [name, ...words] of [["bun"], ["deno", "run", "-A"], ["node"]] as const) {
    const runtime = join(root, "node_modules/.bin", name);
    const command = [runtime, ...words, program, endpoints.join(), `${name}/`];
    const environment = { NODE_EXTRA_CA_CERTS: join(ca, "ca.pem") };
    const child = new KvProcess(scope, { name, command, environment });
    assert.is((await child.endsWithin(commandMs)).code, 0, child.stderr);
    assert.match(child.stdout, /done/);
  }
});

scenario("a node refuses files that it cannot use, before it opens a port", async (scope) => {
  const { ca, tls } = await createdCertificates(scope);
  const start = ["--nodeid", "1", "--no-repl", "--data-dir", scope.temporaryDirectory()];
  const foreign = ["--tls-cert", join(tls, "cert.pem"), "--tls-key", join(ca, "ca-key.pem")];
  assert.match(
    await runKv(scope, [...start, ...foreign], { code: 2 }),
    /does not belong to the certificate/,
  );
  assert.match(
    await runKv(scope, [...start, "--tls-cert", "x"], { code: 2 }),
    /--tls-cert needs --tls-key/,
  );
  chmodSync(join(tls, "key.pem"), 0o644);
  assert.match(
    await runKv(scope, [...start, ...filesIn(tls)], { code: 2 }),
    /other users can read.*chmod 600/,
  );
});

test.run();
