/** Files that a person put back from another place, or that have lost their end: whole, and still wrong. */

import { copyFileSync, cpSync, mkdtempSync, readdirSync, rmSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../server/state/commands/command-header.ts";
import { index, nodeId, term, type LogEntry } from "../../server/raft/entry.ts";
import { checkGroup } from "../../storage/directory/group-check.ts";
import {
  createGroup,
  openGroup,
  type GroupFiles,
  type OpenGroup,
} from "../../storage/directory/group-files.ts";
import { setStateAside } from "../../storage/directory/set-aside.ts";
import type { Disk } from "../../storage/disk/disk.ts";
import { NodeDisk } from "../../storage/disk/node-disk.ts";
import { unknownEnd } from "../../storage/log/log-end.ts";
import { segmentName } from "../../storage/log/segment.ts";
import { KeyValueStore } from "../../storage/state/key-value-store.ts";
import { applyAll } from "./apply-all.ts";
import { driver, utf8Bytes } from "./store-scene.ts";

const disk = new NodeDisk();
const [own, other] = [7, 8];
const firstLog = `log/${segmentName(1)}`;

function put(at: number, ofTerm: number): LogEntry {
  const header = { origin: nodeId(1), runId: 1, sequence: at };
  const command = {
    op: "put",
    key: `k${at}`,
    value: utf8Bytes(`v${at}`),
    contentType: null,
  } as const;
  const data = frameCommand(header, encodeCommand(command));
  return { index: index(at), term: term(ofTerm), kind: "command", timeMs: at, data };
}

const entries = (from: number, through: number, ofTerm = 1): LogEntry[] =>
  Array.from({ length: through - from + 1 }, (_, i) => put(from + i, ofTerm));

interface Options {
  readonly owner?: number;
  readonly hasPeers?: boolean;
  readonly on?: Disk;
}

const making = (directory: string, { owner = own, on = disk }: Options) => ({
  ...{ disk: on, directory, group: 0, owner, drawSalt: () => 7 },
  logSizes: { segmentBytes: 4096, preallocateBytes: 1024 },
});

/** The last one: what an interrupted start leaves open is closed by the test. */
let machine: KeyValueStore | null = null;

const open = (directory: string, options: Options = {}): OpenGroup<KeyValueStore> =>
  openGroup({
    ...making(directory, options),
    openMachine: (path, ownership) => {
      const result = KeyValueStore.open({ driver, path, ownership });
      machine = result.ok ? result.store : null;
      return result;
    },
    setMachineAside: setStateAside,
    hasPeers: () => options.hasPeers ?? true,
  });

function opened(directory: string, options?: Options): GroupFiles<KeyValueStore> {
  const result = open(directory, options);
  if (!result.ok) throw new Error(`${result.damage.path}: ${result.damage.detail}`);
  return result.files;
}

function close({ log, hardState, ...files }: GroupFiles<KeyValueStore>): void {
  files.machine.close();
  log.close();
  hardState.close();
}

/** Appends entries up to `last`, of which five are applied. */
function write(directory: string, last: number, options?: Options): void {
  const files = opened(directory, options);
  const { log, hardState } = files;
  const { current } = hardState;
  hardState.save({ term: term(current.term + 1), vote: nodeId(1) });
  for (const entry of entries(log.lastIndex + 1, last)) log.append([entry]);
  log.sync();
  if (files.machine.applied.appliedIndex === 0) applyAll(files.machine, entries(1, 5));
  close(files);
}

function inDirectory(run: (path: string) => void): void {
  const path = mkdtempSync(join(tmpdir(), "kv-put-back-"));
  try {
    run(path);
  } finally {
    rmSync(path, { recursive: true, force: true });
  }
}

/** Two nodes with 40 entries, and the first as it was when it had 20. */
function withNodes(run: (paths: { node: string; earlier: string; foreign: string }) => void): void {
  inDirectory((path) => {
    const paths = { node: `${path}/node`, earlier: `${path}/earlier`, foreign: `${path}/foreign` };
    createGroup(making(paths.node, {}));
    write(paths.node, 20);
    cpSync(paths.node, paths.earlier, { recursive: true });
    write(paths.node, 40);
    createGroup(making(paths.foreign, { owner: other }));
    write(paths.foreign, 40, { owner: other });
    run(paths);
  });
}

/** What a start says of the damage, where nobody can give back what is lost. It changes nothing. */
function refusal(directory: string): string {
  const result = open(directory, { hasPeers: false });
  assert.not(result.ok, "the damage was not noticed");
  if (result.ok) return "";
  const { path, detail } = result.damage;
  const { findings } = checkGroup({ disk, driver, directory, group: 0, owner: own });
  assert.ok(
    findings.some((finding) => finding.path === path),
    `kv check: ${JSON.stringify(findings)}`,
  );
  return `${path.slice(directory.length + 1)}: ${detail}`;
}

/** With peers the node starts without a vote; when it is mended, nothing more is found. */
function assertMended(directory: string, pattern: RegExp): void {
  const files = opened(directory);
  assert.match(files.note.current.log ?? "", pattern);
  const { appliedIndex } = files.machine.applied;
  const { lastIndex } = files.log;
  files.log.append(entries(lastIndex + 1, lastIndex + 30, 3));
  files.hardState.save({ term: term(9), vote: null });
  files.log.sync();
  files.note.clear();
  close(files);
  const again = opened(directory, { hasPeers: false });
  assert.match(again.verdict, /^files are valid/);
  assert.ok(again.machine.applied.appliedIndex >= appliedIndex);
  close(again);
}

test("the log of another node is not taken for the node's own", () => {
  withNodes(({ node, foreign }) => {
    for (const name of readdirSync(`${foreign}/log`)) {
      copyFileSync(`${foreign}/log/${name}`, `${node}/log/${name}`);
    }
    assert.match(refusal(node), /^log\/0+1\.log: .*belongs to another node/);
    assertMended(node, /belongs to another node/);
  });
});

test("an older copy of the node's own log is missed, and so is one that was cut off", () => {
  withNodes(({ node, earlier }) => {
    copyFileSync(`${earlier}/${firstLog}`, `${node}/${firstLog}`);
    const pattern = /it ends at entry 20, but entries up to 40 were synced/;
    assert.match(refusal(node), pattern);
    assertMended(node, pattern);
  });
  withNodes(({ node }) => {
    truncateSync(`${node}/${firstLog}`, 64 + 3 * 72);
    assert.match(refusal(node), /it ends at entry \d, but/);
  });
});

test("a log without its newest file is missed", () => {
  withNodes(({ node }) => {
    write(node, 100);
    const names = readdirSync(`${node}/log`).sort();
    assert.ok(names.length > 1, `${names.length} files`);
    rmSync(`${node}/log/${names.at(-1) ?? ""}`);
    assert.match(refusal(node), /it ends at entry \d+, but entries up to 100 were synced/);
    assertMended(node, /were synced/);
  });
});

test("a log from before its end was replaced is missed, although it is longer", () => {
  withNodes(({ node }) => {
    const before = `${node}/before`;
    copyFileSync(`${node}/${firstLog}`, before);
    const files = opened(node);
    files.hardState.save({ term: term(5), vote: null });
    files.log.append(entries(30, 35, 5));
    files.log.sync();
    close(files);
    copyFileSync(before, `${node}/${firstLog}`);
    assert.match(refusal(node), /entry 35 is not the one that this node wrote/);
    assertMended(node, /entry 35/);
  });
});

test("an older log that contradicts the state is replaced, also if the newest file is missing", () => {
  withNodes(({ node, earlier }) => {
    const files = opened(node);
    files.hardState.save({ term: term(3), vote: null });
    for (const entry of entries(6, 100, 3)) files.log.append([entry]);
    files.log.sync();
    applyAll(files.machine, entries(6, 10, 3));
    close(files);
    rmSync(`${node}/log`, { recursive: true });
    cpSync(`${earlier}/log`, `${node}/log`, { recursive: true });
    assert.match(refusal(node), /were synced/);
    assertMended(node, /were synced/);
  });
});

for (const [name, pattern] of [
  ["synced", /entry 10 is not the one that this node wrote/],
  ["applied", /entry 10 is not the one that the state has applied/],
] as const) {
  test(`an older log with more files is missed by the last ${name} entry`, () => {
    withNodes(({ node }) => {
      write(node, 100);
      cpSync(`${node}/log`, `${node}/before`, { recursive: true });
      const files = opened(node);
      files.hardState.save({ term: term(5), vote: null });
      files.log.append(entries(6, 10, 3));
      files.log.sync();
      if (name === "applied") {
        applyAll(files.machine, entries(6, 10, 3));
        // As before a snapshot is installed.
        files.hardState.note?.lower(unknownEnd);
      }
      close(files);
      cpSync(`${node}/before`, `${node}/log`, { recursive: true });
      assert.match(refusal(node), pattern);
      assertMended(node, pattern);
    });
  });
}

test("term and vote of another node, or of an earlier time, are refused", () => {
  withNodes(({ node, earlier, foreign }) => {
    copyFileSync(`${foreign}/hard-state`, `${node}/hard-state`);
    assert.match(refusal(node), /^hard-state: it belongs to another node/);
    copyFileSync(`${earlier}/hard-state`, `${node}/hard-state`);
    assert.match(refusal(node), /^hard-state: it is older than/);
    assert.not.ok(open(node).ok, "with peers, too: nobody can tell what it has promised");
  });
});

test("the state of another node is made anew", () => {
  withNodes(({ node, foreign }) => {
    copyFileSync(`${foreign}/state.sqlite`, `${node}/state.sqlite`);
    const { findings } = checkGroup({ disk, driver, directory: node, group: 0, owner: own });
    assert.match(findings[0]?.detail ?? "", /belongs to another node/);
    const files = opened(node);
    assert.match(files.note.current.state ?? "", /belongs to another node/);
    assert.is(files.note.current.log, null);
    close(files);
  });
});

test("without the note of what was synced the log's end cannot be vouched for", () => {
  withNodes(({ node }) => {
    rmSync(`${node}/synced`);
    assert.match(refusal(node), /^synced: it is missing: without it/);
    const files = opened(node);
    assert.is(files.log.lastIndex, 40);
    assert.match(files.note.current.log ?? "", /synced: it is missing/);
    close(files);
    assertMended(node, /synced: it is missing/);
  });
});

// ------------------------------------------------------------------ upgrades

/** As the version before wrote it: no file names its owner, and there is no note. */
function makeFormat1(directory: string): void {
  createGroup(making(directory, { owner: 0 }));
  write(directory, 100, { owner: 0 });
  rmSync(`${directory}/synced`);
}

test("files of format 1 are taken over once", () => {
  inDirectory((path) => {
    const [node, before] = [`${path}/node`, `${path}/before`];
    makeFormat1(node);
    cpSync(node, before, { recursive: true });
    assert.equal(checkGroup({ disk, driver, directory: node, group: 0, owner: own }).findings, []);
    const files = opened(node, { hasPeers: false });
    assert.match(files.verdict, /^files are valid: term 1, log 1 to 100, applied 5/);
    close(files);
    copyFileSync(`${before}/${firstLog}`, `${node}/${firstLog}`);
    assert.match(refusal(node), /from before this node's upgrade/);
  });
});

/** Fails in the place of the `at`th removal, rename or sync. */
function failingDisk(at: number): Disk {
  let changes = 0;
  const count = (): void => {
    if (++changes === at) throw new Error("interrupted");
  };
  return new Proxy(disk, {
    get: (target, name: keyof Disk) => (first: string, mode: never) => {
      if (name === "rename" || name === "remove" || name === "syncDirectory") count();
      const result = (target[name] as (...given: unknown[]) => unknown)(first, mode);
      if (name !== "open") return result;
      const file = result as ReturnType<Disk["open"]>;
      const sync = file.sync.bind(file);
      return Object.assign(file, { sync: () => (count(), sync()) });
    },
  });
}

test("an upgrade that was interrupted at any change of a file goes on at the next start", () => {
  inDirectory((path) => {
    makeFormat1(`${path}/before`);
    const node = `${path}/node`;
    let isInterrupted = true;
    for (let at = 1; isInterrupted; at++) {
      rmSync(node, { recursive: true, force: true });
      cpSync(`${path}/before`, node, { recursive: true });
      try {
        close(opened(node, { on: failingDisk(at) }));
        isInterrupted = false;
        assert.ok(at > 8, `${at} changes`);
      } catch (error) {
        assert.match(String(error), /interrupted/);
        machine?.close();
      }
      const files = opened(node, { hasPeers: false });
      assert.match(files.verdict, /^files are valid: term 1, log 1 to 100, applied 5/);
      assert.equal(files.log.entries(index(1), index(100), Infinity), entries(1, 100));
      close(files);
    }
  });
});

test.run();
