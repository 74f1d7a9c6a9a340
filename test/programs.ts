/**
 * Starts a benchmark, a soak test or a simulator by its name: `npm run bench -- latency`. The words after the name go to
 * the program, whose file describes them. Without a known name, it lists the names.
 *
 * These benchmarks need other programs or rights:
 *
 * - `archive`, `archive-key`: `weed` (conda-forge: `seaweedfs`)
 * - `etcd`, `hot`: `--etcd FILE`, and `h2load` (Debian: `nghttp2-client`)
 * - `etcd --delays`: `cc`, `ip`, and Linux with root and `/dev/net/tun`
 * - `program`: `--redis FILE`, `--etcd FILE`, and `--packages DIR` with the npm packages `ioredis` and `etcd3`
 * - `jobs`: `redis-server` or `--redis FILE`, and `--packages DIR` with the npm packages `bullmq` and `ioredis`
 * - `steps`: PostgreSQL, and `--packages DIR` with the npm package `@dbos-inc/dbos-sdk`
 * - `queries`, `transactions`: PostgreSQL, and `--packages DIR` with the npm package `pg`
 * - `calls --peers`: `cc`, `ip`, Linux with root and `/dev/net/tun`, and the peers that its file names
 * - `streams`: `--packages DIR` with the npm package `@durable-streams/server`
 * - `keyspaces`: a C compiler, `cc`, and Linux with root, which limits the processor time of each node
 * - `capacity`: Linux with root
 * - `disks`: `cc`, `mkfs.ext4`, and Linux with root, `/dev/fuse` and loop devices. `--etcd FILE` is optional
 * - `scale`: Linux. Its cold cases need the same as `disks`
 * - `shrinking`, `warm-up`, and the soak test `life`: everything that `disks` needs
 * - `deno`: `denokv`
 * - `manual`: everything that `etcd`, `program`, `jobs`, `steps`, `calls` and `disks` need
 */

import { spawnSync } from "node:child_process";
import { type Runtime, runtimeCommand } from "./harness/run-file.ts";

export interface Program {
  readonly summary: string;
  /** The runtime, its flags, and the file. */
  readonly command: readonly [Runtime, ...string[]];
  readonly environment?: Readonly<Record<string, string>>;
  /** The shares of a simulator in the time of `npm run sim -- all`. 0 if it draws no seeds. Default: 1. */
  readonly seedShares?: number;
}

const bench: Record<string, Program> = {
  manual: {
    summary: "all measurements of the page on performance; needs root",
    command: ["node", "test/bench/manual.ts"],
  },
  etcd: {
    summary:
      "puts and gets, fresh and steady, beside etcd and --beside FILE; --arrivals RATES for latency",
    command: ["node", "test/bench/compare.ts"],
  },
  disks: {
    summary:
      "rates and stalls with slow disks and cold data, beside etcd and other builds; needs root",
    command: ["bun", "test/bench/disks/compare.ts"],
  },
  indexes: {
    summary: "cost of indexed puts and of pages, and a build on slow disks; needs root",
    command: ["bun", "test/bench/indexes/goals.ts"],
  },
  shrinking: {
    summary: "requests and free space after a large deletion, beside 2.0.0; needs root",
    command: ["node", "test/bench/shrinking.ts"],
  },
  split: {
    summary: "the pause and the memory of a move to shards",
    command: ["node", "test/bench/split.ts"],
  },
  "warm-up": {
    summary:
      "lone puts beside cold gets on a disk of 25 MB/s, with and without the warm-up; needs root",
    command: ["node", "test/bench/warm-up.ts"],
  },
  "sick-nodes": {
    summary: "what clients see while one node is slow, hung, full or cut off; needs root",
    command: ["bun", "test/bench/sick-nodes/table.ts"],
  },
  builds: {
    summary:
      "CPU time of a get and of a put beside another executable; fails from --percent N more",
    command: ["node", "test/bench/builds.ts"],
  },
  hot: {
    summary: "puts of hot keys on a cluster that has just started, beside etcd",
    command: ["node", "test/bench/hot-keys.ts"],
  },
  archive: {
    summary:
      "lag, memory and idle objects of an archiver, and restores of up to 1 GB beside 1.0.0; needs weed",
    command: ["node", "test/bench/archive.ts"],
  },
  "archive-key": {
    summary: "time and memory of archiving and restoring 1 GB, with a key and without; needs weed",
    command: ["node", "test/bench/archive-key.ts"],
  },
  "console-folder": {
    summary: "time in which the console opens a folder of 100,000 keys; fails above 300 ms",
    command: ["node", "test/bench/console-folder.ts"],
  },
  "crash-start": {
    summary: "time from a start after kill -9 under load to a read; fails above two seconds",
    command: ["node", "test/bench/crash-start.ts"],
  },
  "expiry-writes": {
    summary:
      "bytes written to the database while a million keys expire, here or in another checkout",
    command: ["bun", "test/bench/expiry-writes.ts"],
  },
  calls: {
    summary: "1, 8 and 64 calls in flight over HTTPS, beside another build or replicated peers",
    command: ["node", "test/bench/calls/compare.ts"],
  },
  lone: {
    summary: "the time of a lone call beside another checkout; fails from --percent N more",
    command: ["node", "test/bench/lone-calls.ts"],
  },
  "lone-counts": {
    summary:
      "wake-ups, system calls and messages of a lone put, beside bare nodes; needs perf and root",
    command: ["node", "test/bench/lone-counts.ts"],
  },
  program: {
    summary: "one JavaScript program with 1, 64 and 512 calls under way, on each runtime",
    command: ["node", "test/bench/program/compare.ts"],
  },
  jobs: {
    summary: "jobs that one program adds and does, beside BullMQ on redis",
    command: ["node", "test/bench/jobs/compare.ts"],
  },
  steps: {
    summary: "steps of jobs that one program stores, beside DBOS on PostgreSQL",
    command: ["node", "test/bench/jobs/steps.ts"],
  },
  transactions: {
    summary: "transfers with transact beside PostgreSQL, and the cost of unique puts and of tags",
    command: ["node", "test/bench/transactions.ts"],
  },
  queries: {
    summary: "six queries beside PostgreSQL, and gets beside scans of a million keys",
    command: ["node", "test/bench/queries/compare.ts"],
  },
  streams: {
    summary: "appends, deliveries and the memory of readers, beside @durable-streams/server",
    command: ["node", "test/bench/streams/compare.ts"],
  },
  interfaces: {
    summary:
      "each kind of call over HTTPS: the library and fetch on each runtime, and the commands",
    command: ["node", "test/bench/interfaces/compare.ts"],
  },
  "job-costs": {
    summary: "a queue with many idle workers, delayed jobs or groups, and its memory",
    command: ["node", "test/bench/jobs/costs.ts"],
  },
  "idle-workers": {
    summary: "from `add` to an idle worker's handler, and the cost of many idle workers",
    command: ["node", "test/bench/jobs/idle-workers.ts"],
  },
  "job-backlog": {
    summary: "a take, a get of a job and a scrape with a thousand and with a million waiting jobs",
    command: ["node", "test/bench/jobs/backlog.ts"],
  },
  scale: {
    summary: "how cost grows with cached and cold keys, sizes, nodes and connections",
    command: ["bun", "test/bench/scale.ts"],
  },
  keyspaces: {
    summary: "the time to create a keyspace, and puts to one and to three with syncs of 1 ms",
    command: ["node", "test/bench/keyspaces.ts"],
  },
  shards: {
    summary: "CPU time and disk of the busiest of 3, 6 and 9 nodes; fails above the targets",
    command: ["bun", "test/bench/shards/compare.ts"],
  },
  capacity: {
    summary: "puts of nine nodes and of three, with an equal share of a core for each node",
    command: ["bun", "test/bench/shards/capacity.ts"],
  },
  latency: {
    summary: "one client's put beside the bare syncs and messages that it needs",
    command: ["bun", "test/bench/put-latency.ts"],
  },
  overwrites: {
    summary: "disk, memory and latency while the same keys are overwritten",
    command: ["node", "test/bench/overwrites.ts"],
  },
  replicas: {
    summary: "memory and CPU time with 32 idle and 64 busy replicas; fails above the targets",
    command: ["node", "test/bench/replicas.ts"],
  },
  tokens: {
    summary: "gets with an access token and without one; fails if a token costs over 2 %",
    command: ["node", "test/bench/tokens.ts"],
  },
  lease: {
    summary: "one get at a time, linearizable and with level=lease; fails below 1.8 times as fast",
    command: ["node", "test/bench/lease.ts"],
  },
  deno: {
    summary: "gets and sets of Deno's own client, beside denokv if it is installed",
    command: ["node", "test/bench/deno-kv.ts"],
  },
  series: {
    summary: "values that three nodes add to series in a second; fails below 30,000",
    command: ["node", "test/bench/series.ts"],
  },
  "series-buckets": {
    summary: "one node with 500,000 series whose values each begin a bucket; --quick has 20,000",
    command: ["node", "test/bench/series-buckets.ts"],
  },
  objects: {
    summary: "CPU time of a call on one hot counter, beside that of a put",
    command: ["bun", "--smol", "test/bench/objects.ts"],
  },
  methods: {
    summary:
      "CPU time of a call of a method, beside that in the checkout OTHER; --runtime node or deno",
    command: ["node", "test/bench/methods.ts"],
  },
  alarms: {
    summary:
      "idle CPU time and memory of 100,000 pending alarms, and their lateness; fails above the targets",
    command: ["bun", "test/bench/alarms.ts"],
  },
  skip: {
    summary: "CPU time of stories that skip 30 days on four shards; fails if one alarm takes 5 s",
    command: ["node", "test/bench/skip.ts"],
  },
  standby: {
    summary: "what a standby needs, and what it costs its source",
    command: ["bun", "test/bench/standby.ts"],
  },
  snapshot: {
    summary: "a large snapshot for a node that was away, during writes",
    command: ["node", "test/bench/snapshot-transfer.ts"],
  },
  delete: {
    summary: "CPU time and memory of kv delrange; --nodes 3 measures the leader of three",
    command: ["node", "test/bench/delete-range.ts"],
  },
  bodies: {
    summary: "term and memory of a leader under sixteen of the worst JSON bodies at once",
    command: ["node", "test/bench/worst-bodies.ts"],
  },
  list: {
    summary: "time of kv list beside steady writers; --against compares it with another executable",
    command: ["node", "test/bench/long-list.ts"],
  },
  million: {
    summary: "memory with a million keys, and the time until a killed node serves again",
    command: ["node", "test/bench/million-keys.ts"],
  },
  console: {
    summary: "what an idle tab of the console costs its node; fails from 0.1 % of a core",
    command: ["node", "test/bench/console-tabs.ts"],
  },
  trace: {
    summary: "CPU time that the trace of a put costs",
    command: ["bun", "--smol", "test/bench/trace.ts"],
  },
  profile: {
    summary: "CPU time of a put and of a get, step by step",
    command: ["bun", "--smol", "test/bench/profile.ts"],
  },
  functions: {
    summary: "CPU time of a put by function and by system call; needs perf",
    command: ["node", "test/bench/functions.ts"],
  },
  allocations: {
    summary: "what a put allocates on Node.js, by function",
    command: ["node", "test/bench/allocations.ts"],
  },
  typed: {
    summary: "typed gets and updates, beside the client library of another checkout",
    command: ["node", "test/bench/typed-values.ts"],
  },
  codecs: {
    summary: "the MessagePack codecs that are written by hand, beside @msgpack/msgpack",
    command: ["bun", "--smol", "test/bench/codecs.ts"],
  },
};

const soak: Record<string, Program> = {
  faults: {
    summary: "real processes under random faults, for --minutes M or until a check fails",
    command: ["node", "test/faults/long.ts"],
    environment: { KV_FAULTS: "long" },
  },
  keyspaces: {
    summary: "kills, power losses, partitions and wipes while replicas move, for --minutes M",
    command: ["node", "test/soak/keyspaces.ts"],
    environment: { KV_FAULTS: "long" },
  },
  growth: {
    summary: "from 3 to 9 nodes and back under load, and the loss of one of three zones",
    command: ["node", "test/soak/growth/growth.ts"],
  },
  counter: {
    summary: "the partitioned counter on six processes that are killed while replicas move",
    command: ["node", "test/soak/partitioned-counter.ts"],
    environment: { KV_FAULTS: "long" },
  },
  restarts: {
    summary: "ten rolling restarts under load; no request may fail",
    command: ["node", "test/soak/rolling-restarts.ts"],
  },
  wipes: {
    summary: "one of three data directories is deleted every 20 s for five minutes, under load",
    command: ["node", "test/soak/wipes.ts"],
  },
  bits: {
    summary: "2,000 bits are flipped in the database of one node, one at a time; no wrong answer",
    command: ["bun", "test/soak/bits.ts"],
  },
  watchers: {
    summary: "100 watchers see every acknowledged change once while leaders are killed",
    command: ["node", "test/soak/watchers.ts"],
  },
  expiry: {
    summary: "100,000 keys expire in one second, by time to live and with leases, under load",
    command: ["node", "test/soak/expiry.ts"],
  },
  history: {
    summary: "a full history of 1 GB: reads at its oldest revision, watches, memory and kill -9",
    command: ["node", "test/soak/history.ts"],
  },
  life: {
    summary: "a large store on slow disks, from its fill to a cold restart: --mb N; needs root",
    command: ["node", "test/soak/life/life.ts"],
  },
  "later-keys": {
    summary: "kv list, count and export at an old revision, with 700,000 later keys",
    command: ["node", "test/soak/later-keys.ts"],
  },
  "many-keys": {
    summary: "5 million keys that expire, with idempotency keys: memory, kill -9, and mass expiry",
    command: ["node", "test/soak/many-keys.ts"],
  },
  deno: {
    summary: "a Deno program loses no write while leaders are killed and nodes are restarted",
    command: ["node", "test/soak/deno-kv.ts"],
  },
  readers: {
    summary: "400 clients send every kind of large read, and read or stall; fails above 600 MB",
    command: ["node", "test/soak/readers/readers.ts"],
  },
  overload: {
    summary: "more requests than three nodes can answer: what is done, and what is rejected",
    command: ["bun", "test/bench/overload.ts"],
  },
  console: {
    summary: "pictures of every view of the console in light, in dark and on a phone",
    command: ["node", "test/soak/console.ts"],
  },
};

export const sim: Record<string, Program> = {
  all: {
    summary: "new seeds for every simulator and fuzz target: --minutes M in total, --jobs N",
    command: ["node", "test/sim/new-seeds.ts"],
    seedShares: 0,
  },
  nodes: {
    summary:
      "whole nodes under faults: --minutes M, --seeds A-B, or --seed N [--shrink]; --aim NAME",
    command: ["node", "test/sim/run.ts"],
    seedShares: 4,
  },
  leases: {
    summary: "like nodes, but only the seeds in which clients read with level=lease",
    command: ["node", "test/sim/run.ts"],
    environment: { KV_SIM_LEASES: "1" },
  },
  client: {
    summary: "the client library under faults: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/lab/client/run.ts"],
    seedShares: 2,
  },
  keyspaces: {
    summary: "keyspaces whose replicas move under faults: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/sim/groups/run.ts"],
    seedShares: 2,
  },
  shards: {
    summary:
      "the client library on shards that move under faults: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/lab/shards/run.ts"],
  },
  work: {
    summary: "entries, syncs and messages of the busiest node for a put, with 3 nodes and with 48",
    command: ["bun", "test/sim/groups/work.ts"],
    seedShares: 0,
  },
  rates: {
    summary: "puts in a simulated second to one keyspace and to three, with assumed costs",
    command: ["bun", "test/sim/groups/rates.ts"],
    seedShares: 0,
  },
  standby: {
    summary: "a source and its standby under faults: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/server/domains/standby/simulation.ts"],
  },
  "standby-keyspaces": {
    summary: "a standby of keyspaces whose replicas move: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/sim/groups/run-standby.ts"],
  },
  recovery: {
    summary: "removals by force and restores of shards: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/sim/groups/run-recovery.ts"],
  },
  repair: {
    summary: "self-repair under outages and an operator: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/sim/groups/run-repair.ts"],
  },
  services: {
    summary: "the example services: --minutes M, --seeds A-B, or --seed N",
    command: ["node", "test/lab/run-stories.ts"],
  },
  guard: {
    summary: "slow, endless and deadly methods and jobs: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/lab/guard/run.ts"],
  },
  deadlines: {
    summary: "expiry under faults and one wrong clock: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/lab/deadlines/run.ts"],
  },
  "sick-nodes": {
    summary: "the progress of writes beside one sick node: --seeds A-B, or --seed N",
    command: ["bun", "test/lab/sick-nodes/run.ts"],
  },
  archive: {
    summary: "archivers beside a faulty store and rollbacks: --minutes M, --seeds A-B, or --seed N",
    command: ["bun", "test/cmd/archive/sim/run.ts"],
  },
  examples: {
    summary: "seats and transfers under faults, with and without shards: --seeds A-B, or --seed N",
    command: ["bun", "test/lab/examples/run.ts"],
  },
  restarts: {
    summary: "every order of stop, delete and start for three nodes",
    command: ["bun", "test/sim/restarts/run.ts"],
  },
  bugs: {
    summary: "plants known bugs in a copy of the source; the simulators have to find each",
    command: ["node", "test/sim/bite.ts"],
    seedShares: 0,
  },
};

const scripts = new Map(Object.entries({ bench, soak, sim }));

function run(
  [file, ...words]: readonly [string, ...string[]],
  environment?: Program["environment"],
): void {
  const env = { ...process.env, ...environment };
  const { status, error } = spawnSync(file, words, { stdio: "inherit", env });
  if (error !== undefined) throw error;
  if (status !== 0) process.exit(status ?? 1);
}

function main(): void {
  const [script = "", name, ...args] = process.argv.slice(2);
  const programs = new Map(Object.entries(scripts.get(script) ?? {}));
  const program = programs.get(name ?? "");
  if (program === undefined) {
    if (name !== undefined) console.error(`${script}: unknown name "${name}"`);
    console.error(`use: npm run ${script} -- NAME [argument …]\n`);
    for (const [each, { summary }] of programs) console.error(`  ${each.padEnd(16)}${summary}`);
    process.exit(2);
  }
  // The simulators run the source.
  if (script !== "sim") run([process.execPath, "scripts/executable.ts"]);
  const [runtime, ...words] = program.command;
  run([...runtimeCommand(runtime), ...words, ...args], program.environment);
}

if (import.meta.main) main();
