/** The chart and its rendered file take over a cluster of 2.0.0 that has the manifest in the manual of 1.3.0, while one pod is down. An installation from the chart of 2.0.0 is upgraded, and moves to HTTPS only when asked. */

import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { version } from "../../../node/process/version.ts";
import { skipped } from "../../harness/skipped.ts";
import { buildReleased, whyNoHistory } from "../../released/history.ts";
import { lastRelease, releasedExecutable, root } from "../executable.ts";
import { scopedTest } from "../scope.ts";
import { until } from "../wait.ts";
import { kubernetesPrograms } from "./control-plane.ts";
import { addImage, isSkipped } from "./engine.ts";
import { repository, Site, startKubernetes, stepMs, kubernetesSteps } from "./site.ts";

const oldPage = spawnSync("git", ["show", "b7abc4ed:docs/operate/deployment.md"], { cwd: root });
const [, oldManifest = ""] = /```yaml\n([^`]*)/.exec(String(oldPage.stdout)) ?? [];

/** The upgrade to 2.0.0 has needed this setting. */
const withPlainHttp = (manifest: string): string =>
  manifest.replace(/^( *)- name: KV_CLUSTER$/m, '$1- { name: KV_NO_TLS, value: "1" }\n$&');

/** Returns the ids of the pods. */
async function startOld(site: Site): Promise<string[]> {
  writeFileSync(join(site.shell.directory, "kv.yaml"), withPlainHttp(oldManifest));
  await site.shell.run(`
    kubectl create secret generic kv --from-file=secret=secret
    kubectl apply -f kv.yaml
    kubectl wait statefulset/kv --for 'jsonpath={.status.readyReplicas}=3' --timeout 5m`);
  await site.makeToken();
  site.startWrites();
  await site.assertSound();
  await site.kubelet.fail("kv-0", "machine");
  return site.ids();
}

async function finishAdoption(site: Site, before: readonly string[]): Promise<void> {
  await site.restrict();
  await site.replacementStops(/kv-0 has the present template, and does not run/);
  await site.assertSound();
  assert.equal((await site.ids()).slice(1), before.slice(1));
  site.kubelet.failures.clear();
  assert.equal(await site.replacePods(), ["kv-2", "kv-1"]);
  assert.is(await site.tags(), `${version} ${version} ${version}`);
  assert.equal(site.areHttps, [false, false, false]);
  await site.assertSound();
}

async function withHelm(site: Site): Promise<void> {
  const before = await startOld(site);
  await site.shell.fails("sh deploy/chart/replace-pods.sh", /has the strategy RollingUpdate/);
  // A mistake must leave no failed release, whose removal would delete the pods.
  const adopt = "helm install kv deploy/chart --take-ownership --set tls.disabled=true";
  const [patch] = kubernetesSteps("--take-ownership").split("\n");
  await site.shell.fails(adopt, /First run the kubectl patch/);
  await site.shell.fails(`${patch}; ${adopt} --set storage.size=20Gi`, /Set storage.size to 10Gi/);
  assert.is(await site.shell.run("kubectl get secrets --output name"), "secret/kv");
  await site.shell.run(`${adopt} --dry-run=server --set storage.size=10240Mi`);
  await site.shell.run(`
    printf '%s\\n' 'featuresOf: 2.0.0' 'tls: { disabled: true }' > kv-values.yaml
    ${kubernetesSteps("--take-ownership").replace(/^sh .*/m, "")}`);
  await finishAdoption(site, before);
  // The hold has kept the way back.
  await site.shell.run(
    "helm upgrade kv deploy/chart --values kv-values.yaml --set image.tag=2.0.0",
  );
  await site.replacePods();
  assert.match(await site.kv("--version"), "kv/2.0.0");
  await site.assertSound();
}

async function withRenderedFile(site: Site): Promise<void> {
  const before = await startOld(site);
  const [patch] = kubernetesSteps("--take-ownership").split("\n");
  await site.shell.run(`${patch}; kubectl apply --validate=strict -f deploy/kubernetes.yaml`);
  await finishAdoption(site, before);
}

async function withOldChart(site: Site): Promise<void> {
  // Kubernetes stores this size in thousandths of a byte.
  await site.shell.run(`
    git -C ${root} archive --prefix old/ ${lastRelease}:deploy/chart | tar -x
    kubectl create secret generic kv --from-file=secret=secret
    echo 'storage: { size: 1.2Ti }' > kv-values.yaml
    helm install kv old --values kv-values.yaml --set tls.disabled=true`);
  await site.replacePods();
  await site.makeToken();
  site.startWrites();
  await site.assertSound();

  await site.shell.fails(kubernetesSteps("helm upgrade"), /set tls.disabled to true/);
  assert.equal(await site.replacePods(), []);
  await site.shell.run("echo 'tls: { disabled: true }' >> kv-values.yaml");
  await site.follow("helm upgrade");
  assert.is(await site.tags(), `${version} ${version} ${version}`);
  assert.equal(site.areHttps, [false, false, false]);
  await site.assertSound();

  const certificate = kubernetesSteps("helm install").match(/^(?:kv cert|kubectl .* kv-tls) .*/gm);
  await site.shell.run(`
    ${certificate?.join("\n")}
    sed -i 's/disabled: true/secretName: kv-tls/' kv-values.yaml`);
  await site.follow("helm upgrade");
  assert.equal(site.areHttps, [true, true, true]);
  await site.assertSound();
}

/** The control: without it, these tests could pass because the scripted kubelet hides the fault. */
async function withOldManifest(site: Site): Promise<void> {
  await startOld(site);
  await site.shell.run(`kubectl set image statefulset/kv kv=${repository}:next`);
  await until("the rolling update takes the majority", stepMs, () =>
    site.kubelet.runningAfterStops.includes(1),
  );
}

scopedTest(
  "an installation of the last release is upgraded or adopted under writes",
  async (scope) => {
    if (isSkipped(...kubernetesPrograms)) return;
    const lacking = whyNoHistory(lastRelease);
    if (lacking !== null) return skipped(lacking);
    buildReleased(scope, lastRelease);
    const plane = await startKubernetes(scope);
    for (const tag of ["latest", "2.0.0"])
      addImage(`${repository}:${tag}`, releasedExecutable(lastRelease));
    for (const story of [withOldChart, withHelm, withRenderedFile, withOldManifest]) {
      console.log(`story: ${story.name}`);
      await Site.use(scope, { plane, namespace: story.name.toLowerCase(), family: 4 }, story);
    }
  },
);

test.run();
