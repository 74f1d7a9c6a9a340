/** The real API server, controllers and scheduler of Kubernetes on loopback, with five machines that exist only as objects. */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { freePorts } from "../ports.ts";
import { KvProcess } from "../process.ts";
import type { Scope } from "../scope.ts";
import { until } from "../wait.ts";
import { Shell } from "../bash.ts";

export const kubernetesPrograms = ["etcd", "kube-apiserver", "kubectl", "helm", "openssl"];

// oxlint-disable-next-line typescript/no-explicit-any -- Kubernetes defines these objects, and validates them.
export type ApiValue = any;

export interface ControlPlane {
  /** The path of a configuration for kubectl. */
  readonly configuration: string;
  /** Returns the response, or null if the object is gone or has changed. A PATCH is a merge patch. */
  readonly ask: (method: string, path: string, body?: unknown) => Promise<ApiValue>;
}

function asking(server: string, token: string, caFile: string): ControlPlane["ask"] {
  return async (method, path, body) => {
    const content = JSON.stringify(body) ?? "";
    const headers = {
      authorization: `Bearer ${token}`,
      "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
      "content-length": Buffer.byteLength(content),
    };
    const sent = request(`${server}/api/v1/${path}`, { method, headers, ca: readFileSync(caFile) });
    const [response] = await once(sent.end(content), "response");
    const [{ statusCode }, answer] = [response, await text(response)];
    if (statusCode === 404 || statusCode === 409) return null;
    if (statusCode >= 300) throw new Error(`${method} ${path}: ${answer}`);
    return JSON.parse(answer);
  };
}

export async function startControlPlane(scope: Scope): Promise<ControlPlane> {
  const directory = scope.temporaryDirectory();
  const [etcdPort, peerPort, port] = await freePorts(3);
  const [etcd, peers] = [etcdPort, peerPort].map((each) => `http://127.0.0.1:${each}`);
  const [server, token] = [`https://127.0.0.1:${port}`, randomBytes(16).toString("hex")];
  const [configuration, ca] = [join(directory, "kubeconfig"), join(directory, "apiserver.crt")];
  const shell = new Shell({ KUBECONFIG: configuration }, directory);
  const start = (name: string, flags: string): void =>
    void new KvProcess(scope, { name, directory, command: [name, ...flags.split(/\s+/)] });

  writeFileSync(join(directory, "tokens"), `${token},admin,admin,system:masters\n`);
  await shell.run("openssl genrsa -out accounts.key 2048");
  start(
    "etcd",
    `--listen-client-urls=${etcd} --advertise-client-urls=${etcd} --listen-peer-urls=${peers}`,
  );
  start(
    "kube-apiserver",
    `--etcd-servers=${etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port=${port}
    --cert-dir=. --token-auth-file=tokens --authorization-mode=RBAC --endpoint-reconciler-type=none
    --service-account-issuer=test --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key
    --service-cluster-ip-range=10.0.0.0/24 --disable-admission-plugins=TaintNodesByCondition,ServiceAccount`,
  );
  const ask = asking(server, token, ca);
  await until("the API server serves", 120_000, () => ask("GET", "namespaces/default"));
  await shell.run(`
    kubectl config set-cluster test --server ${server} --certificate-authority ${ca} --embed-certs
    kubectl config set-credentials admin --token ${token}
    kubectl config set-context test --cluster test --user admin
    kubectl config use-context test`);

  const common = `--kubeconfig=${configuration} --leader-elect=false --secure-port=0`;
  const controllers =
    "statefulset,deployment,replicaset,disruption,garbagecollector,persistentvolume-binder,pvc-protection";
  start(
    "kube-controller-manager",
    `${common} --controllers=${controllers} --pvclaimbinder-sync-period=1s`,
  );
  start("kube-scheduler", common);
  for (const name of ["a", "b", "c", "d", "e"]) {
    await ask("POST", "nodes", {
      metadata: { name, labels: { "kubernetes.io/hostname": name } },
      status: { capacity: { cpu: "8", memory: "32Gi", pods: "100" } },
    });
  }
  return { configuration, ask };
}
