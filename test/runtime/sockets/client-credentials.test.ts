/** A process takes a new token, certificate and CA from their files, but no file that is half written. */

import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { agentFor, exchange } from "../../../cmd/archive/store/s3-http.ts";
import { readClientCertificates } from "../../../node/config/client-certificates.ts";
import { reloadedToken } from "../../../node/config/client-token.ts";
import { useCertificates } from "../../../node/outbound/certificates.ts";
import { HttpTransport } from "../../../node/outbound/http-transport.ts";
import { systemRandom } from "../../../node/process/system.ts";
import { startNode } from "../../../node/start-node.ts";
import { masterTokenOf, newTokenText } from "../../../server/api/access/token-text.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import type { KeyPair } from "../../../server/socket/socket.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";

const issue = (name: string, ca?: KeyPair, untilMs = Date.now() + 86_400_000): KeyPair =>
  createCertificate({
    ...{ name, fromMs: 0, untilMs, serial: systemRandom.bytes(16) },
    ...(ca ? { ca, hosts: ["127.0.0.1"] } : { hosts: null }),
  });

const [oldCa, newCa] = [issue("old"), issue("new")];
const [oldPair, newPair] = [issue("first", oldCa), issue("second", newCa)];

function sceneOf(scope: Scope) {
  const directory = scope.temporaryDirectory();
  const lines: string[] = [];
  const warn = (text: string): void => void lines.push(text);
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const certificatesOf = ({ certificate, key }: KeyPair) => {
    const paths = {
      "ca-file": file("ca", oldCa.certificate),
      cert: file("cert", certificate),
      "cert-key": file("key", key),
    };
    return readClientCertificates((name) => paths[name], warn);
  };
  /** Starts a node with a certificate of the new CA. */
  const serve = async (more: { tlsClientCa?: string } = {}): Promise<string> => {
    const [raft, http] = await freePorts(2);
    const node = await startNode({
      ...{ id: 1, cluster: `1=127.0.0.1:${raft}/127.0.0.1:${http}`, log() {}, ...more },
      dataDir: scope.temporaryDirectory(),
      tlsCert: file("node-cert", newPair.certificate),
      tlsKey: file("node-key", newPair.key),
    });
    scope.onEnd(() => node.stop());
    return `https://127.0.0.1:${http}/version`;
  };
  return { certificatesOf, file, lines, serve, warn };
}

scenario("only a whole token replaces the token in use", async (scope) => {
  const { file, lines, warn } = sceneOf(scope);
  let used = newTokenText((count) => new Uint8Array(count));
  const path = file("token", used);
  const token = reloadedToken(path, used, warn);
  const second = newTokenText((count) => new Uint8Array(count).fill(1));
  for (const next of [second, masterTokenOf(Uint8Array.of(1))]) {
    for (let length = 0; length < next.length; length++) {
      file("token", next.slice(0, length));
      assert.is(token(), used);
    }
    file("token", `${next}\n`);
    assert.is(token(), next);
    used = next;
  }
  assert.equal(lines, []);
  rmSync(path);
  assert.equal([token(), token(), token()], [used, used, used]);
  assert.match(lines.join("\n"), /^the token was not replaced: .*ENOENT.*$/);
});

scenario("a truncated bundle, or a certificate without its key, changes nothing", async (scope) => {
  const { certificatesOf, file } = sceneOf(scope);
  const current = certificatesOf(oldPair);
  const ca = newCa.certificate + oldCa.certificate;
  for (let length = 0; length < ca.trimEnd().length; length++) {
    // The first certificate alone is a whole bundle.
    if (ca.slice(0, length).trim() === newCa.certificate.trim()) continue;
    file("ca", ca.slice(0, length));
    assert.is(current().ca, oldCa.certificate, `${length} bytes`);
  }
  file("ca", ca);
  for (const { certificate, key } of [
    ...[oldPair.key, "", newPair.key.slice(0, 80)].map((each) => ({ ...newPair, key: each })),
    { ...newPair, certificate: newPair.certificate + ca.slice(0, 80) },
    issue("expired", newCa, 1_000),
  ]) {
    file("cert", certificate);
    file("key", key);
    assert.equal(current(), { ca, pair: oldPair });
  }
  file("cert", newPair.certificate);
  file("key", newPair.key);
  assert.equal(current(), { ca, pair: newPair });
});

scenario("an expired certificate of the client gets one warning", async (scope) => {
  const { certificatesOf, lines } = sceneOf(scope);
  const current = certificatesOf(issue("expired", oldCa, 1_000));
  assert.equal(current(), current());
  assert.match(lines.join("\n"), /^--cert: the certificate in .* has expired; renew it$/);
});

scenario("the next request uses the new CA and the new certificate", async (scope) => {
  const { certificatesOf, file, serve } = sceneOf(scope);
  const url = await serve({ tlsClientCa: file("clients", newCa.certificate) });
  useCertificates(certificatesOf(oldPair));
  const transport = new HttpTransport();
  scope.onEnd(() => useCertificates({}));
  scope.onEnd(() => transport.close());
  const ask = () =>
    transport.fetch(url, {}).then(
      (response) => response.text().then(() => `${response.status}`),
      ({ code }: { code?: string }) => `${code}`,
    );
  assert.match(await ask(), /unknown CA.*KV_CA_FILE/);
  file("ca", oldCa.certificate + newCa.certificate);
  assert.is.not(await ask(), "200");
  file("cert", newPair.certificate);
  file("key", newPair.key);
  assert.is(await ask(), "200");
});

scenario("the next request to S3 uses the new CA", async (scope) => {
  const { file, serve, warn } = sceneOf(scope);
  const url = await serve();
  const agent = await agentFor(url, file("ca", oldCa.certificate), warn);
  scope.onEnd(() => agent().destroy());
  const request = { url, method: "GET", headers: {}, body: new Uint8Array(), silenceMs: 60_000 };
  const ask = () => exchange({ ...request, agent: agent() }).then(({ status }) => status, String);
  assert.is.not(await ask(), 200);
  for (const text of [newCa.certificate, ""]) {
    file("ca", text);
    assert.is(await ask(), 200);
  }
});

test.run();
