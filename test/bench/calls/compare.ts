/**
 * `npm run bench -- calls`: the calls of one program on Node.js with 1, 8 and 64 in flight, beside one rival after another.
 * A rival is another build of kv, or a store that also keeps three copies and acknowledges a write when two are synced.
 *
 *     npm run bench -- calls --other FILE --other-client CHECKOUT/client/client.ts --protocols https,http
 *
 *     npm install --prefix /tmp/clients --ignore-scripts pg bullmq ioredis @dbos-inc/dbos-sdk \
 *       @restatedev/restate-server @restatedev/restate-sdk
 *     npm run bench -- calls --peers PostgreSQL,BullMQ,DBOS,Restate --links loopback,network \
 *       --packages /tmp/clients --postgres /usr/lib/postgresql/15/bin --redis FILE
 *
 * - With `https`, the stores run as `deployed/deployment.ts` describes. Restate has neither TLS nor a password.
 * - Redis needs version 7.2 for `WAITAOF`, which sometimes stalls. The column `max ms` shows that.
 * - Peers and `network.ts` need Linux with root, because all servers then run in a network namespace of their own.
 * - Restate is linked statically, so its syncs cannot be slowed, and it has no rows with the network.
 *
 * `workloads.ts` describes the cases, and `rounds.ts` the figures.
 */

import { cpus } from "node:os";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { enterOwnNetwork } from "../arrivals/peer-delay.ts";
import { kvExecutable } from "../cluster.ts";
import { Deployment, startThreeNodes } from "../deployed/deployment.ts";
import type { KvVersion } from "../deployed/stored-results.ts";
import { versionOf } from "../peers.ts";
import { startTable } from "../program/columns.ts";
import { choicesOf, numberOf } from "../program/options.ts";
import { startPostgres } from "../program/postgres.ts";
import { directoryOfOthers, exitOnSignals, spawnRedis, type Peer } from "../program/processes.ts";
import { startRestate } from "../program/restate.ts";
import { Network } from "./network.ts";
import { figuresHead, measureCell, Side, type Cell } from "./rounds.ts";
import { casesOf, type CaseName, type Store } from "./workloads.ts";

const { values: flags } = parseArgs({
  options: {
    /** The executable of another build of kv, and its `client/client.ts`. */
    other: { type: "string" },
    "other-client": { type: "string" },
    peers: { type: "string" },
    /** The directory whose `node_modules` has the packages of the peers. */
    packages: { type: "string", default: process.cwd() },
    /** The directory with `initdb` and `pg_ctl`. Default: the PATH. */
    postgres: { type: "string", default: "" },
    redis: { type: "string", default: "redis-server" },
    protocols: { type: "string", default: "https" },
    links: { type: "string", default: "loopback" },
    cases: { type: "string", default: casesOf.kv.join(",") },
    "in-flight": { type: "string", default: "1,8,64" },
    rounds: { type: "string", default: "4" },
    seconds: { type: "string", default: "0.2" },
    /** The seconds of calls that do not count, for each cluster of kv. A peer gets at most 15. */
    "warm-up": { type: "string", default: "8" },
    keys: { type: "string", default: "5000" },
    /** The number of stored results of idempotent writes with which kv starts, with `https`. */
    results: { type: "string", default: "0" },
  },
});

const peerNames = ["PostgreSQL", "BullMQ", "DBOS", "Restate"] as const;
type Rival = "other" | (typeof peerNames)[number];

const peers = flags.peers === undefined ? [] : choicesOf("peers", flags.peers, peerNames);
const rivals: Rival[] = [...(flags.other === undefined ? [] : ["other" as const]), ...peers];
const protocols = choicesOf("protocols", flags.protocols, ["https", "http"]);
const links = choicesOf("links", flags.links, ["loopback", "network"]);
const cases = choicesOf("cases", flags.cases, casesOf.kv);
const inFlights = flags["in-flight"].split(",").map((text) => numberOf("in-flight", text, 1));
const warmUpSeconds = numberOf("warm-up", flags["warm-up"]);
const keyCount = numberOf("keys", flags.keys, 2);
const resultCount = numberOf("results", flags.results);
const timing = {
  rounds: numberOf("rounds", flags.rounds, 1),
  seconds: numberOf("seconds", flags.seconds),
  syncCount: () => network?.syncCount ?? Number.NaN,
};
if (rivals.length === 0) throw new Error("name a rival with --other or --peers");
for (const needed of [flags.other, peers.includes("BullMQ") ? flags.redis : undefined])
  if (needed !== undefined && versionOf(needed) === null)
    throw new Error(`${needed} cannot be run`);

if (peers.length > 0) enterOwnNetwork();
const network = links.includes("network") ? new Network() : undefined;
const packages = resolve(flags.packages);
const otherClient = flags["other-client"] && resolve(flags["other-client"]);
const storeOf = (rival: Rival): Store => (rival === "other" ? "kv" : rival);
const versions = new Set<string>();
process.setMaxListeners(0);
exitOnSignals();

function cellsOf(...stores: Store[]): Cell[] {
  const known = stores.flatMap((store): readonly CaseName[] => casesOf[store]);
  return cases
    .filter((name) => known.includes(name))
    .flatMap((name) => (name === "idle" ? [1] : inFlights).map((inFlight) => ({ name, inFlight })));
}

async function startKv(version: KvVersion, deployment?: Deployment): Promise<Peer> {
  const cluster = await startThreeNodes(version, deployment);
  return {
    ports: cluster.nodes.map(({ httpPort }) => httpPort),
    processIds: cluster.nodes.map(({ process: { pid = 0 } }) => pid),
    access: cluster.access,
    version: versionOf(version.executable) ?? "",
    end: () => cluster.end(),
  };
}

function startRival(rival: Rival, deployment?: Deployment): Promise<Peer> {
  if (rival === "other")
    return startKv({ executable: resolve(flags.other ?? ""), client: otherClient }, deployment);
  const directory = directoryOfOthers();
  if (rival === "Restate") return startRestate(packages, directory);
  if (rival === "BullMQ") return spawnRedis(flags.redis, directory, deployment, 2);
  return startPostgres(flags.postgres, directory, { standbys: 2, deployment });
}

/** Starts the program that calls the servers. Disposing of the side ends the servers too. */
function sideOf(store: Store, servers: Peer, client?: string): Side & Disposable {
  const { ports, access, processIds } = servers;
  versions.add(servers.version);
  const side = new Side({ store, ports, access, client, packages, keyCount }, processIds);
  const dispose = (): void => {
    side.end();
    servers.end();
  };
  return Object.assign(side, { [Symbol.dispose]: dispose });
}

async function measureProtocol(protocol: string, print: (row: string[]) => void): Promise<void> {
  const deployment = protocol === "https" ? new Deployment(resultCount) : undefined;
  using kv = sideOf("kv", await startKv({ executable: kvExecutable }, deployment));
  await kv.warmUp(cellsOf(...rivals.map(storeOf)), warmUpSeconds);
  for (const rival of rivals) {
    const [store, isKv] = [storeOf(rival), rival === "other"];
    const cells = cellsOf(store);
    const ownLinks = links.filter((link) => link === "loopback" || rival !== "Restate");
    if (cells.length === 0 || ownLinks.length === 0) continue;
    using side = sideOf(store, await startRival(rival, deployment), isKv ? otherClient : undefined);
    await side.warmUp(cells, isKv ? warmUpSeconds : Math.min(15, warmUpSeconds));
    for (const link of ownLinks) {
      const measureAll = async (): Promise<void> => {
        for (const cell of cells) {
          const figures = await measureCell([kv, side], cell, timing);
          print([protocol, link, rival, cell.name, String(cell.inFlight), ...figures]);
        }
      };
      await (link === "network" ? network?.during(measureAll) : measureAll());
    }
  }
}

console.log(`${cpus().length} × ${cpus()[0]?.model ?? "unknown"}, Node.js ${process.version}`);
console.log(`${timing.rounds} rounds of ${timing.seconds} s; a call with steps is one job\n`);
const print = startTable(
  ["", "link", "rival", "case", "in flight", ...figuresHead],
  [5, 8, 10, 10],
);
for (const protocol of protocols) await measureProtocol(protocol, print);
console.log(`\n${[...versions].join("\n")}\n${process.uptime().toFixed(0)} s`);
process.exit(0);
