/** Which CAs and client certificates of a node cause a warning near their end. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  NeededCertificates,
  type LoadedCertificates,
} from "../../../node/access/needed-certificates.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import type { KeyPair } from "../../../server/socket/socket.ts";

const nowMs = Date.UTC(2030, 0);
const life = (days: number) => ({
  fromMs: 0,
  untilMs: nowMs + days * 86_400_000,
  serial: new Uint8Array(16),
});
const caFor = (days: number) => createCertificate({ name: "CA", hosts: null, ...life(days) });
const signedBy = (ca: KeyPair, days = 300) =>
  createCertificate({ name: "node", hosts: ["localhost"], ca, ...life(days) });
const bundle = (...all: KeyPair[]): string => all.map(({ certificate }) => certificate).join("");

const [expired, old, fresh] = [caFor(-1), caFor(5), caFor(900)];
const middle = createCertificate({ name: "middle", hosts: null, ca: old, ...life(900) });
const served = (ca: KeyPair, ...chain: KeyPair[]) => ({
  certificate: bundle(signedBy(ca), ...chain),
  key: "",
});
const trusting = (clientCa: string) => ({ server: { ...served(fresh), clientCa } });
const nothing: LoadedCertificates = { server: undefined, client: {}, followsHttps: false };
const none = /^null$/;

for (const [name, loaded, expected] of [
  [
    "the issuer in the chain",
    { server: served(old, old) },
    /CA in --tls-cert expires at 2030-01-06/,
  ],
  ["another CA in the chain", { server: served(fresh, old, fresh) }, none],
  [
    "the root of the chain, beside its successor",
    { server: served(middle, middle), client: { ca: bundle(old, fresh) } },
    /CA in KV_CA_FILE expires/,
  ],
  ["the only CA for clients", trusting(bundle(expired)), /CA in --tls-client-ca has expired/],
  ["old CAs beside their successor", trusting(bundle(old, fresh, expired)), none],
  [
    "a CA after an invalid block",
    trusting(bundle(fresh).replace("MII", "") + bundle(old)),
    /expires/,
  ],
  ["a CA that a member does not use", { server: served(fresh), client: { ca: bundle(old) } }, none],
  ["the CA of a standby", { followsHttps: true, client: { ca: bundle(old) } }, /CA in KV_CA_FILE/],
  [
    "the certificate of a standby",
    { followsHttps: true, client: { pair: signedBy(fresh, 5) } },
    /certificate in KV_CERT expires/,
  ],
] satisfies [string, Partial<LoadedCertificates>, RegExp][]) {
  test(`${expected === none ? "no" : "a"} warning about ${name}`, () => {
    const clock = { monotonicMs: () => 0, wallMs: () => nowMs };
    const { warning } = new NeededCertificates(clock, () => ({ ...nothing, ...loaded }));
    assert.match(String(warning), expected);
  });
}

test("the warning ends when the file has a new CA", () => {
  let [atMs, clientCa] = [0, bundle(old)];
  const clock = { monotonicMs: () => atMs, wallMs: () => nowMs };
  const needed = new NeededCertificates(clock, () => ({ ...nothing, ...trusting(clientCa) }));
  assert.ok(needed.warning);
  [atMs, clientCa] = [10_000, bundle(old, fresh)];
  assert.is(needed.warning, null);
});

test.run();
