/** A bridge with network namespaces for containers, and a file of hosts in place of DNS. */

import { randomInt } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Scope } from "../scope.ts";
import { Shell } from "../bash.ts";

export interface Host {
  readonly address: string;
  /** The flags of `podman run` that put a container there. */
  readonly flags: string[];
}

export const inUrl = (address: string): string =>
  address.includes(":") ? `[${address}]` : address;

export class Network {
  readonly #scope: Scope;
  readonly #shell = new Shell();
  readonly #name = `kv${randomInt(1e7)}`;
  readonly #prefix: string;
  /** The length of the prefix, and the flags of `ip address add`. */
  readonly #suffix: string;
  readonly #hostsFile: string;
  readonly #addresses = new Map([["localhost", "127.0.0.1"]]);
  #last = 1;

  private constructor(scope: Scope, family: 4 | 6) {
    this.#scope = scope;
    // RFC 2544 reserves the first range for tests.
    this.#prefix = family === 4 ? `198.18.${randomInt(256)}.` : `fd6b:76:${randomInt(1, 9999)}::`;
    this.#suffix = family === 4 ? "/24" : "/64 nodad";
    this.#hostsFile = join(scope.temporaryDirectory(), "hosts");
  }

  /** The hosts get addresses of only one family. */
  static async create(scope: Scope, family: 4 | 6): Promise<Network> {
    const network = new Network(scope, family);
    const name = network.#name;
    scope.onEnd(async () => void (await network.#shell.attempt(`ip link delete ${name}`)));
    // Without its own hardware address, a bridge takes that of one of its changing ports.
    await network.#shell.run(`
      ip link add ${name} up address 02:6b:76:00:00:01 type bridge
      ip address add ${network.ownAddress}${network.#suffix} dev ${name}`);
    return network;
  }

  /** The address of the machine that runs the test. */
  get ownAddress(): string {
    return `${this.#prefix}1`;
  }

  /** Each host gets a new address, also if its name had one. */
  async addHost(hostName: string): Promise<Host> {
    const number = ++this.#last;
    const [name, address] = [`${this.#name}-${number}`, `${this.#prefix}${number}`];
    this.#scope.onEnd(async () => void (await this.#shell.attempt(`ip netns delete ${name}`)));
    await this.#shell.run(`
      ip netns add ${name}
      ip link add ${name} up master ${this.#name} type veth peer eth0 netns ${name}
      ip -netns ${name} address add ${address}${this.#suffix} dev eth0
      ip -netns ${name} link set eth0 up
      ip -netns ${name} link set lo up`);
    this.#addresses.set(hostName, address);
    const lines = [...this.#addresses].map(([each, at]) => `${at} ${each}\n`);
    writeFileSync(this.#hostsFile, lines.join(""), { mode: 0o644 });
    const flags = [`--network=ns:/run/netns/${name}`, "--no-hosts", "--dns=none"];
    return { address, flags: [...flags, `--volume=${this.#hostsFile}:/etc/hosts:ro`] };
  }
}
