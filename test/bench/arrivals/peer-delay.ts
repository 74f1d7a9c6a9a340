/**
 * Delays the packets between running nodes, or all packets. Routing rules send them through the device of
 * `peer-delay.c`. Unlike a proxy, this keeps the connections open, and costs nothing while it is off. Not every kernel has netem.
 */

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { networkInterfaces, setPriority } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { directoryOfOthers } from "../program/processes.ts";

const device = "peers";
const table = 100;
const ip = (commands: readonly string[]): void =>
  void execFileSync("ip", ["-batch", "-"], { input: `${commands.join("\n")}\n` });

let isInOwnNetwork = false;

/** Restarts this program in a new network namespace, which has only its own loopback. Call it before servers start. */
export function enterOwnNetwork(): void {
  if (isInOwnNetwork) return;
  if (Object.keys(networkInterfaces()).length > 0) {
    process.execve?.("/usr/bin/env", ["env", "unshare", "--net", ...process.argv], process.env);
    throw new Error("this needs a new network namespace; start it with unshare --net");
  }
  ip(["link set lo up"]);
  isInOwnNetwork = true;
}

export class PeerDelay {
  readonly #program: string;

  /** Calls `enterOwnNetwork`, so no rule can affect another program. */
  constructor() {
    enterOwnNetwork();
    // The rule for local addresses has to follow the rules of the delay.
    ip(["rule add priority 2 table local", "rule delete priority 0"]);
    this.#program = join(directoryOfOthers(), "peer-delay");
    execFileSync("cc", ["-O1", "-o", this.#program, join(import.meta.dirname, "peer-delay.c")]);
  }

  /** While `work` runs, each packet from or to one of `ports` takes `delayMs`. */
  async during(
    delayMs: number,
    ports: readonly number[] | "all",
    work: () => Promise<void>,
  ): Promise<void> {
    const child = spawn(this.#program, [device, String(1_000 * delayMs)], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    const ended = once(child, "exit");
    const failed = ended.then(() => Promise.reject(new Error("peer-delay has ended early")));
    await Promise.race([once(child.stdout, "data"), failed]);
    // A real network does not wait for the cores of the nodes.
    setPriority(child.pid ?? 0, -15);
    const settings = { route_localnet: "1", accept_local: "1", rp_filter: "0" };
    for (const [name, value] of Object.entries(settings))
      for (const scope of ["all", device])
        writeFileSync(`/proc/sys/net/ipv4/conf/${scope}/${name}`, value);
    // `iif lo` matches a packet when it is sent, but not when it returns from the device.
    const selectors =
      ports === "all" ? [""] : ports.flatMap((port) => [`sport ${port}`, `dport ${port}`]);
    const rules = selectors.map((selector) => `priority 1 iif lo ${selector} table ${table}`);
    ip([
      `link set ${device} mtu 65535 up`,
      `route add 127.0.0.1 dev ${device} src 127.0.0.1 table ${table}`,
      ...rules.map((rule) => `rule add ${rule}`),
    ]);
    await Promise.race([work(), failed]);
    ip(rules.map((rule) => `rule delete ${rule}`));
    await pause(2 * delayMs);
    child.stdin.end();
    await ended;
  }
}
