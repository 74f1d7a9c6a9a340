/** Compose resolves `deploy/compose.yaml` in the directory of a shell. A script starts its services with Podman, in place of Docker. */

import { must } from "../../../server/base/assert.ts";
import type { Shell } from "../bash.ts";
import { until } from "../wait.ts";
import type { Network } from "./network.ts";
import { stepMs } from "./site.ts";

export const nodeNames = ["kv-1", "kv-2", "kv-3"];
export const resolveFile =
  "docker-compose --file deploy/compose.yaml --profile archive config --format json";

interface Service {
  readonly image: string;
  readonly user?: string;
  readonly entrypoint?: readonly string[] | null;
  readonly command?: readonly string[] | null;
  readonly environment?: Record<string, string | null>;
  readonly depends_on?: Record<string, unknown>;
  readonly volumes: readonly { source: string; target: string; read_only?: boolean }[];
}

export class ComposeProject {
  readonly #shell: Shell;
  readonly #network: Network;
  /** By the name of the service. */
  readonly addresses = new Map<string, string>();

  constructor(shell: Shell, network: Network) {
    this.#shell = shell;
    this.#network = network;
  }

  async service(name: string): Promise<Service> {
    const text = await this.#shell.run(resolveFile);
    const { services } = JSON.parse(text) as { services: Record<string, Service> };
    return must(services[name], `the file has the service ${name}`);
  }

  /** Replaces the container of a service, after its dependencies have run to their end. */
  async up(name: string): Promise<void> {
    const service = await this.service(name);
    for (const other of Object.keys(service.depends_on ?? {})) {
      await this.#run(await this.service(other), ["--rm", "--network=none"]);
    }
    await this.#shell.run(`podman rm --force --ignore --time 120 ${name}`);
    const { address, flags } = await this.#network.addHost(name);
    this.addresses.set(name, address);
    await this.#run(service, ["--detach", `--name=${name}`, ...flags]);
  }

  async untilHealthy(name: string): Promise<void> {
    await until(`${name} is healthy`, stepMs, async () => {
      await this.#shell.run(`podman healthcheck run ${name}`);
      return true;
    });
  }

  async #run(service: Service, flags: readonly string[]): Promise<void> {
    const { image, user, entrypoint, command, environment = {}, volumes } = service;
    await this.#shell.run(
      `podman run "$@"`,
      ...flags,
      ...(user ? [`--user=${user}`] : []),
      ...(entrypoint ? [`--entrypoint=${JSON.stringify(entrypoint)}`] : []),
      ...Object.entries(environment).map(([name, value]) => `--env=${name}=${value ?? ""}`),
      ...volumes.map(
        (each) => `--volume=${each.source}:${each.target}:${each.read_only ? "ro" : "rw"}`,
      ),
      image,
      ...(command ?? []),
    );
  }
}
