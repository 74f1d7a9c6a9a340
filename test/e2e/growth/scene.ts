/** A cluster with tokens whose data moves into more shards, by "Split a backup" in `docs/operate/shards.md`. */

import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect, type Client } from "../../../client/client.ts";
import { restoringFrom } from "../../../cmd/directory/backup-parts.ts";
import { inDirectory } from "../../../node/directory/node-directory.ts";
import { loadTimeoutMs } from "../../faults/form.ts";
import { patienceMs } from "../archive/scene.ts";
import type { Cluster } from "../cluster.ts";
import { assertReplicasAgree, kvProcessAt, shardsAt } from "../keyspaces.ts";
import type { Scope } from "../scope.ts";
import { urlOfNode } from "../standby-scene.ts";
import { until } from "../wait.ts";

/** A keyspace, and the names of the queues in it. */
export interface Home {
  readonly keyspace: string;
  readonly shards: number;
  readonly mail: string;
  readonly reports: string;
}

export const homes = [
  { keyspace: "default", shards: 1, mail: "mail", reports: "reports" },
  { keyspace: "three", shards: 3, mail: "{mail}", reports: "{reports}" },
  { keyspace: "six", shards: 6, mail: "{mail}", reports: "{reports}" },
] as const;

/** The access of the programs to a home. */
export interface Tenant extends Home {
  readonly kv: Client;
  readonly token: string;
}

export class GrowthScene {
  readonly cluster: Cluster;
  readonly #scope: Scope;

  private constructor(scope: Scope, cluster: Cluster) {
    this.#scope = scope;
    this.cluster = cluster;
  }

  static async start(scope: Scope, cluster: Cluster): Promise<GrowthScene> {
    const scene = new GrowthScene(scope, cluster);
    cluster.startAll();
    await cluster.whole();
    await until("all nodes have reported", patienceMs, async () => {
      return (await cluster.node(1).status()).features?.length;
    });
    cluster.token = await scene.run("token create ops --admin");
    return scene;
  }

  /** Runs a command of the operator, and resolves to its standard output. */
  async run(line: string): Promise<string> {
    const { token } = this.cluster;
    const environment = token === null ? {} : { KV_TOKEN: token };
    const child = kvProcessAt(this.#scope, this.cluster, line, environment);
    const ending = await child.endsWithin(patienceMs);
    assert.is(ending.code, 0, `kv ${line}: ${child.stdout}${child.stderr}`);
    return child.stdout.trim();
  }

  /** The token has the same name in each home. */
  async enter(home: Home): Promise<Tenant> {
    const { keyspace } = home;
    const token = await this.run(`token create app --keyspace ${keyspace} --write-all`);
    const endpoints = this.cluster.nodes.map(urlOfNode);
    const kv = connect(endpoints, { keyspace, token, timeout: loadTimeoutMs });
    this.#scope.onEnd(() => kv.close());
    return { ...home, kv, token };
  }

  async backup(): Promise<string> {
    const file = join(this.#scope.temporaryDirectory(), "move.tar");
    await this.run(`backup ${file}`);
    return file;
  }

  /** Step 1. */
  async rehearse(from: Home, to: Home): Promise<void> {
    await this.run(`${splitLine(await this.backup(), from, to)} --dry-run`);
  }

  /** Steps 3 and 4. Resolves to the rows of `from` in the backup. */
  async split(from: Home, to: Home): Promise<ReadonlyMap<string, string>> {
    const file = await this.backup();
    const lines = (await this.run(splitLine(file, from, to))).split("\n");
    assert.is(
      lines.at(-1)?.split(";")[0],
      `no key of ${from.keyspace} was written after the backup`,
    );
    assert.is((await shardsAt(this.cluster.node(1), to.keyspace)).length, to.shards);
    return rowsInBackup(file, from.keyspace);
  }

  /** Step 6. */
  async leave({ keyspace, kv }: Tenant): Promise<void> {
    if (keyspace === "default") await kv.deleteRange({ all: true });
    else await this.run(`keyspace delete ${keyspace} --confirm ${keyspace}`);
    kv.close();
  }

  async stopAndCheck(): Promise<void> {
    await assertReplicasAgree(this.cluster);
    await this.cluster.stopAll();
    await this.run(`check --data-dir ${this.cluster.dataDirectory}`);
  }
}

function splitLine(file: string, from: Home, to: Home): string {
  const renames = (["mail", "reports"] as const)
    .filter((queue) => from[queue] !== to[queue])
    .map((queue) => ` --rename-queue ${from[queue]}=${to[queue]}`);
  return `keyspace restore ${to.keyspace} --file ${file} --from-keyspace ${from.keyspace} --shards ${to.shards}${renames.join("")}`;
}

async function rowsInBackup(file: string, keyspace: string): Promise<Map<string, string>> {
  const rows = new Map<string, string>();
  await inDirectory(file, (place) =>
    restoringFrom(place, async (backup) => {
      for (const part of backup.parts.filter((each) => each.keyspace === keyspace)) {
        await backup.read(part, (reader) => {
          for (const row of reader.records())
            if ("value" in row) rows.set(row.key, Buffer.from(row.value).toString());
        });
      }
    }),
  );
  return rows;
}
