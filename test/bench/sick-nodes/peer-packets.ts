/**
 * Drops packets between one node and its peers, with nftables. Clients still reach the node. Each node runs in a group of its
 * own, because only that tells which node has dialled a connection.
 */

import { execFileSync } from "node:child_process";
import { networkInterfaces } from "node:os";

const groupOf = (id: number): number => 60_000 + id;
const nft = (input: string): void => void execFileSync("nft", [input]);

export class PeerPackets {
  /** By node id, from 1. */
  #ports: readonly string[] = [];

  /** Brings up the network of this process. Throws unless that network is new, so no rule can affect another program. */
  constructor() {
    if (Object.keys(networkInterfaces()).length > 0)
      throw new Error("packet rules need a new network namespace; start this with unshare --net");
    execFileSync("ip", ["link", "set", "lo", "up"]);
  }

  /** The words before the command of a node. */
  prefixOf(id: number): [string, ...string[]] {
    return ["setpriv", "--keep-groups", `--regid=${groupOf(id)}`];
  }

  /** Call it before the nodes start. `spec` is their `--cluster`. */
  track(spec: string): void {
    this.#ports = spec.match(/\d+(?=\/)/g) ?? [];
    nft("add table ip kv");
    for (const hook of ["input", "output"])
      nft(`add chain ip kv ${hook} { type filter hook ${hook} priority 0; }`);
    const toPeer = `tcp dport { ${this.#ports.join(", ")} }`;
    for (let id = 1; id <= this.#ports.length; id++)
      nft(`add rule ip kv output ${toPeer} meta skgid ${groupOf(id)} ct mark set ${id}`);
  }

  /** Drops this share of the packets of a node, in both directions. */
  lose(id: number, percent: number): void {
    const port = this.#ports[id - 1];
    const packets = [`tcp dport ${port}`, `tcp sport ${port}`, `ct mark ${id}`];
    this.#drop(packets.map((each) => `${each} numgen random mod 100 < ${percent}`));
  }

  /** Drops all packets from the peers to a node. */
  deafen(id: number): void {
    this.#drop([`tcp dport ${this.#ports[id - 1]}`, `ct mark ${id} ct direction reply`]);
  }

  heal(): void {
    nft("flush chain ip kv input");
  }

  #drop(packets: readonly string[]): void {
    nft(packets.map((each) => `add rule ip kv input ${each} drop`).join("; "));
  }
}
