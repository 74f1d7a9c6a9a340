/** The values of the Helm chart, and its rendered files. No cluster is needed. */

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { chartDirectory, renderedFiles } from "../../../scripts/chart.ts";
import { lacksProgram } from "../../harness/skipped.ts";
import { root } from "../executable.ts";
import { Shell } from "../bash.ts";

const shell = new Shell();
const template = `helm template kv ${chartDirectory} --set tls.secretName=kv-tls`;

function helmTest(name: string, run: () => void | Promise<void>): void {
  test(name, () => (spawnSync("helm", ["version"]).error ? lacksProgram("helm") : run()));
}

helmTest("the rendered files match the chart", () => {
  for (const [name, text] of Object.entries(renderedFiles(join(root, chartDirectory)))) {
    assert.is(readFileSync(join(root, "deploy", name), "utf8"), text, "run npm run chart");
  }
});

helmTest("an unknown or wrong value is rejected with its name", async () => {
  for (const [value, message] of [
    ["replicaCount=5", /replicaCount/],
    ["image.pullPolicy=Always", /pullPolicy/],
    ["resources.limit.memory=2Gi", /limit/],
    ["archiver.enabled=true", /enabled/],
    ["replicas=2", /replicas/],
    ["storage.size=10GB", /storage.size/],
    ["storage.size=500m", /storage.size/],
    ["tls.secretName=", /set tls.secretName for HTTPS.*set tls.disabled to true/],
    ["tls.disabled=true", /are both set/],
    ["resources.limits.memory=1m", /limits.memory/],
    ["archiver.keep=week", /archiver.keep/],
    ["secretName=", /secretName/],
    ["featuresOf=v1.4", /featuresOf/],
    ["featuresOf=1.4.0", /featuresOf/],
    ["image.repository=example.org/kv:1.4.0", /image.repository/],
    ["image.tag=latest", /image.tag must name a version/],
    // A directory would be inside the container, and would end with it.
    ["archiver.location=/archive/prod", /archiver.location/],
  ] as const) {
    await shell.fails(`${template} --set ${value}`, message);
  }
});

helmTest("every value reaches the objects, and the chart makes no secret", async () => {
  const values = {
    "image.repository": "localhost:5000/team/kv",
    "image.tag": `1.4.1@sha256:${"0".repeat(64)}`,
    "image.pullSecrets[0]": "registry-login",
    "storage.size": "50Gi",
    "storage.className": "fast",
    "resources.limits.memory": "4Gi",
    secretName: "own-secret",
    "tls.secretName": "own-tls",
    featuresOf: "2.0.0",
    "archiver.location": "s3://bucket/a: #b",
    "archiver.keep": "30d",
    "archiver.secretName": "own-variables",
    "archiver.keySecretName": "own-key",
    "archiver.storage.size": "20Gi",
    "archiver.storage.className": "slow",
    "archiver.resources.limits.memory": "512Mi",
  };
  const flags = Object.entries(values).map(([name, value]) => `--set=${name}=${value}`);
  const text = await shell.run(`${template} "$@"`, ...flags);
  assert.equal(
    Object.values(values).filter((value) => !text.includes(value)),
    [],
  );
  assert.not.match(text, "kind: Secret");
});

helmTest("a parent chart may set its condition", async () => {
  await shell.run(`${template} --set enabled=true`);
});

helmTest("the archiver gets its key as a flag, and Argo CD keeps its spool", async () => {
  const archiver = `${template} --set archiver.location=s3://bucket/prod`;
  assert.not.match(await shell.run(archiver), "--key-file");
  const text = await shell.run(`${archiver} --set archiver.keySecretName=key`);
  assert.match(text, /args: \[archive, .*, --key-file, \/key\/key\]/);
  assert.match(text, "argocd.argoproj.io/sync-options: Prune=false");
});

test("the script explains wrong arguments before it asks the cluster", async () => {
  const script = `sh ${chartDirectory}/replace-pods.sh`;
  await shell.fails(`${script} shop`, /such as --namespace shop/);
  await shell.fails(`WAIT_SECONDS=10m ${script}`, /must be a whole number/);
  assert.match(await shell.run(`${script} --help`), /safe to interrupt/);
});

test.run();
