/**
 * `npm run bench -- manual`: all measurements of `docs/reference/performance.md`, one after the other. It needs root, and an
 * otherwise idle machine.
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients ioredis etcd3 bullmq @dbos-inc/dbos-sdk @durable-streams/server@0.3.7
 *     npm install --prefix /tmp/clients --ignore-scripts pg @restatedev/restate-server @restatedev/restate-sdk
 *     npm run bench -- manual --etcd /opt/etcd/etcd --packages /tmp/clients --postgres /usr/lib/postgresql/15/bin
 *
 * `--redis FILE` names a Redis of at least 7.2. `--only http,jobs` selects sections. `--other CHECKOUT` adds the built `kv` and the client of another version to the jobs and the steps.
 * A benchmark that fails, or misses a goal of its own, does not end the run.
 */

import { spawnSync } from "node:child_process";
import { cpus } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

const { values: flags } = parseArgs({
  options: {
    etcd: { type: "string", default: "etcd" },
    packages: { type: "string", default: process.cwd() },
    postgres: { type: "string", default: "" },
    redis: { type: "string", default: "redis-server" },
    other: { type: "string" },
    only: { type: "string" },
  },
});

const etcd = ["--etcd", flags.etcd];
const packages = ["--packages", flags.packages];
const postgres = ["--postgres", flags.postgres];
const redis = ["--redis", flags.redis];
const other =
  flags.other === undefined
    ? []
    : ["--other", join(flags.other, "kv"), "--other-client", join(flags.other, "client/client.ts")];
const words = (text: string): string[] => text.split(" ");

/** The arguments of `test/programs.ts` for each section of the page. */
const sections: Record<string, string[][]> = {
  http: [
    [
      ...words("bench etcd --no-bare --rounds 3 --seconds 2 --load-seconds 30 --arrivals 200,1000"),
      ...["--only", "^(put|get) (1|64|256) leader 100 ", ...etcd],
    ],
    [...words("bench hot"), ...etcd],
  ],
  library: [
    [
      ...words("bench program --runtimes node --cases put,get,incr,put-ttl"),
      ...etcd,
      ...redis,
      ...packages,
    ],
  ],
  jobs: [
    [
      ...words("bench jobs --warm-up 30 --groups 200 --idle-seconds 3"),
      ...redis,
      ...packages,
      ...other,
    ],
    [
      ...words("bench jobs --warm-up 30 --concurrency 64 --sync-ms 2 --idle-rate 0"),
      ...redis,
      ...packages,
    ],
  ],
  steps: [[...words("bench steps --rounds 3 --warm-up 20"), ...postgres, ...packages, ...other]],
  peers: [
    [
      ...words("bench calls --peers PostgreSQL,BullMQ,DBOS,Restate --links loopback,network"),
      ...words("--cases put,transfer,job,steps --warm-up 200 --rounds 3 --seconds 1"),
      ...redis,
      ...postgres,
      ...packages,
    ],
  ],
  transactions: [[...words("bench transactions"), ...postgres, ...packages]],
  queries: [[...words("bench queries"), ...postgres, ...packages]],
  streams: [[...words("bench streams"), ...packages]],
  cold: [[...words("bench disks --rounds 3 --only cold-gets|cold-puts|warm-gets"), ...etcd]],
  life: [words("soak life")],
  shards: [words("bench shards --rounds 3")],
};

const chosen = flags.only?.split(",") ?? Object.keys(sections);
const unknown = chosen.find((name) => !Object.hasOwn(sections, name));
if (unknown !== undefined) {
  console.error(`there is no section "${unknown}"; there are ${Object.keys(sections).join(", ")}`);
  process.exit(2);
}

console.log(`${cpus().length} cores: ${cpus()[0]?.model}`);
for (const name of chosen) {
  for (const command of sections[name] ?? []) {
    console.log(`\n## ${name}: ${command.join(" ")}`);
    const startMs = performance.now();
    const { status } = spawnSync(process.execPath, ["test/programs.ts", ...command], {
      stdio: "inherit",
    });
    console.log(`exit code ${status} after ${Math.round((performance.now() - startMs) / 1_000)} s`);
    if (status !== 0) process.exitCode = 1;
  }
}
