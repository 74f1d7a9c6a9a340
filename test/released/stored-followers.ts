/** Checks what the samples have from `6755b4cf.tgz` on: a standby that its source has suspended, and the spool of an archiver. */

import { createHash } from "node:crypto";
import { renameSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { Archive } from "../../cmd/archive/read/archive.ts";
import { DirectoryStore } from "../../cmd/archive/store/directory-store.ts";
import { patienceMs } from "../e2e/archive/scene.ts";
import type { Cluster, ClusterNode } from "../e2e/cluster.ts";
import { commandLineOf } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import type { Scope } from "../e2e/scope.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import type { KeyspaceSample } from "./stored-keyspaces.ts";

type FollowerSample = Extract<KeyspaceSample, { standby: unknown }>;

interface UnpackedSample {
  readonly sample: FollowerSample;
  readonly directory: string;
}

/** The stored pause must still hold, so the standby lacks the later rows until now. */
export async function resumeStoredStandby(
  standby: ClusterNode,
  source: Cluster,
  sample: FollowerSample,
): Promise<void> {
  await until("the source names the standby as suspended", patienceMs, async () => {
    const lists = await Promise.all(source.nodes.map((node) => node.ask("GET", "/v1/followers")));
    assert.match(lists.map(({ text }) => text).join(), '"state":"suspended"');
    return true;
  });
  assert.ok((await standby.status()).appliedIndex < (await source.node(1).status()).appliedIndex);
  for (const node of source.nodes) {
    const { status, text } = await node.ask("POST", `/v1/followers/${sample.standby.name}/resume`);
    assert.is(status, 200, text);
  }
}

const spoolNameOf = (location: string): string =>
  `kv-archive-${createHash("sha256").update(` ${location}`).digest("hex").slice(0, 16)}`;

/** Starts an archiver on the archive and the spool in `directory`. The name of a spool depends on the path of its archive. */
export function startStoredArchiver(
  scope: Scope,
  { sample, directory }: UnpackedSample,
  endpoints: string,
): KvProcess {
  const [archive, spool] = [join(directory, "archive"), join(directory, "spool")];
  renameSync(
    join(spool, spoolNameOf(sample.archive.spool.location)),
    join(spool, spoolNameOf(archive)),
  );
  return new KvProcess(scope, {
    name: "kv archive run",
    command: [...commandLineOf("executable"), "archive", "run", archive, "--spool-dir", spool],
    environment: { KV_ENDPOINTS: endpoints, KV_TOKEN: sample.tokens.ops },
  });
}

/** The archiver of this version continues the stored archive from its spool, without a gap. */
export async function assertArchiveContinues(
  scope: Scope,
  { sample, directory }: UnpackedSample,
  cluster: Cluster,
): Promise<void> {
  const location = join(directory, "archive");
  const archive = new Archive(new DirectoryStore(location));
  const { commitIndex } = await cluster.node(1).status();
  const archiver = startStoredArchiver(
    scope,
    { sample, directory },
    cluster.nodes.map(urlOfNode).join(),
  );
  await until("the archive has the newest entry", patienceMs, async () => {
    const { head } = await archive.end(() => {});
    return Number(head?.keyspaces[0]?.point?.shards[0]?.revision) >= commitIndex;
  });
  archiver.signal("SIGTERM");
  assert.is((await archiver.endsWithin(patienceMs)).code, 0, archiver.stderr);
  const command = [
    ...commandLineOf("executable"),
    "archive",
    "verify",
    location,
    "--quick",
    "-o",
    "json",
  ];
  const verify = new KvProcess(scope, { name: "kv archive verify", command });
  assert.is((await verify.endsWithin(patienceMs)).code, 0, verify.stdout);
  assert.equal((JSON.parse(verify.stdout) as { gaps: unknown }).gaps, []);
}
