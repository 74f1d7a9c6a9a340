/** A namespace of Kubernetes with its kubelet, a shell for the commands of the manual, and a writer that remembers what was acknowledged. */

import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { version } from "../../../node/process/version.ts";
import { must } from "../../../server/base/assert.ts";
import { executable, root } from "../executable.ts";
import { stepsWith } from "../manual-steps.ts";
import type { Scope } from "../scope.ts";
import { pauseFor, until, untilMoreWrites } from "../wait.ts";
import { startControlPlane, type ControlPlane } from "./control-plane.ts";
import { addImage, startEngine } from "./engine.ts";
import { Kubelet } from "./kubelet.ts";
import { Network } from "./network.ts";
import { Shell } from "../bash.ts";

export const repository = "registry.example.org/kv";
export const stepMs = 120_000;

/** The kubelet has no streams, so `kubectl exec` goes to podman. An audit log would record the arguments. */
const kubectl = (real: string): string => `#!/bin/sh
case "$*" in *"\${KV_TOKEN:-no token}"*) echo "the token is in the arguments of kubectl" >&2; exit 1 ;; esac
case " $* " in *" exec "*" -- "*) ;; *) exec ${real} "$@" ;; esac
while [ "$1" != exec ]; do shift; done
if [ "$2" = -i ]; then input=-i; shift; fi
pod=$2
while [ "$1" != -- ]; do shift; done
shift
exec podman exec $input "$pod" "$@"`;

export const kubernetesSteps = (text: string): string =>
  stepsWith(text, "docs/operate/kubernetes.md");

const [inPod = ""] = /^in_pod\(\).*/m.exec(kubernetesSteps("in_pod()")) ?? [];

/** The image has the tag of this version, and the tag `next`. */
export async function startKubernetes(scope: Scope): Promise<ControlPlane> {
  const [plane] = await Promise.all([startControlPlane(scope), startEngine(scope)]);
  for (const tag of [version, "next"]) addImage(`${repository}:${tag}`, executable);
  return plane;
}

interface SiteOptions {
  readonly plane: ControlPlane;
  readonly namespace: string;
  /** Pods have addresses of only this family. */
  readonly family: 4 | 6;
}

export class Site {
  readonly shell: Shell;
  readonly kubelet: Kubelet;
  readonly network: Network;
  readonly acknowledged: string[] = [];
  #writer: Promise<void> | null = null;
  #isWriting = false;
  #sent = 0;

  private constructor(shell: Shell, kubelet: Kubelet, network: Network) {
    this.shell = shell;
    this.kubelet = kubelet;
    this.network = network;
  }

  /** The directory of the shell has `deploy` and `secret`. Its PATH has `kv`. */
  static async use(
    scope: Scope,
    options: SiteOptions,
    story: (site: Site) => Promise<void>,
  ): Promise<void> {
    const { plane, namespace, family } = options;
    const directory = scope.temporaryDirectory();
    const bin = join(directory, "bin");
    mkdirSync(bin);
    symlinkSync(join(root, "deploy"), join(directory, "deploy"));
    symlinkSync(executable, join(bin, "kv"));
    writeFileSync(join(bin, "kubectl"), kubectl(await new Shell().run("command -v kubectl")), {
      mode: 0o755,
    });
    const variables = {
      HOME: directory,
      KUBECONFIG: join(directory, "kubeconfig"),
      PATH: `${bin}:${process.env["PATH"]}`,
    };
    const shell = new Shell(variables, directory);
    await shell.run(`
      cp ${plane.configuration} kubeconfig
      kv secret --out secret
      kubectl create namespace ${namespace}
      kubectl config set-context --current --namespace ${namespace}`);
    const network = await Network.create(scope, family);
    const site = new Site(shell, new Kubelet(scope, { plane, namespace, network }), network);
    const running = site.kubelet.run();
    try {
      await Promise.race([story(site), running]);
    } finally {
      await site.stopWrites();
      site.kubelet.stop();
      await running;
    }
  }

  /** Runs the block of the manual that has `text`. The secret of the nodes is in the directory of the shell. */
  follow(text: string): Promise<string> {
    return this.shell.run(
      `export WAIT_SECONDS=120\n${inPod}\n${kubernetesSteps(text).replace("/etc/kv-secret", "secret")}`,
    );
  }

  /** Pod Security then rejects pods that lack a field of `restricted`. */
  async restrict(): Promise<void> {
    await this.shell.run(`
      namespace=$(kubectl config view --minify --output 'jsonpath={..namespace}')
      kubectl label namespace $namespace pod-security.kubernetes.io/enforce=restricted`);
  }

  /** Makes the first token as the manual says, and gives it to later commands. */
  async makeToken(): Promise<void> {
    const output = await this.shell.run(
      `${kubernetesSteps("kv token create ops")}echo "$KV_TOKEN"`,
    );
    this.shell.variables["KV_TOKEN"] = must(output.split("\n").at(-1), "a token");
  }

  kv(words: string, pod = "kv-1"): Promise<string> {
    return this.shell.run(`${inPod.replace("kv-0", pod)}; in_pod ${words}`);
  }

  /** A field of each node's pod, in the order of their names. */
  async ofPods(path: string): Promise<string[]> {
    const fields = await this.shell.run(
      `kubectl get pods --selector app=kv --output 'jsonpath={.items[*]${path}}'`,
    );
    return fields.split(" ");
  }

  ids(): Promise<string[]> {
    return this.ofPods(".metadata.uid");
  }

  /** Whether each running node serves HTTPS. */
  get areHttps(): boolean[] {
    return this.kubelet.nodes.map(({ isHttps }) => isHttps);
  }

  async tags(): Promise<string> {
    return (await this.ofPods(".spec.containers[0].image"))
      .map((image) => image.split(":")[1])
      .join(" ");
  }

  async replacePods(): Promise<string[]> {
    const output = await this.shell.run("WAIT_SECONDS=120 sh deploy/chart/replace-pods.sh");
    return output.match(/(?<=^replacing )kv-\d/gm) ?? [];
  }

  /** Runs the script until it gives up for that reason. On a slow machine, it may first give up for another one. */
  async replacementStops(reason: RegExp): Promise<void> {
    await until(`the script stops with ${reason}`, stepMs, async () => {
      await this.shell.fails("WAIT_SECONDS=3 sh deploy/chart/replace-pods.sh", reason);
      return true;
    });
  }

  startWrites(): void {
    this.#isWriting = true;
    this.#writer = (async () => {
      while (this.#isWriting) {
        const key = `load/${this.#sent++}`;
        if (await this.#put(key)) this.acknowledged.push(key);
        await pauseFor(20);
      }
    })();
  }

  async stopWrites(): Promise<void> {
    this.#isWriting = false;
    await this.#writer;
  }

  /** The cluster accepts writes, has every acknowledged one, and no deletion has left less than a majority. */
  async assertSound(majority = 2): Promise<void> {
    await untilMoreWrites(10, stepMs, () => this.acknowledged.length);
    const expected = [...this.acknowledged];
    const exported = await this.kv("export load/");
    const stored = new Set(exported.match(/load\/\d+/g));
    assert.equal(
      expected.filter((key) => !stored.has(key)),
      [],
    );
    assert.equal(
      this.kubelet.runningAfterStops.splice(0).filter((count) => count < majority),
      [],
    );
  }

  #put(key: string): Promise<boolean> {
    const { nodes } = this.kubelet;
    const node = nodes[this.#sent % nodes.length];
    if (node === undefined) return Promise.resolve(false);
    const caFile = join(this.shell.directory, "kv-ca/ca.pem");
    const options = {
      ...{ method: "PUT", host: node.address, port: 8001, path: `/v1/kv/${key}` },
      headers: {
        host: `${node.name}.kv:8001`,
        authorization: `Bearer ${this.shell.variables["KV_TOKEN"]}`,
      },
      ...(existsSync(caFile) ? { ca: readFileSync(caFile) } : {}),
      signal: AbortSignal.timeout(3_000),
    };
    return new Promise((resolve) => {
      (node.isHttps ? https : http)
        .request(options, (response) => resolve((response.resume().statusCode ?? 500) < 300))
        .on("error", () => resolve(false))
        .end("x");
    });
  }
}
