/** When a node uses new files of its certificate, and what it says of those that it cannot use. */

import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { CertificateFiles } from "../../../node/access/certificate-files.ts";
import { plainOptions } from "../../../node/http/plain-port.ts";
import { isReadOnly } from "../../../node/process/private-file.ts";
import { systemRandom } from "../../../node/process/system.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import type { ListenOptions } from "../../../server/api/http/server.ts";
import type { Clock } from "../../../server/ports.ts";
import type { KeyPair } from "../../../server/socket/socket.ts";

const dayMs = 86_400_000;
const lookMs = 10_000;

/** Time passes only when the test says so. */
class ManualClock implements Clock {
  nowMs = Date.UTC(2030, 0, 1);
  readonly #timers: { readonly everyMs: number; readonly run: () => void }[] = [];

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return this.nowMs;
  }

  after(): { cancel(): void } {
    return { cancel() {} };
  }

  every(everyMs: number, run: () => void): { cancel(): void } {
    this.#timers.push({ everyMs, run });
    return { cancel() {} };
  }

  soon(run: () => void): void {
    run();
  }

  pass(ms: number): void {
    this.nowMs += ms;
    for (const { everyMs, run } of this.#timers) if (everyMs === ms) run();
  }
}

const directory = mkdtempSync(join(tmpdir(), "kv-certificate-"));
const files = { certificate: join(directory, "cert"), key: join(directory, "key"), clientCa: null };

test.after(() => rmSync(directory, { recursive: true, force: true }));

const pairUntil = (untilMs: number): KeyPair =>
  createCertificate({ name: "x", hosts: [], fromMs: 0, untilMs, serial: systemRandom.bytes(16) });

function store({ certificate, key }: KeyPair): void {
  writeFileSync(files.certificate, certificate);
  writeFileSync(files.key, key, { mode: 0o600 });
}

function opened(days: number): { clock: ManualClock; lines: string[]; served: CertificateFiles } {
  const clock = new ManualClock();
  const lines: string[] = [];
  store(pairUntil(clock.nowMs + days * dayMs));
  const write = (text: string): void => void lines.push(text);
  const log = { info: write, warn: write, error: write };
  return { clock, lines, served: new CertificateFiles({ files, clock, log }) };
}

test("a new pair is used at the next look, and the log says until when", () => {
  const { clock, lines, served } = opened(300);
  const next = pairUntil(clock.nowMs + 400 * dayMs);
  store(next);
  clock.pass(lookMs);
  assert.equal(served.current, next);
  assert.is(Math.round(served.remainingMs / dayMs), 400);
  assert.equal(lines, ["new TLS certificate, valid until 2031-02-05T00:00:00Z"]);
});

test("a look between the changes of the two files is no failure, and two such looks are", () => {
  const { clock, lines, served } = opened(300);
  const before = served.current;
  const next = pairUntil(clock.nowMs + 400 * dayMs);
  writeFileSync(files.certificate, next.certificate);
  clock.pass(lookMs);
  assert.equal([served.current, lines, served.hasFailed], [before, [], false]);
  for (let look = 0; look < 3; look++) clock.pass(lookMs);
  assert.equal([served.current, served.hasFailed, lines.length], [before, true, 1]);
  assert.match(lines[0] ?? "", /--tls-key does not belong.*the old one stays in use/);
  writeFileSync(files.key, next.key);
  clock.pass(lookMs);
  assert.equal([served.current, served.hasFailed], [next, false]);
});

test("a pair that has expired is refused, and so are files that others can read", () => {
  const { clock, lines, served } = opened(300);
  store(pairUntil(clock.nowMs - dayMs));
  served.reload();
  assert.match(lines.at(-1) ?? "", /has expired/);
  store(pairUntil(clock.nowMs + 400 * dayMs));
  chmodSync(files.key, 0o644);
  served.reload();
  assert.match(lines.at(-1) ?? "", /other users can read .*chmod 600/);
  assert.ok(served.hasFailed);
  chmodSync(files.key, 0o600);
  served.reload();
  assert.not(served.hasFailed);
});

test("from 21 days before its end, a certificate causes a warning once a day", () => {
  const { clock, lines } = opened(22.5);
  clock.pass(dayMs);
  assert.equal(lines, []);
  clock.pass(dayMs);
  assert.match(lines[0] ?? "", /expires at 2030-01-23/);
  for (let day = 0; day < 21; day++) clock.pass(dayMs);
  assert.match(lines.at(-1) ?? "", /has expired/);
  assert.is(lines.length, 22);
});

test("a file is on the mount that is nearest above it", () => {
  const table = [
    "overlay / overlay rw,relatime 0 0",
    "tmpfs /etc/kv tmpfs rw 0 0",
    "tmpfs /etc/kv tmpfs ro,relatime 0 0",
    "tmpfs /etc/kv/own tmpfs rw 0 0",
    "",
  ].join("\n");
  const readOnly = ["/etc/kv/secret", "/etc/kv/own/key", "/etc/kvkey", "/key"].map((path) =>
    isReadOnly(path, table),
  );
  assert.equal(readOnly, [true, false, false, false]);
  assert.not(isReadOnly("/key", ""));
  assert.ok(isReadOnly("/key", `${table}/dev/sda1 /key ext4 ro 0 0\n`));
});

test("the plain port serves everything on loopback, and health checks elsewhere", () => {
  const answer = { status: 200, headers: {}, body: null };
  const secure = { direct: () => answer, tls: () => pairUntil(0) } as unknown as ListenOptions;
  const statusAt = (host: string, target: string): number => {
    const options = plainOptions(secure, { host, port: 1 });
    assert.is(options.tls, undefined);
    const head = { method: "GET", target } as Parameters<ListenOptions["direct"]>[0];
    const given = options.direct(head, new Uint8Array(0), {} as never);
    return (given as typeof answer).status;
  };
  assert.is(statusAt("127.0.0.1", "/v1/kv/a"), 200);
  for (const target of ["/livez", "/readyz", "/memberz", "/safez", "/safez/host/db1"])
    assert.is(statusAt("0.0.0.0", target), 200);
  for (const target of ["/", "/v1/kv/a", "/metrics", "/livez/../v1/kv/a"])
    assert.is(statusAt("0.0.0.0", target), 403);
});

test("a chain that is half written is not used", () => {
  const { clock, served } = opened(100);
  const { current } = served;
  const { certificate, key } = pairUntil(clock.nowMs + 200 * dayMs);
  for (const length of [3, 20, 100]) {
    store({ certificate: certificate + certificate.slice(0, length), key });
    served.reload();
    assert.is(served.current, current);
  }
});

test.run();
