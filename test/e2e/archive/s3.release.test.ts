/** The store on a real S3 server, and the archive on each runtime. */

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { s3SettingsOf } from "../../../cmd/archive/store/s3-settings.ts";
import { S3Store } from "../../../cmd/archive/store/s3-store.ts";
import { createCertificate } from "../../../server/socket/certificates/certificate.ts";
import { assumedRole, emptyListing, signerOf, startMock } from "../../cmd/archive/s3-mock.ts";
import { lacksProgram } from "../../harness/skipped.ts";
import { Cluster } from "../cluster.ts";
import { commandLineOf } from "../executable.ts";
import { KvProcess } from "../process.ts";
import { scenario, shared } from "../scope.ts";
import { hasS3Server, startS3, whyNoS3Server } from "./s3-server.ts";
import { ArchiveScene, clientOfCluster } from "./scene.ts";

const s3 = shared(async (scope): Promise<Record<string, string>> =>
  hasS3Server ? startS3(scope) : {},
);

scenario("listings have pages, large objects have parts, and no object is replaced", async () => {
  if (!hasS3Server) return lacksProgram(whyNoS3Server);
  const store = new S3Store(s3SettingsOf("s3://bucket/a b+c&ü/<d>%41'", s3()));
  const names = Array.from({ length: 1_010 }, (_, at) => `${10_000 + at}`);
  for (let at = 0; at < names.length; at += 10)
    await Promise.all(
      names.slice(at, at + 10).map((name) => store.create(`log/${name}`, Uint8Array.of(1))),
    );
  assert.equal(await store.list("log"), names);
  assert.is(await store.create("log/10000", Uint8Array.of(2)), false);
  assert.equal(await store.read("log/10000"), Uint8Array.of(1));
  await store.remove("log/10000");
  assert.is(await store.read("log/10000"), null);
  const large = Buffer.from(Uint32Array.from({ length: 5e6 }, (_, at) => at).buffer);
  const parts = [large.subarray(0, 5), large.subarray(5, 17e6), large.subarray(17e6)];
  await store.upload("large", { bytes: large.length, parts });
  assert.ok(large.subarray(7).equals((await store.readPart("large", 7, 2e7 - 7)) ?? Buffer.of()));
});

for (const form of ["executable", "node", "deno"] as const) {
  scenario(`an archive in S3 is written and restored: ${form}`, async (scope) => {
    if (!hasS3Server) return lacksProgram(whyNoS3Server);
    const cluster = await Cluster.start(scope, { size: 1 });
    const scene = new ArchiveScene(scope, cluster, s3(), form);
    scene.form = form;
    const archiver = scene.start("archive run @");
    await scene.reached(0);
    await clientOfCluster(scope, cluster).put("a", "1");
    await scene.stop(archiver);
    assert.equal(await scene.content(), { a: "1" });
    assert.is(
      await scene.run("archive run @", { AWS_SECRET_ACCESS_KEY: "wrong" }),
      `1 kv: ${scene.location}: the store responds with 403 SignatureDoesNotMatch; check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY\n`,
    );
    assert.match(
      await scene.run("archive run @", { AWS_ACCESS_KEY_ID: "reader" }),
      /^1 [^]*\nkv: \S+ the store responds with 403 AccessDenied; the credentials need .*\n$/,
    );
  });

  scenario(`a role is assumed, and a private CA is trusted: ${form}`, async (scope) => {
    const directory = scope.temporaryDirectory();
    const valid = { fromMs: Date.now() - 60_000, untilMs: Date.now() + 3_600_000 };
    const ca = createCertificate({ ...valid, name: "ca", hosts: null, serial: randomBytes(16) });
    const host = { name: "s3", hosts: ["127.0.0.1"], serial: randomBytes(16) };
    const { requests, url } = await startMock(
      scope,
      ({ method }) =>
        method === "POST" ? assumedRole("AssumeRoleWithWebIdentity", "role") : emptyListing,
      createCertificate({ ...valid, ...host, ca }),
    );
    const [token, bundle] = [join(directory, "token"), join(directory, "ca.pem")];
    writeFileSync(token, "token");
    writeFileSync(bundle, ca.certificate);
    const list = async (variables: Record<string, string>) => {
      const child = new KvProcess(scope, {
        name: "kv archive list",
        command: [...commandLineOf(form), "archive", "list", "s3://bucket"],
        environment: { AWS_ENDPOINT_URL: url, AWS_MAX_ATTEMPTS: "1", ...variables },
      });
      return `${(await child.endsWithin(30_000)).code} ${child.stderr}`;
    };
    const role = { AWS_WEB_IDENTITY_TOKEN_FILE: token, AWS_ROLE_ARN: "arn:aws:iam::1:role/r" };
    assert.match(
      await list({ ...role, AWS_CA_BUNDLE: bundle }),
      /^1 kv: \S+ has no archive; .*\n$/,
    );
    assert.is(signerOf(requests.at(-1)), "role us-east-1");
    assert.match(
      await list({ AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" }),
      /^3 .* is not trusted .* AWS_CA_BUNDLE\n$/,
    );
    assert.match(await list({}), /^2 kv: S3 needs credentials; /);
  });
}

test.run();
