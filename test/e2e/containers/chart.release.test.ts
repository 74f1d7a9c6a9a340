/** The life of a cluster from the Helm chart, with the commands of the manual, under writes. The pods have only IPv6. */

import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { version } from "../../../node/process/version.ts";
import { startS3 } from "../archive/s3-server.ts";
import { scopedTest, type Scope } from "../scope.ts";
import { until } from "../wait.ts";
import { kubernetesPrograms } from "./control-plane.ts";
import { isSkipped } from "./engine.ts";
import { inUrl } from "./network.ts";
import { Site, startKubernetes, stepMs } from "./site.ts";

const upgrade = "helm upgrade kv deploy/chart --values kv-values.yaml";
const all = (tag: string): string => `${tag} ${tag} ${tag}`;

async function firstStart(site: Site): Promise<void> {
  await site.restrict();
  assert.match(await site.follow("helm install"), "all 3 pods are ready");
  assert.equal(site.areHttps, [true, true, true]);
  await site.shell.fails("kubectl exec kv-0 -- kv put greeting open", /token/);
  await site.makeToken();
  assert.is(await site.kv("get greeting"), "hello");
  assert.is(await site.tags(), all(version));
  assert.is(new Set(await site.ofPods(".spec.nodeName")).size, 3);
  site.startWrites();
}

async function update(site: Site): Promise<void> {
  await site.shell.run(`${upgrade} --set image.tag=next`);
  assert.equal(await site.replacePods(), ["kv-2", "kv-1", "kv-0"]);
  assert.is(await site.tags(), all("next"));
  assert.equal(await site.replacePods(), []);
}

async function brokenImage(site: Site): Promise<void> {
  const before = await site.ids();
  await site.shell.run(`${upgrade} --set image.tag=broken`);
  await site.replacementStops(/kv-2 has the present template, and does not run/);
  await site.assertSound();
  await site.shell.run("helm rollback kv");
  assert.equal(await site.replacePods(), ["kv-2"]);
  assert.is(await site.tags(), all("next"));
  assert.equal((await site.ids()).slice(0, 2), before.slice(0, 2));
}

async function besideDeadPods(site: Site): Promise<void> {
  for (const [failure, change, reason] of [
    ["machine", upgrade, /kv-0 has the present template, and does not run/],
    ["unnoticed", "helm rollback kv", /kv-0 does not end/],
  ] as const) {
    const before = await site.ids();
    await site.kubelet.fail("kv-0", failure);
    await site.shell.run(change);
    await site.replacementStops(reason);
    await site.assertSound();
    assert.equal((await site.ids()).slice(1), before.slice(1), failure);
    site.kubelet.failures.clear();
    assert.equal(await site.replacePods(), ["kv-2", "kv-1"]);
  }
}

/** For three seconds, the other nodes still count a node that hangs. */
async function besideHungPod(site: Site): Promise<void> {
  const before = await site.ids();
  await site.shell.run("kubectl rollout restart statefulset/kv; podman pause kv-0");
  await site.replacementStops(/kv-0 does not end|no outdated pod may stop|kv-0 has the present/);
  assert.equal((await site.ids()).slice(1), before.slice(1));
  await site.shell.attempt("podman unpause kv-0");
  await site.replacePods();
}

async function repairOfTwoPods(site: Site): Promise<void> {
  for (const name of ["kv-0", "kv-1"]) await site.kubelet.fail(name, "pod");
  await site.shell.run(
    `echo 'resources: { limits: { memory: 2Gi } }' >> kv-values.yaml; ${upgrade}`,
  );
  assert.equal(await site.replacePods(), ["kv-0", "kv-1", "kv-2"]);
}

async function replacedVolume(site: Site): Promise<void> {
  const volume = "kubectl get pvc/data-kv-1 --output 'jsonpath={.spec.volumeName}'";
  const before = await site.shell.run(volume);
  await site.kubelet.fail("kv-1", "pod");
  await site.follow("kubectl delete pvc");
  await site.replacePods();
  assert.is.not(await site.shell.run(volume), before);
  assert.is(await site.kv("get greeting --level local"), "hello");
}

/** The S3 server listens on loopback, so a relay offers it to the pods. */
async function archiver(site: Site, scope: Scope): Promise<void> {
  const s3 = await startS3(scope);
  const relay = createServer((socket) => {
    const onward = connect(Number(new URL(s3.AWS_ENDPOINT_URL).port), "127.0.0.1");
    socket.on("error", () => onward.destroy()).pipe(onward);
    onward.on("error", () => socket.destroy()).pipe(socket);
  }).listen(0, site.network.ownAddress);
  scope.onEnd(() => void relay.close());
  await once(relay, "listening");
  const url = `http://${inUrl(site.network.ownAddress)}:${(relay.address() as AddressInfo).port}`;
  Object.assign(site.shell.variables, s3, { AWS_REGION: "us-east-1" });
  // A secret from before the chart has endpoints without HTTPS.
  await site.shell.run(
    `printf '%s\\n' 'AWS_ENDPOINT_URL=${url}' KV_ENDPOINTS=kv-0.kv:8001 > archive.env`,
  );
  await site.follow("--from-env-file");
  const { revision } = JSON.parse(await site.kv("put greeting archived -o json"));
  const members = await site.shell.run("kubectl exec kv-0 -- printenv KV_CLUSTER");
  const command = `rm -rf new; kv restore s3://bucket/prod --key-file archive.key --keep-tokens --data-dir new --cluster ${members}`;
  await until("the archive has the write", stepMs, async () => {
    const output = await site.shell.run(command);
    return Number(/revision (\d+)/.exec(output)?.[1]) >= revision;
  });
}

async function uninstall(site: Site): Promise<void> {
  await site.shell.run(
    `helm uninstall kv; kubectl wait pod --selector app --for delete --timeout 5m`,
  );
  site.kubelet.runningAfterStops.length = 0;
  const left = await site.shell.run("kubectl get secret,pvc,statefulset --output name");
  assert.equal(left.replaceAll("persistentvolumeclaim", "claim").split("\n"), [
    ...["secret/kv", "secret/kv-archive", "secret/kv-archive-key", "secret/kv-tls"],
    ...["claim/data-kv-0", "claim/data-kv-1", "claim/data-kv-2", "claim/kv-archive"],
  ]);
  await site.shell.run("helm install kv deploy/chart --values kv-values.yaml");
  await site.replacePods();
}

async function restore(site: Site): Promise<void> {
  await site.stopWrites();
  await site.kv("put greeting later");
  await site.follow("kubectl run fill");
  await site.replacePods();
  assert.is(await site.kv("get greeting"), "archived");
  await site.shell.run("kubectl exec kv-2 -- sh -c 'ls -d /data/old-*/node-3'");
  site.kubelet.runningAfterStops.length = site.acknowledged.length = 0;
  site.startWrites();
}

async function fiveNodes(site: Site): Promise<void> {
  await site.shell.fails(`${upgrade} --set replicas=5`, /has 3 pods, but replicas is 5/);
  await site.follow("member add");
  assert.is((await site.kv("member list")).match(/voter/g)?.length, 5);
  await site.shell.fails(`${upgrade} --set replicas=3`, /has 5 pods, but replicas is 3/);
}

/** Both pods run, and are not ready. The disruption budget allows no eviction. */
async function repairOfWrongSecret(site: Site): Promise<void> {
  await site.shell.run(`
    kubectl create secret generic wrong --from-literal=secret=$(kv secret)
    ${upgrade} --set secretName=wrong
    kubectl delete pod kv-3 kv-4`);
  await until("both pods run", stepMs, () => site.kubelet.nodes.length === 5);
  await site.shell.run("helm rollback kv");
  assert.equal((await site.replacePods()).sort(), ["kv-3", "kv-4"]);
}

async function tooFewPods(site: Site): Promise<void> {
  await site.shell.run(
    "helm uninstall kv; kubectl wait pod --selector app --for delete --timeout 5m",
  );
  site.kubelet.runningAfterStops.length = 0;
  const install = "helm install kv deploy/chart --values kv-values.yaml";
  await site.shell.fails(
    `${install} --set replicas=3`,
    /data-kv-3 is left from a cluster with more/,
  );
  await site.shell.run(`${install}; kubectl scale statefulset/kv --replicas 3`);
  await site.replacementStops(/kv-3 is a member, but has no pod/);
}

scopedTest("a cluster from the chart keeps its majority and its writes", async (scope) => {
  if (isSkipped(...kubernetesPrograms, "weed")) return;
  const plane = await startKubernetes(scope);
  await Site.use(scope, { plane, namespace: "shop", family: 6 }, async (site) => {
    const steps = [
      ...[
        firstStart,
        update,
        brokenImage,
        besideDeadPods,
        besideHungPod,
        repairOfTwoPods,
        replacedVolume,
      ],
      ...[archiver, uninstall, restore, fiveNodes, repairOfWrongSecret, tooFewPods],
    ];
    for (const step of steps) {
      console.log(`step: ${step.name}`);
      await step(site, scope);
      await site.assertSound();
    }
  });
});

test.run();
