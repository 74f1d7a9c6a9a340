/**
 * Sends every kind of read at its largest size from 400 clients, to three nodes with the default flags. The clients read or stall,
 * over HTTP/1.1 and HTTP/2, in `default`, through the relay, and merged from shards. At the end, a watcher with `prev` follows
 * the deletion of 400 MB. It fails if a node passes 600 MB or ends, or if a small put, get or list fails. It needs Linux.
 *
 *     npm run soak -- readers [WORD …] [--clients 400] [--seconds 3] [--text]
 *
 * With words, it runs only the cases whose names have all of them. Values and long keys consist of a control character, which
 * takes six bytes in JSON. `--text` uses a letter.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Cluster, type ClusterNode } from "../../e2e/cluster.ts";
import { createKeyspaceAt, groupsOnDisk } from "../../e2e/keyspaces.ts";
import { until } from "../../e2e/wait.ts";
import { run } from "../run.ts";
import { httpVersions, startCrowd, type Crowd } from "./crowd.ts";
import {
  readKinds,
  writeLargeValues,
  writeMergedData,
  writeOtherData,
  type Send,
} from "./kinds.ts";

const megabytesMax = 600;

const { values: flags, positionals: words } = parseArgs({
  allowPositionals: true,
  options: {
    clients: { type: "string", default: "400" },
    seconds: { type: "string", default: "3" },
    text: { type: "boolean", default: false },
  },
});
const fill = flags.text ? "x" : "\x01";
const isChosen = (name: string): boolean => words.every((word) => name.split(" ").includes(word));

/** A keyspace, and the node that the clients ask. */
interface Place {
  readonly name: "default" | "relay" | "shards";
  readonly node: ClusterNode;
  readonly prefix: string;
}

const senderTo =
  ({ node, prefix }: Place): Send =>
  async (method, { path, ...question }) => {
    const answer = await node.ask(method, prefix + path, { ...question, timeoutMs: 30_000 });
    if (answer.status > 201) throw new Error(`${method} ${path}: ${answer.status} ${answer.text}`);
  };

/** The highest memory of the node since the last call. */
function takePeakMb({ process: { pid } }: ClusterNode): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  writeFileSync(`/proc/${pid}/clear_refs`, "5");
  return Math.round(Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1]) / 977);
}

async function placesOf(cluster: Cluster): Promise<Place[]> {
  const node = await cluster.leader();
  await createKeyspaceAt(node, { name: "one", replicas: 1 });
  const relaying = cluster.running.find((each) => groupsOnDisk(each).every((group) => group === 0));
  await createKeyspaceAt(node, { name: "many", replicas: 1, shards: 4, shardDepth: 2 });
  return [
    { name: "default", node, prefix: "" },
    { name: "relay", node: relaying ?? node, prefix: "/keyspaces/one" },
    { name: "shards", node, prefix: "/keyspaces/many" },
  ];
}

/** Returns a revision that has all data. */
async function writeData(place: Place): Promise<number> {
  const send = senderTo(place);
  await writeMergedData(send, fill);
  if (place.name !== "shards") await writeOtherData(send);
  const mark = await place.node.ask("PUT", `${place.prefix}/v1/kv/mark`, { body: "" });
  for (let round = 0; round < 4; round++) await writeLargeValues(send, fill);
  return Number(mark.json()["revision"]);
}

let failed = 0;

/** Puts, gets and lists a small value until `isDone`, and prints one line. */
async function measure(
  name: string,
  { cluster, place, crowd }: { cluster: Cluster; place: Place; crowd: Crowd },
  isDone: () => boolean,
): Promise<void> {
  const send = senderTo(place);
  const problems = new Set<string>();
  let longestMs = 0;
  for (; !isDone(); await sleep(100)) {
    const startMs = performance.now();
    await send("PUT", { path: "/v1/kv/small/1", body: "1" })
      .then(() => send("GET", { path: "/v1/kv/small/1" }))
      .then(() => send("GET", { path: "/v1/kv?prefix=small/1/" }))
      .catch((error: unknown) => problems.add(String(error)));
    longestMs = Math.max(longestMs, performance.now() - startMs);
  }
  crowd.end();
  for (const node of cluster.nodes) {
    await until(`node ${node.id} holds no response`, 60_000, async () => {
      const { text } = await node.ask("GET", "/metrics");
      const isHolding = /^kv_response_(?:bytes|waiters) [1-9]/m.test(text);
      return !isHolding && text.includes("\nkv_http_open_requests 1\n");
    });
  }
  const peaks = cluster.nodes.map(takePeakMb);
  if (Math.max(...peaks) > megabytesMax) problems.add(`more than ${megabytesMax} MB`);
  if (
    [...crowd.counts.keys()].some((status) => ![200, 304, 429, 503, "cut off"].includes(status))
  ) {
    problems.add("an unexpected status");
  }
  if (problems.size > 0) failed++;
  const counts = [...crowd.counts].map(([status, count]) => `${status}×${count}`).join(" ");
  console.log(
    `${name.padEnd(40)} ${peaks.join(" ")} MB; small requests within ${longestMs.toFixed(0)} ms; ` +
      `read ${(crowd.bytes / 1e6).toFixed(0)} MB ${counts}` +
      [...problems].map((problem) => `\n  FAILED: ${problem}`).join(""),
  );
}

async function readEachKind(cluster: Cluster, place: Place): Promise<void> {
  const cases = (revision: number) =>
    Object.entries(readKinds(revision))
      .filter(([, kind]) => place.name !== "shards" || kind.isMerged === true)
      .filter(([, kind]) => place.name === "default" || kind.isOfCluster !== true)
      .flatMap(([name, kind]) =>
        httpVersions.flatMap((protocol) =>
          [false, true].map((isStalled) => ({
            name: `${place.name} ${name} ${protocol} ${isStalled ? "stalled" : "reading"}`,
            kind,
            clients: {
              protocol,
              isStalled,
              port: place.node.httpPort,
              clients: Number(flags.clients),
            },
          })),
        ),
      )
      .filter(({ name }) => isChosen(name));
  if (cases(0).length === 0) return;
  for (const { name, kind, clients } of cases(await writeData(place))) {
    const crowd = startCrowd({ ...kind.request, path: place.prefix + kind.request.path }, clients);
    const writes = kind.needsWrites
      ? sleep(500).then(() => writeLargeValues(senderTo(place), fill))
      : null;
    const endMs = performance.now() + 1_000 * Number(flags.seconds);
    await Promise.all([
      writes,
      measure(name, { cluster, place, crowd }, () => performance.now() > endMs),
    ]);
  }
}

async function watchDeletion(cluster: Cluster, place: Place): Promise<void> {
  const [name, send, keys] = ["default deletion", senderTo(place), 400];
  if (!isChosen(name)) return;
  const body = "x".repeat(1e6);
  for (let at = 0; at < keys; at++) await send("PUT", { path: `/v1/kv/gone/${at}`, body });
  const crowd = startCrowd(
    { path: "/v1/watch?prefix=gone/&prev" },
    { port: place.node.httpPort, clients: 1, protocol: "HTTP/1.1", isStalled: false },
  );
  await until("the watch has begun", 10_000, () => crowd.bytes > 0);
  await send("DELETE", { path: "/v1/kv?prefix=gone/" });
  const endMs = performance.now() + 120_000;
  const hasAll = (): boolean => crowd.bytes > keys * body.length;
  await measure(name, { cluster, place, crowd }, () => hasAll() || performance.now() > endMs);
  if (!hasAll()) throw new Error("the watcher has not got all old values");
}

await run(async (scope) => {
  const cluster = await Cluster.start(scope);
  const places = await placesOf(cluster);
  for (const place of places) await readEachKind(cluster, place);
  await watchDeletion(cluster, places[0] as Place);
  if (failed > 0) throw new Error(`${failed} cases have failed`);
});
