/** The lock of a node's directory, against this process and against another one. */

import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startNode } from "../../../node/start-node.ts";
import { DirectoryLock } from "../../../storage/directory/directory-lock.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { SqliteError } from "../../../storage/sqlite/port.ts";
import { until } from "../../e2e/wait.ts";
import { skipped } from "../../harness/skipped.ts";

const driver = await loadSqlite();
const holderPath = fileURLToPath(new URL("lock-holder.ts", import.meta.url));
const holder = "Deno" in globalThis ? ["run", "--allow-all", holderPath] : [holderPath];

async function withDirectory(run: (directory: string) => void | Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "kv-lock-"));
  try {
    await run(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function locked(directory: string): DirectoryLock {
  const lock = DirectoryLock.acquire(driver, directory);
  if (lock === null) throw new Error("the lock is held");
  return lock;
}

/** Starts another process on this runtime and waits for what it says of the lock. */
async function startHolder(
  directory: string,
  ...mode: ("nobody" | "sqlite")[]
): Promise<{ child: ChildProcess; said: string }> {
  const args = [...holder, directory, ...mode];
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
  const said = await new Promise<string>((resolve, reject) => {
    child.stdout?.once("data", (data: Uint8Array) => resolve(String(data).trim()));
    child.once("error", reject);
    child.once("exit", (code) => reject(new Error(`the other process ended with ${code}`)));
  });
  return { child, said };
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null) return;
  const exited = once(child, "exit");
  child.kill("SIGKILL");
  await exited;
}

test("a locked directory is held against a second lock in the same process", async () => {
  await withDirectory((directory) => {
    const lock = locked(directory);
    assert.is(DirectoryLock.acquire(driver, directory), null);
    lock.release();
  });
});

test("a released lock can be taken again at once", async () => {
  await withDirectory((directory) => {
    locked(directory).release();
    locked(directory).release();
  });
});

test("being refused does not weaken the lock", async () => {
  await withDirectory((directory) => {
    const lock = locked(directory);
    for (let i = 0; i < 3; i++) assert.is(DirectoryLock.acquire(driver, directory), null);
    lock.release();
  });
});

test("the lock is one file and does not touch its neighbours", async () => {
  await withDirectory((directory) => {
    const lock = locked(directory);
    assert.equal(readdirSync(directory), ["lock"]);
    lock.release();
  });
});

test("a lock file that is no file of ours is an error and not a free lock", async () => {
  await withDirectory((directory) => {
    writeFileSync(join(directory, "lock"), "somebody else's notes. ".repeat(100));
    assert.throws(
      () => DirectoryLock.acquire(driver, directory),
      (error: unknown) => error instanceof SqliteError && error.isDamage,
    );
    assert.ok(existsSync(join(directory, "lock")));
  });
});

test("another process is kept out", async () => {
  await withDirectory(async (directory) => {
    const lock = locked(directory);
    const { child, said } = await startHolder(directory);
    await kill(child);
    assert.is(said, "held");
    lock.release();
  });
});

test("a copy of the files leaves the directory locked, and is not locked itself", async () => {
  await withDirectory((directory) =>
    withDirectory(async (copy) => {
      const lock = locked(directory);
      lock.guard();
      assert.ok(lock.survivesReads);
      cpSync(directory, copy, { recursive: true });
      readFileSync(join(directory, "lock"));
      assert.is(DirectoryLock.acquire(driver, directory), null);
      const others = [await startHolder(directory), await startHolder(copy)];
      for (const { child } of others) await kill(child);
      assert.equal(
        others.map(({ said }) => said),
        ["held", "locked"],
      );
      lock.release();
    }),
  );
});

/** A node on Deno does not read `/proc`, and so never takes the lock again. */
function onLinux(name: string, run: () => Promise<void>): void {
  if ("Deno" in globalThis) return;
  test(name, () => (process.platform === "linux" ? run() : skipped("it reads /proc")));
}

onLinux("after each read, the lock against processes without flock is regained", async () => {
  await withDirectory(async (directory) => {
    const lock = locked(directory);
    lock.guard();
    for (let read = 0; read < 2; read++) {
      readFileSync(join(directory, "lock"));
      assert.ok(lock.confirm());
      const { child, said } = await startHolder(directory, "sqlite");
      await kill(child);
      assert.is(said, "SQLITE_BUSY");
    }
    assert.ok(lock.confirm());
    lock.release();
    assert.equal(readdirSync(directory), ["lock"]);
  });
});

test("a process that has taken the lost lock is noticed after its end", async () => {
  await withDirectory(async (directory) => {
    const lock = locked(directory);
    lock.guard();
    readFileSync(join(directory, "lock"));
    assert.ok(lock.confirm());
    readFileSync(join(directory, "lock"));
    await kill((await startHolder(directory, "sqlite")).child);
    assert.not.ok(lock.confirm());
    lock.release();
  });
});

test("a node acknowledges no write after another process has taken the lost lock", async () => {
  await withDirectory(async (dataDir) => {
    const node = await startNode({ single: true, dataDir, log() {} });
    await node.kv.put("before", "1");
    const [directory, saidPath] = [join(dataDir, "node-1"), join(dataDir, "said")];
    readFileSync(join(directory, "lock"));
    const child = spawn(process.execPath, [...holder, directory, "sqlite"], {
      stdio: ["ignore", openSync(saidPath, "w"), "inherit"],
    });
    try {
      // The thread stays busy, as during a long copy.
      for (const endMs = Date.now() + 120_000; readFileSync(saidPath, "utf8") !== "locked\n";)
        assert.ok(Date.now() < endMs, "the other process gets the lock");
      assert.is(
        await node.kv
          .put("after", "1", { signal: AbortSignal.timeout(1_000) })
          .catch(() => "failed"),
        "failed",
      );
      assert.match(await node.failed.catch(String), /another process has locked/);
    } finally {
      await kill(child);
      await node.stop();
    }
  });
});

test("the end of a worker frees its lock", async () => {
  await withDirectory(async (directory) => {
    const worker = new Worker(new URL("lock-worker.ts", import.meta.url), {
      workerData: directory,
    });
    assert.equal(await once(worker, "message"), [true]);
    assert.is(DirectoryLock.acquire(driver, directory), null);
    await worker.terminate();
    await until("another process gets the lock", 2_000, async () => {
      const { child, said } = await startHolder(directory);
      await kill(child);
      return said === "locked";
    });
    locked(directory).release();
  });
});

test("a lock file that may be read and not written is refused, and not taken for a lock", async () => {
  await withDirectory(async (directory) => {
    locked(directory).release();
    chmodSync(directory, 0o755);
    chmodSync(join(directory, "lock"), 0o444);
    const { child, said } = await startHolder(directory, "nobody");
    await kill(child);
    assert.is(said, "SQLITE_READONLY");
  });
});

test("kill -9 of the holder frees the lock", async () => {
  await withDirectory(async (directory) => {
    const { child, said } = await startHolder(directory);
    try {
      assert.is(said, "locked");
      assert.is(DirectoryLock.acquire(driver, directory), null);
    } finally {
      await kill(child);
    }
    locked(directory).release();
  });
});

test("who may only read sees whether it is held", async () => {
  await withDirectory((directory) => {
    const lock = locked(directory);
    assert.is(DirectoryLock.isHeld(driver, directory), true);
    lock.release();
    assert.is(DirectoryLock.isHeld(driver, directory), false);
  });
});

test.run();
