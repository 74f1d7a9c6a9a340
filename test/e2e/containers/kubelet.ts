/**
 * A script in place of the kubelet and of a storage provider, for one namespace. It runs each scheduled pod as a
 * real container with its user, variables and volumes, and reports what its probes say. It applies no limits.
 */

import { randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { join } from "node:path";
import { must } from "../../../server/base/assert.ts";
import { KvProcess } from "../process.ts";
import type { Scope } from "../scope.ts";
import { pauseFor } from "../wait.ts";
import type { ApiValue, ControlPlane } from "./control-plane.ts";
import type { Host, Network } from "./network.ts";
import { Shell } from "../bash.ts";

const lookEveryMs = 200;
const restartAfterMs = 2_000;

interface Sandbox {
  readonly pod: ApiValue;
  readonly host: Host;
  container: KvProcess | null;
  restartAtMs: number;
  reported: string;
}

/**
 * - `pod`: the container of the present pod stays down. A new pod starts.
 * - `machine`: no pod of that name starts.
 * - `unnoticed`: as `machine`, but Kubernetes still takes the pod for ready.
 */
type Failure = "pod" | "machine" | "unnoticed";

function probe(address: string, { httpGet }: ApiValue): Promise<boolean> {
  const { get } = httpGet.scheme === "HTTPS" ? https : http;
  const { port, path } = httpGet;
  const options = { host: address, port, path, rejectUnauthorized: false, agent: false };
  return new Promise((resolve) => {
    get({ ...options, signal: AbortSignal.timeout(10_000) }, (response) => {
      resolve(response.resume().statusCode === 200);
    }).on("error", () => resolve(false));
  });
}

export class Kubelet {
  /** For each deletion that has stopped a node, how many other nodes ran afterwards. */
  readonly runningAfterStops: number[] = [];
  readonly failures = new Map<string, Failure>();
  readonly #scope: Scope;
  readonly #plane: ControlPlane;
  readonly #namespace: string;
  readonly #network: Network;
  readonly #directory: string;
  readonly #shell = new Shell();
  /** By the name of the pod, which is the name of its container too. */
  readonly #sandboxes = new Map<string, Sandbox>();
  #isOver = false;

  constructor(scope: Scope, parts: { plane: ControlPlane; namespace: string; network: Network }) {
    this.#scope = scope;
    this.#plane = parts.plane;
    this.#namespace = parts.namespace;
    this.#network = parts.network;
    this.#directory = scope.temporaryDirectory();
  }

  async run(): Promise<void> {
    while (!this.#isOver) {
      await this.#provide();
      const { items } = await this.#ask("GET", "pods");
      await Promise.all(items.map((pod: ApiValue) => this.#sync(pod)));
      await pauseFor(lookEveryMs);
    }
    await this.#shell.run("podman rm --all --force --time 0");
  }

  stop(): void {
    this.#isOver = true;
  }

  /** The nodes of kv whose container runs. */
  get nodes(): { name: string; address: string; isHttps: boolean }[] {
    return [...this.#sandboxes]
      .filter(([name, { container }]) => /^kv-\d$/.test(name) && container?.isRunning)
      .map(([name, { host, pod }]) => {
        const isHttps = pod.spec.containers[0].readinessProbe.httpGet.scheme === "HTTPS";
        return { name, address: host.address, isHttps };
      });
  }

  async fail(name: string, failure: Failure): Promise<void> {
    this.failures.set(name, failure);
    await this.#shell.run(`podman kill ${name}`);
    await this.#sandboxes.get(name)?.container?.ended;
  }

  logOf(name: string): string {
    return this.#sandboxes.get(name)?.container?.stderr ?? "";
  }

  #ask(method: string, path: string, body?: unknown): Promise<ApiValue> {
    return this.#plane.ask(method, `namespaces/${this.#namespace}/${path}`, body);
  }

  /** Gives each new claim a volume, which is a directory. */
  async #provide(): Promise<void> {
    const { items } = await this.#ask("GET", "persistentvolumeclaims");
    for (const { metadata, spec } of items.filter((claim: ApiValue) => !claim.spec.volumeName)) {
      const { name, namespace, uid } = metadata;
      await this.#plane.ask("POST", "persistentvolumes", {
        metadata: { name: uid },
        spec: {
          accessModes: spec.accessModes,
          capacity: spec.resources.requests,
          claimRef: { name, namespace, uid },
          hostPath: { path: join(this.#directory, uid) },
        },
      });
    }
  }

  async #sync(pod: ApiValue): Promise<void> {
    const { name, uid, deletionTimestamp } = pod.metadata;
    if (!pod.spec.nodeName || this.failures.get(name) === "unnoticed") return;
    if (deletionTimestamp) return this.#end(pod);
    if (this.#sandboxes.get(name)?.pod.metadata.uid !== uid) {
      const host = await this.#network.addHost(`${name}.${pod.spec.subdomain}`);
      this.#sandboxes.set(name, { pod, host, container: null, restartAtMs: 0, reported: "" });
    }
    const sandbox = must(this.#sandboxes.get(name), "the pod has a sandbox");
    if (sandbox.container?.isRunning) sandbox.restartAtMs = performance.now() + restartAfterMs;
    else if (!this.failures.has(name) && performance.now() > sandbox.restartAtMs)
      await this.#start(sandbox);
    await this.#report(sandbox);
  }

  async #end(pod: ApiValue): Promise<void> {
    const { name, uid, deletionGracePeriodSeconds } = pod.metadata;
    const container = this.#sandboxes.get(name)?.container;
    const others = this.nodes.filter((node) => node.name !== name);
    if (others.length < this.nodes.length) this.runningAfterStops.push(others.length);
    this.#sandboxes.delete(name);
    // A paused container gets no signal.
    await this.#shell.attempt(`podman unpause ${name}`);
    await this.#shell.run(
      `podman rm --force --ignore --time ${deletionGracePeriodSeconds} ${name}`,
    );
    await container?.ended;
    if (this.failures.get(name) === "pod") this.failures.delete(name);
    await this.#ask("DELETE", `pods/${name}`, { gracePeriodSeconds: 0, preconditions: { uid } });
  }

  async #start(sandbox: Sandbox): Promise<void> {
    const { metadata, spec } = sandbox.pod;
    const [container] = spec.containers;
    const { runAsUser, fsGroup } = spec.securityContext;
    sandbox.restartAtMs = performance.now() + restartAfterMs;
    if (!(await this.#shell.attempt(`podman image exists "$1"`, container.image)).isOk) return;
    const flags = [
      ...[`--name=${metadata.name}`, `--hostname=${metadata.name}`, ...sandbox.host.flags],
      ...[`--user=${runAsUser}`, `--group-add=${fsGroup}`, "--no-healthcheck"],
      ...(container.securityContext?.capabilities?.drop ?? []).map(
        (each: string) => `--cap-drop=${each}`,
      ),
      `--entrypoint=${JSON.stringify(container.command)}`,
    ];
    for (const { secretRef } of container.envFrom ?? []) {
      for (const [name, value] of (await this.#secret(secretRef.name)) ?? [])
        flags.push(`--env=${name}=${value}`);
    }
    // No pod has the label of a zone, which is the only field that a variable refers to.
    for (const { name, value = "" } of container.env ?? []) flags.push(`--env=${name}=${value}`);
    for (const { name, mountPath } of container.volumeMounts) {
      const path = await this.#volume(
        spec.volumes.find((each: ApiValue) => each.name === name),
        fsGroup,
      );
      if (path === null) return;
      flags.push(`--volume=${path}:${mountPath}`);
    }
    const command = [
      "podman",
      "run",
      "--replace",
      ...flags,
      container.image,
      ...(container.args ?? []),
    ];
    sandbox.container = new KvProcess(this.#scope, { name: metadata.name, command });
  }

  async #secret(name: string): Promise<[string, string][] | null> {
    const found = await this.#ask("GET", `secrets/${name}`);
    return (
      found && Object.entries<string>(found.data ?? {}).map(([key, value]) => [key, atob(value)])
    );
  }

  /** Returns null if the secret of the volume is missing. */
  async #volume(
    { secret, persistentVolumeClaim }: ApiValue,
    group: number,
  ): Promise<string | null> {
    const claim =
      persistentVolumeClaim &&
      (await this.#ask("GET", `persistentvolumeclaims/${persistentVolumeClaim.claimName}`));
    const path = join(this.#directory, claim?.metadata.uid ?? randomUUID());
    mkdirSync(path, { recursive: true });
    const files = secret ? await this.#secret(secret.secretName) : [];
    if (files === null) return null;
    for (const [key, value] of files) {
      const name = secret.items
        ? secret.items.find((item: ApiValue) => item.key === key)?.path
        : key;
      if (name !== undefined) writeFileSync(join(path, name), value, { mode: secret.defaultMode });
    }
    await this.#shell.run(
      `chgrp -R ${group} ${path}; chmod -R g+${claim ? "rwX" : "rX"} ${path}; chmod g+s ${path}`,
    );
    return path;
  }

  async #report(sandbox: Sandbox): Promise<void> {
    const { pod, host, container } = sandbox;
    const [{ name, image, startupProbe, livenessProbe, readinessProbe }] = pod.spec.containers;
    const isRunning = container?.isRunning ?? false;
    let ready = isRunning && (await this.#isUp(sandbox));
    for (const each of [startupProbe, livenessProbe, readinessProbe].filter(Boolean)) {
      ready &&= await probe(host.address, each);
    }
    const status = {
      phase: container === null ? "Pending" : "Running",
      conditions: [{ type: "Ready", status: ready ? "True" : "False" }],
      containerStatuses: [
        {
          name,
          image,
          imageID: "",
          restartCount: 0,
          ready,
          state: isRunning ? { running: {} } : { waiting: {} },
        },
      ],
    };
    if (this.failures.get(pod.metadata.name) === "unnoticed") return;
    if (JSON.stringify(status) === sandbox.reported) return;
    sandbox.reported = JSON.stringify(status);
    const since = { lastTransitionTime: new Date().toISOString() };
    const conditions = status.conditions.map((each) => ({ ...each, ...since }));
    await this.#ask("PATCH", `pods/${pod.metadata.name}/status`, {
      status: { ...status, conditions },
    });
  }

  /** `podman run` needs a moment until its container accepts `exec`. */
  async #isUp({ pod, reported }: Sandbox): Promise<boolean> {
    if (reported.includes('"True"') || pod.spec.containers[0].readinessProbe) return true;
    return (await this.#shell.attempt(`podman exec ${pod.metadata.name} true`)).isOk;
  }
}
