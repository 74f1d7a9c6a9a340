/** More kinds of damage than `damage.test.ts` has: every file of a node, and several nodes at once. */

import { rmSync, statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import {
  assertRefusal,
  assertTold,
  copies,
  filledCluster,
  filledRows,
  filledValue,
  healsAfter,
  isWhole,
} from "./damage-scene.ts";
import { NoAnswer } from "./http.ts";
import {
  cut,
  databaseFile,
  filesOf,
  flipInFile,
  flipAll,
  hardStateFile,
  keepCopy,
  logFile,
  offsetsOf,
  usedBytes,
} from "./node-files.ts";
import { loadSqlite } from "../../storage/sqlite/open.ts";
import { openSchema, prepareSaveMeta, saveMeta } from "../../storage/tables/schema.ts";
import { scenario } from "./scope.ts";
import { throughout, until } from "./wait.ts";

/** The same for damage that nobody can mend: it must refuse, and the others go on. */
async function refusesAfter(damage: (node: ClusterNode) => string): Promise<void> {
  await filledCluster().whole();
  const [node] = await filledCluster().followers();
  assert.ok(node);
  await node.stop();
  const restore = keepCopy(node, copies);
  const file = damage(node);
  node.start();
  await until(`node ${node.id} refuses`, formationMs, () => !node.isRunning);
  assertRefusal(node, file);
  for (const other of filledCluster().running) await other.mustPut("meanwhile", basename(file));
  // It has done nothing since, so its files of before are still its own.
  restore();
  node.start();
  await filledCluster().whole();
  await filledCluster().assertSameState();
}

scenario("a bit in the first bytes of the log", async () => {
  await healsAfter((node) => {
    const file = filesOf(node, logFile).sort()[0] ?? "";
    flipInFile(file, 1);
    return file;
  });
});

for (const killed of [false, true]) {
  scenario(
    `a bit in the last entry of the log of a ${killed ? "killed" : "stopped"} node`,
    async () => {
      const last = `the last value before ${killed ? "a kill" : "a stop"}`;
      await filledCluster().node(1).mustPut("last", last);
      await filledCluster().assertSameState();
      const flipLast = (node: ClusterNode): string => {
        const file = filesOf(node, logFile).sort().at(-1) ?? "";
        const [offset = 0] = offsetsOf(file, last);
        assert.ok(offset > 0, "the log holds the value as it is");
        flipInFile(file, offset);
        return file;
      };
      await healsAfter(flipLast, { killed, votes: killed });
      for (const node of filledCluster().nodes) assert.is((await node.get("last")).text, last);
    },
  );
}

scenario("a log cut in the middle", async () => {
  const cutLog = (node: ClusterNode): string => {
    const [file = ""] = filesOf(node, logFile);
    cut(file, Math.floor(usedBytes(file) / 2));
    return file;
  };
  await healsAfter(cutLog, { votes: true });
});

scenario("a log file that is gone", async () => {
  await healsAfter((node) => {
    const [file = ""] = filesOf(node, logFile);
    rmSync(file);
    // Which files there should be is what is lost with them.
    return dirname(file);
  });
});

scenario("a hard state of which nothing is left", async () => {
  await refusesAfter((node) => {
    const [file = ""] = filesOf(node, hardStateFile);
    flipAll(file);
    return file;
  });
});

scenario("a hard state that is gone", async () => {
  await refusesAfter((node) => {
    const [file = ""] = filesOf(node, hardStateFile);
    rmSync(file);
    return file;
  });
});

scenario("a database whose first page is nonsense", async () => {
  await healsAfter((node) => {
    const [file = ""] = filesOf(node, databaseFile);
    flipAll(file, 0, 100);
    return file;
  });
});

scenario("a database with a key changed, that nobody asks for", async () => {
  await filledCluster().whole();
  const [node] = await filledCluster().followers();
  assert.ok(node);
  await node.stop();
  const [file = ""] = filesOf(node, databaseFile);
  const [offset = 0] = offsetsOf(file, "row-55value-55-");
  assert.ok(offset > 0, "key and value stand side by side");
  flipInFile(file, offset + 5);
  node.start();
  await until("it finds it", formationMs, () => {
    assertTold(node, file);
    return true;
  });
  await until("it is whole", formationMs, () => isWhole(node));
  assert.is((await node.get("row-55", "local")).text, filledValue(55));
  await filledCluster().assertSameState();
});

scenario("a database that is gone", async () => {
  const remove = (node: ClusterNode): string => {
    const [file = ""] = filesOf(node, databaseFile);
    rmSync(file);
    rmSync(`${file}-wal`, { force: true });
    rmSync(`${file}-shm`, { force: true });
    return file;
  };
  await healsAfter(remove);
});

scenario("a write-ahead log of the database with nonsense in it", async () => {
  const walOf = (node: ClusterNode): string => filesOf(node, /-wal$/)[0] ?? "";
  await healsAfter(
    (node) => {
      const file = walOf(node);
      const middle = Math.floor(statSync(file).size / 2);
      flipAll(file, middle, middle + 100);
      return file;
    },
    {
      killed: true,
      // A checkpoint in a quiet moment empties it.
      before: (node) =>
        until("there is something in it", formationMs, async () => {
          for (let row = 0; row < 30; row++) await node.mustPut(`row-${row}`, filledValue(row));
          return statSync(walOf(node)).size > 1_000;
        }),
      // What SQLite leaves out is applied again.
      told: () => Promise.resolve(),
    },
  );
});

scenario("a log directory that is gone", async () => {
  const removeLog = (node: ClusterNode): string => {
    const directory = dirname(filesOf(node, logFile)[0] ?? "");
    rmSync(directory, { recursive: true });
    return directory;
  };
  await healsAfter(removeLog, { votes: true });
});

scenario("damage in log and database at once", async () => {
  await healsAfter((node) => {
    const [log = ""] = filesOf(node, logFile);
    flipInFile(log, Math.floor(usedBytes(log) / 2));
    const [database = ""] = filesOf(node, databaseFile);
    flipAll(database, 0, 100);
    return database;
  });
});

scenario("a leader that is damaged comes back as a follower", async () => {
  await filledCluster().whole();
  const leader = await filledCluster().leader();
  await leader.kill();
  const [file = ""] = filesOf(leader, logFile);
  flipInFile(file, Math.floor(usedBytes(file) / 2));
  leader.start();
  await until("it is whole", formationMs, () => isWhole(leader));
  for (let row = 0; row < filledRows; row += 7) {
    assert.is((await leader.get(`row-${row}`)).text, filledValue(row));
  }
  await filledCluster().assertSameState();
});

scenario("with all logs damaged, the nodes wait and say what to do", async (scope) => {
  const lost = await Cluster.start(scope);
  for (let row = 0; row < 20; row++) await lost.node(1).mustPut(`row-${row}`, filledValue(row));
  await lost.assertSameState();
  await lost.killAll();
  const restores = lost.nodes.map((node) => keepCopy(node, scope.temporaryDirectory()));
  for (const node of lost.nodes) {
    const [file = ""] = filesOf(node, logFile);
    flipInFile(file, offsetsOf(file, "value-19-").at(-1) ?? 0);
  }
  lost.startAll();
  await throughout(4_000, async () => {
    for (const node of lost.nodes) {
      const status = await node.status().catch(() => null);
      assert.ok(node.isRunning);
      assert.is(status?.leaderId ?? null, null);
    }
  });
  for (const node of lost.nodes) {
    await until(
      "it says what is damaged",
      formationMs,
      async () => (await node.status()).mending?.log,
    );
    assert.match(node.process.stderr, /copies of all directories/);
    const answer = await node.get("row-1");
    assert.is(answer.status, 503);
    assert.match(answer.text, /lost log entries/);
  }
  await lost.killAll();
  for (const restore of restores.slice(1)) restore();
  lost.startAll();
  await lost.whole();
  await until("the first is whole", formationMs, () => isWhole(lost.node(1)));
  for (const node of lost.nodes) assert.is((await node.get("row-19")).text, filledValue(19));
});

scenario("a single node makes a damaged database anew from its log", async (scope) => {
  const alone = await Cluster.start(scope, { size: 1 });
  const node = alone.node(1);
  for (let row = 0; row < 20; row++) await node.mustPut(`row-${row}`, filledValue(row));
  await node.stop();
  const [file = ""] = filesOf(node, databaseFile);
  flipAll(file, 0, 100);
  node.start();
  await until("it is whole", formationMs, () => isWhole(node));
  for (let row = 0; row < 20; row++)
    assert.is((await node.get(`row-${row}`)).text, filledValue(row));
});

scenario(
  "a node whose state differs from the majority's is named by all, and made anew",
  async () => {
    const driver = await loadSqlite();
    await healsAfter(
      (node) => {
        const [file = ""] = filesOf(node, databaseFile);
        const database = driver.open(file);
        const meta = openSchema(database);
        saveMeta(prepareSaveMeta(database), { ...meta, entryChain: (meta.entryChain ^ 1) >>> 0 });
        database.close();
        return file;
      },
      {
        told: ({ id }) =>
          until(`every node names node ${id}`, formationMs, () =>
            filledCluster().nodes.every(({ process }) =>
              process.stderr.includes(`the state of node ${id} at entry`),
            ),
          ),
      },
    );
    await until("all nodes are equal again", formationMs, async () => {
      const statuses = await Promise.all(filledCluster().nodes.map((node) => node.status()));
      return statuses.every(({ differing, mending }) => differing.length === 0 && mending === null);
    });
  },
);

scenario(
  "a node that lost synced entries does not vote others' acknowledged writes away",
  async (scope) => {
    const fresh = await Cluster.start(scope);
    await fresh.node(1).mustPut("early", "x");
    const [absent, damaged] = await fresh.followers();
    assert.ok(absent && damaged);
    const third = await fresh.leader();
    await absent.kill();
    for (let row = 0; row < 50; row++) await third.mustPut(`late-${row}`, filledValue(row));
    await fresh.assertSameState();
    await Promise.all([third.kill(), damaged.kill()]);
    const file = filesOf(damaged, logFile).sort().at(-1) ?? "";
    const [offset = 0] = offsetsOf(file, "value-0-");
    assert.ok(offset > 0, "the log holds the value as it is");
    flipInFile(file, offset);
    // Otherwise it would still know from there what it has lost.
    rmSync(filesOf(damaged, databaseFile)[0] ?? "");
    // Together these two would be a majority that knows nothing of the later writes.
    for (const node of [absent, damaged]) node.start();
    await throughout(5_000, async () => {
      for (const node of fresh.running) {
        const answer = await node.get("late-49").catch((error: unknown) => {
          if (error instanceof NoAnswer) return null;
          throw error;
        });
        if (answer?.status === 200) assert.is(answer.text, filledValue(49));
        else assert.is.not(answer?.status, 404, `node ${node.id} has voted the write away`);
      }
    });
    third.start();
    await fresh.leader(formationMs);
    for (let row = 0; row < 50; row++) {
      assert.is((await third.get(`late-${row}`)).text, filledValue(row));
    }
  },
);

test.run();
