/**
 * Three machines with three nodes each, set up by the section "Large machines" of the manual and by `deploy/kv@.service`.
 * A machine is a directory and a loopback address. The test reads the unit in place of systemd.
 */

import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { formationMs } from "./cluster.ts";
import { commandLineOf, root } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scopedTest, type Scope } from "./scope.ts";
import { until } from "./wait.ts";

const stepMs = 4 * formationMs;
const ids = [1, 2, 3, 4, 5, 6, 7, 8, 9];
const machineOf = (id: number): number => ((id - 1) % 3) + 1;
const textOf = (path: string): string => readFileSync(join(root, path), "utf8");

function inManual(pattern: RegExp): string {
  const [, section = ""] = textOf("docs/operate/deployment.md").split("## Large machines");
  return must(pattern.exec(section)?.[1], `the manual has ${pattern}`);
}

class Machines {
  readonly #scope: Scope;
  readonly #directory: string;
  readonly #ports: readonly number[];

  constructor(scope: Scope, ports: readonly number[]) {
    this.#scope = scope;
    this.#ports = ports;
    this.#directory = scope.temporaryDirectory();
    writeFileSync(join(this.#directory, "secret"), randomBytes(16).toString("hex"), {
      mode: 0o600,
    });
    // The addresses are on loopback, which needs no certificate.
    const settings = textOf("deploy/kv.env")
      .replaceAll(/^KV_TLS_.*/gm, "")
      .replaceAll(/(\d)=10\.[\d.:/]+/g, (_, id) => this.#member(Number(id)));
    for (const id of [1, 2, 3]) {
      mkdirSync(this.#rooted(id, "/etc/"), { recursive: true });
      writeFileSync(this.#rooted(id, "/etc/kv.env"), settings);
    }
  }

  http(id: number): string {
    return `127.0.0.${machineOf(id)}:${this.#ports[id - 1]}`;
  }

  #member(id: number): string {
    return `${id}=127.0.0.${machineOf(id)}:${this.#ports[ids.length + id - 1]}/${this.http(id)}`;
  }

  /** Moves the paths in the text into the directory of the node's machine. */
  #rooted(id: number, text: string): string {
    return text.replaceAll(/\/(?:etc|var)\//g, `${this.#directory}/${machineOf(id)}$&`);
  }

  start(id: number): KvProcess {
    const unit = this.#rooted(id, textOf("deploy/kv@.service"))
      .replaceAll("%i", `${id}`)
      .replace(/\$\{CREDENTIALS_DIRECTORY\}/, this.#directory);
    const valuesOf = (name: string): string[] =>
      unit.match(new RegExp(`(?<=^${name}=).*`, "gm")) ?? [];
    const files = valuesOf("EnvironmentFile")
      .filter((path) => !path.startsWith("-") || existsSync(path.slice(1)))
      .map((path) => readFileSync(path.replace(/^-/, ""), "utf8"));
    const variables = [...valuesOf("Environment"), ...files].join("\n").matchAll(/^(\w+)=(.*)/gm);
    return new KvProcess(this.#scope, {
      name: `kv@${id}`,
      command: [
        ...commandLineOf("executable"),
        ...valuesOf("ExecStart").join().split(" ").slice(1),
      ],
      environment: Object.fromEntries(
        Array.from(variables, ([, name = "", value = ""]) => [name, value]),
      ),
    });
  }

  /** Runs the script of the manual. The shell prints its calls of `kv` and `systemctl`, which are then made here. */
  async add(id: number): Promise<KvProcess> {
    const script = inManual(/```sh\n([^`]+)/)
      .replaceAll(/(?<=kv[-@])4/g, `${id}`)
      .replace(/4=\S+/, this.#member(id))
      .replaceAll(/^(?:kv|systemctl) /gm, "echo ");
    const calls = execFileSync("sh", ["-ec", this.#rooted(id, script)], { encoding: "utf8" });
    const [addition = "", start] = calls.split("\n");
    await until(addition, stepMs, () => this.kv(addition));
    assert.is(start, `enable --now kv@${id}`);
    return this.start(id);
  }

  /** Resolves to all output of a command at node 2, which must succeed. */
  async kv(line: string): Promise<string> {
    const command = [
      ...commandLineOf("executable"),
      ...line.split(" "),
      "--endpoints",
      this.http(2),
    ];
    const process = new KvProcess(this.#scope, { name: `kv ${line}`, command });
    assert.is((await process.endsWithin(stepMs)).code, 0, process.stderr);
    return process.stdout + process.stderr;
  }

  untilSaid(line: string, pattern: RegExp): Promise<true> {
    return until(`kv ${line} says ${pattern}`, stepMs, async () => {
      const said = await this.kv(line);
      if (!pattern.test(said)) throw new Error(said);
      return true as const;
    });
  }

  async untilReady(some: readonly number[]): Promise<void> {
    for (const id of some) {
      await until(`node ${id} is ready`, stepMs, async () => {
        return (await fetch(`http://${this.http(id)}/readyz`, { method: "HEAD" })).ok;
      });
    }
  }
}

/** Writes to `default` and `shop` until `end`, which compares the stored keys with the acknowledged keys. */
function startLoad(scope: Scope, machines: Machines) {
  const kv = connect(
    ids.map((id) => machines.http(id)),
    { timeout: loadTimeoutMs },
  );
  scope.onEnd(() => kv.close());
  const keyspaces = [kv.keyspace("default"), kv.keyspace("shop")];
  const load = { isOver: false, cycles: 0, keys: [] as string[] };
  const loading = (async () => {
    for (; !load.isOver; load.cycles++) {
      // Every cycle has the same shard keys.
      const keys = Array.from({ length: 64 }, (_, at) => `cart/${at}/${load.cycles}`);
      await Promise.all(keyspaces.flatMap((each) => keys.map((key) => each.put(key, key))));
      load.keys.push(...keys);
    }
  })();
  // `goesOn` and `end` report its failure.
  loading.catch(() => {});
  return {
    async goesOn(): Promise<void> {
      const goal = load.cycles + 3;
      await Promise.race([loading, until("the load goes on", stepMs, () => load.cycles >= goal)]);
    },
    async end(): Promise<void> {
      load.isOver = true;
      await loading;
      for (const keyspace of keyspaces) {
        const values = [];
        for await (const row of keyspace.list()) values.push(row.text());
        assert.equal(values.toSorted(), load.keys.toSorted());
      }
    },
  };
}

scopedTest("a machine with three nodes fails, and another one after a rebalance", async (scope) => {
  const machines = new Machines(scope, await freePorts(2 * ids.length));
  const nodes = [1, 2, 3].map((id) => machines.start(id));
  await machines.untilReady([1, 2, 3]);
  for (const id of ids.slice(3)) nodes.push(await machines.add(id));
  await machines.untilReady(ids);
  await machines.kv(inManual(/`kv (keyspace create .*?)`/));
  const noWarning = /^(?![^]*warning)/;
  await machines.untilSaid("health", noWarning);
  const kill = (machine: number) =>
    Promise.all(nodes.filter((_, at) => machineOf(at + 1) === machine).map((node) => node.kill()));

  await machines.untilSaid("transfer 1", /node 1 leads/);
  const load = startLoad(scope, machines);
  await load.goesOn();
  await machines.untilSaid("keyspace show shop", /(?:^shard .*: [1-9]\S* keys[^]*?){9}/m);
  await kill(1);
  await load.goesOn();

  // Self-repair does not wait for a third machine.
  await machines.kv("repair --after 5s");
  await machines.untilSaid(
    "health",
    /default: host .* majority .* nodes 1, 4, 7, and run kv rebalance --votes/,
  );
  await machines.untilSaid("move list", /no replica is moving/);
  await machines.kv("repair --off");
  for (const id of [1, 4, 7]) machines.start(id);
  await machines.untilReady(ids);
  const move = /^default: from node \d to node [147]$/m;
  await machines.untilSaid("rebalance --votes --dry-run", move);
  assert.not.match(await machines.kv("rebalance --dry-run"), move);
  const [, heir] = /^member +([4-9]), voter/m.exec(await machines.kv("member list")) ?? [];
  // The node that is to lose its vote leads.
  await machines.untilSaid(`transfer ${heir}`, /leads/);
  await machines.untilSaid("rebalance --votes", /^(?![^]*vote)/);
  await machines.untilSaid("health", noWarning);
  assert.match(await machines.kv("member drain 3"), "run kv member promote 6");

  await kill(machineOf(Number(heir)));
  await load.goesOn();
  await load.end();
});

test.run();
