/** `kv check` over several nodes: each is whole by itself, and one has another state than the others. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { check } from "../../cmd/directory/check.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../server/state/commands/command-header.ts";
import { configuration } from "../../server/raft/configuration.ts";
import { index, nodeId, term, type LogEntry } from "../../server/raft/entry.ts";
import { writeIdentity } from "../../storage/directory/identity.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { ownerOf } from "../../storage/disk/owner.ts";
import { applyAll } from "../storage/apply-all.ts";
import { newGroup } from "../storage/new-group.ts";

const disk = new NodeDisk();
const clusterId = "c".repeat(32);
const members = configuration(
  [1, 2, 3].map((id) => ({
    id: nodeId(id),
    role: "voter" as const,
    raft: `a:${id}`,
    http: `b:${id}`,
    incarnation: String(id).repeat(32),
  })),
).members;

function put(at: number, text: string): LogEntry {
  const header = { origin: nodeId(1), runId: 1, sequence: at };
  const value = new TextEncoder().encode(text);
  const command = { op: "put", key: `k${at}`, value, contentType: null } as const;
  const data = frameCommand(header, encodeCommand(command));
  return { index: index(at), term: term(1), kind: "command", timeMs: at, data };
}

interface Made {
  readonly applied: number;
  /** Entry 7 is another one. */
  readonly isWrong?: boolean;
}

/** What `kv check` says of nodes 1, 2 and 3, whose logs have 12 entries. */
async function checked(nodes: readonly Made[]): Promise<{ text: string; code: number }> {
  const dataDir = mkdtempSync(join(tmpdir(), "kv-compare-"));
  try {
    for (const [i, { applied, isWrong = false }] of nodes.entries()) {
      const path = join(dataDir, `node-${i + 1}`);
      const incarnation = String(i + 1).repeat(32);
      disk.makeDirectory(path);
      writeFileSync(`${path}/lock`, "");
      writeIdentity(disk, path, { nodeId: nodeId(i + 1), incarnation, clusterId, members });
      const owner = ownerOf(clusterId, incarnation);
      const { log, machine, hardState } = newGroup(`${path}/group-0`, {}, owner);
      const entries = Array.from({ length: 12 }, (_, at) =>
        put(at + 1, isWrong && at === 6 ? "another" : "v"),
      );
      hardState.save({ term: term(1), vote: null });
      log.append(entries);
      log.sync();
      applyAll(machine, entries.slice(0, applied));
      machine.close();
      log.close();
      hardState.close();
    }
    const { lines, code } = await check(dataDir);
    return { text: lines.join("\n").replaceAll(`${dataDir}/`, ""), code };
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}

test("nodes that have applied different parts of one log are equal", async () => {
  const { text, code } = await checked([{ applied: 12 }, { applied: 5 }, { applied: 0 }]);
  assert.is(code, 0, text);
  assert.is(text.split("\n").length, 3, text);
});

test("the one that differs from the others is named", async () => {
  const { text, code } = await checked([
    { applied: 8 },
    { applied: 10, isWrong: true },
    { applied: 10 },
  ]);
  assert.is(code, 1);
  assert.match(text, /^node-2: its data at entry 10 differs from that of node-1 and node-3; /m);
});

test("where two differ, nobody is named as wrong", async () => {
  const { text, code } = await checked([{ applied: 10 }, { applied: 10, isWrong: true }]);
  assert.is(code, 1);
  assert.match(text, /^different data at entry 10: node-1; node-2; /m);
});

test.run();
