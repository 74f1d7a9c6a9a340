/** A cluster, its archive, and the commands of both. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import { readArchiveKey } from "../../../cmd/archive/key/key-flag.ts";
import { Archive } from "../../../cmd/archive/read/archive.ts";
import type { ArchivePoint } from "../../../cmd/archive/read/format.ts";
import { DirectoryStore } from "../../../cmd/archive/store/directory-store.ts";
import { s3SettingsOf } from "../../../cmd/archive/store/s3-settings.ts";
import { S3Store } from "../../../cmd/archive/store/s3-store.ts";
import { loadTimeoutMs } from "../../faults/form.ts";
import { Cluster } from "../cluster.ts";
import { commandLineOf, type ProgramForm } from "../executable.ts";
import { KvProcess, type Input } from "../process.ts";
import type { Scope } from "../scope.ts";
import { until } from "../wait.ts";

export const patienceMs = 40_000;

const addressesOf = ({ nodes }: Cluster): string =>
  nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join();

export function clientOfCluster(scope: Scope, cluster: Cluster, keyspace = "default") {
  const kv = connect(addressesOf(cluster), {
    keyspace,
    timeout: loadTimeoutMs,
    ...(cluster.token !== null && { token: cluster.token }),
  });
  scope.onEnd(() => kv.close());
  return kv;
}

export async function contentOf(
  kv: ReturnType<typeof clientOfCluster>,
): Promise<Record<string, string>> {
  const content: Record<string, string> = {};
  for await (const entry of kv.list({ prefix: "" })) content[entry.key] = entry.text();
  return content;
}

export const says = (child: KvProcess, pattern: RegExp) =>
  until(`${child.name} says ${pattern}`, patienceMs, () => pattern.exec(child.stderr));

export class ArchiveScene {
  readonly location: string;
  archive: Archive;
  readonly environment: Record<string, string>;
  form: ProgramForm = "executable";
  readonly #scope: Scope;

  /** Without the variables of an S3 server, the archive is a directory. */
  constructor(scope: Scope, cluster: Cluster, s3?: Record<string, string>, prefix = "prod") {
    this.#scope = scope;
    this.location = s3 ? `s3://bucket/${prefix}` : join(scope.temporaryDirectory(), "archive");
    this.environment = {
      ...s3,
      KV_ENDPOINTS: addressesOf(cluster),
      TMPDIR: scope.temporaryDirectory(),
      XDG_STATE_HOME: scope.temporaryDirectory(),
    };
    this.archive = new Archive(
      s3 ? new S3Store(s3SettingsOf(this.location, s3)) : new DirectoryStore(this.location),
    );
  }

  /** Gives the key to all later commands. */
  async useKey(path: string): Promise<void> {
    this.environment["KV_KEY_FILE"] = path;
    this.archive = new Archive(this.archive.store, await readArchiveKey(path));
  }

  /** Spaces separate the words of `line`, and `@` is the location. */
  start(line: string, environment: Record<string, string> = {}, input: Input = "none"): KvProcess {
    const words = line.split(" ").map((word) => (word === "@" ? this.location : word));
    const command = [...commandLineOf(this.form), ...words];
    return new KvProcess(this.#scope, {
      name: `kv ${line}`,
      command,
      input,
      environment: { ...this.environment, ...environment },
    });
  }

  /** Resolves to the exit code and the output. */
  async run(line: string, environment: Record<string, string> = {}): Promise<string> {
    const child = this.start(line, environment);
    const { code } = await child.endsWithin(patienceMs);
    return `${code} ${child.stdout}${child.stderr}`;
  }

  /** Waits until the store has a head whose points all pass `test`. */
  head(test: (point: ArchivePoint) => boolean, keyspaces = 1) {
    return until("the archive has the point", patienceMs, async () => {
      const { head } = await this.archive.end(() => {});
      const isReached = head?.keyspaces.every(
        ({ point, hasGap }) => !hasGap && point !== null && test(point),
      );
      return isReached === true && head?.keyspaces.length === keyspaces ? head : null;
    });
  }

  /** Waits until the store has this revision of `default`. Returns the time of a point with it. */
  async reached(revision: number): Promise<number> {
    const head = await this.head(({ shards }) => Number(shards[0]?.revision) >= revision);
    return Number(head.keyspaces[0]?.point?.endMs);
  }

  async stop(archiver: KvProcess): Promise<void> {
    archiver.signal("SIGTERM");
    assert.is((await archiver.endsWithin(patienceMs)).code, 0, archiver.stderr);
  }

  /** Restores the archive into one node, and starts that node. */
  async restored(flags = "", program: readonly string[] | null = null) {
    const cluster = await Cluster.prepare(this.#scope, { size: 1 });
    const said = await this.run(
      `restore @ --data-dir ${cluster.dataDirectory} --cluster ${cluster.spec} ${flags}`.trim(),
    );
    assert.match(said, /^0 keyspace default reached /, said);
    const tokenFile = join(cluster.dataDirectory, "admin.token");
    if (existsSync(tokenFile)) cluster.token = readFileSync(tokenFile, "utf8").trim();
    cluster.node(1).program = program;
    cluster.startAll();
    await cluster.whole();
    return { cluster, said, kv: clientOfCluster(this.#scope, cluster) };
  }

  /** The keys of `default` after a restore. */
  async content(flags = ""): Promise<Record<string, string>> {
    const { cluster, kv } = await this.restored(flags);
    const content = await contentOf(kv);
    await cluster.killAll();
    return content;
  }
}

/** One node whose archiver has stored its first point. */
export async function archivedNode(scope: Scope, flags = "") {
  const cluster = await Cluster.start(scope, { size: 1 });
  const scene = new ArchiveScene(scope, cluster);
  const archiver = scene.start(`archive run @ ${flags}`.trim());
  await scene.reached(0);
  return { cluster, scene, archiver, kv: clientOfCluster(scope, cluster) };
}
