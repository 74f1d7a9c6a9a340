/** The kinds of work in which a call fails. Node 1 is the only voter. Node 2 is a learner that needs a snapshot. */

import { writeFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { BackupReader } from "../../../storage/snapshots/backup-file.ts";
import { bunDriver } from "../../../storage/sqlite/bun.ts";
import { member, pass, TestNode, until } from "./nodes.ts";

export interface Scene {
  /** The node whose disk fails. */
  readonly victim: 1 | 2;
  readonly hasLearner: boolean;
  /** The whole state is verified afterwards. */
  readonly rewritesState?: boolean;
  /** Tries the work once, and returns whether it is complete. */
  readonly work: (leader: TestNode, learner: TestNode | undefined) => Promise<boolean>;
}

const keys = Array.from({ length: 22 }, (_, at) => `key-${at}`);

export const put = (node: TestNode, key: string, value = key): Promise<void> =>
  until(`${key} is written`, async () => {
    const { status } = await node.ask(`PUT /v1/kv/${key}`, value);
    return status === 200 || status === 201;
  });

export const has = async (node: TestNode, key: string, value = key): Promise<boolean> =>
  String((await node.ask(`GET /v1/kv/${key}?level=local`)).body) === value;

/** The directories with which each try begins. */
export async function makeImages({ hasLearner }: Scene): Promise<string[]> {
  const leader = await TestNode.start(1);
  await put(leader, "changed", "old");
  const others = [];
  if (hasLearner) {
    assert.is((await leader.ask("POST /v1/members", JSON.stringify(member(2)))).status, 201);
    const learner = await TestNode.start(2);
    await until("the learner has joined", () => has(learner, "changed", "old"));
    await pass(2_000);
    others.push(await learner.kill());
  }
  for (const key of keys) await put(leader, key);
  await pass(20_000);
  if (hasLearner) await compact(leader);
  return [await leader.kill(), ...others];
}

/** A request may only fail because there is no room, or because its node has ended. */
async function ask(node: TestNode, route: string, body?: string) {
  const response = await node.ask(route, body);
  const { status } = response;
  if (status >= 300 && status !== 507) throw new Error(`${route}: ${String(response.body)}`);
  return response;
}

/** Also verifies the whole state of the node against its hashes. */
export async function backUp(node: TestNode): Promise<boolean> {
  const { status, body } = await ask(node, "GET /v1/backup?keyspace=default");
  if (status !== 200) return false;
  writeFileSync("backup", body);
  const reader = BackupReader.open(bunDriver, "backup");
  reader.verify();
  const found = [...reader.batches()].flatMap(({ rows }) => rows.map(([key]) => key));
  reader.close();
  for (const key of keys) assert.ok(found.includes(key), `the backup has ${key}`);
  return true;
}

/** Without room, it still deletes the history, and its response says how far it got. */
async function compact(node: TestNode): Promise<boolean> {
  const { status, body } = await ask(node, "POST /v1/compact", "{}");
  if (status !== 200) return false;
  const reached = JSON.parse(String(body)) as { revision: number; snapshotIndex: number };
  return reached.snapshotIndex >= reached.revision;
}

/** Once the catalog has the keyspace, the node retries by itself. */
async function createKeyspace(node: TestNode): Promise<boolean> {
  const { status, body } = await node.ask("GET /v1/keyspaces/shop");
  if (status === 404) await ask(node, "POST /v1/keyspaces", '{"name":"shop","replicas":1}');
  if (status !== 200 || String(body).includes('"forming"')) return false;
  return (await node.ask("GET /keyspaces/shop/v1/kv")).status === 200;
}

const catchUp: Scene["work"] = async (_, learner) =>
  learner !== undefined && has(learner, "changed", "new");

export const scenes: Readonly<Record<string, Scene>> = {
  "a backup": { victim: 1, hasLearner: false, work: backUp },
  "a compaction": { victim: 1, hasLearner: false, rewritesState: true, work: compact },
  "a sent snapshot": { victim: 1, hasLearner: true, work: catchUp },
  "a received snapshot": { victim: 2, hasLearner: true, rewritesState: true, work: catchUp },
  "the creation of a keyspace": { victim: 1, hasLearner: false, work: createKeyspace },
};
