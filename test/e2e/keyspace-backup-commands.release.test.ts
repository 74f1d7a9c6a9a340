/** The commands for backups with keyspaces, as a shell runs them. */

import { readdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";

scenario(
  "a keyspace is restored from a backup, and wrong commands say what to do",
  async (scope) => {
    const cluster = await Cluster.start(scope);
    const directory = scope.temporaryDirectory();
    const at = `--endpoints 127.0.0.1:${(await cluster.whole()).httpPort}`;
    const kv = async (line: string, code: number) => {
      const command = [...commandLineOf("executable"), ...line.split(" ")];
      const child = new KvProcess(scope, { name: line, command, directory });
      assert.is((await child.endsWithin(30_000)).code, code, `${line}: ${child.stderr}`);
      return child.stdout + child.stderr;
    };
    await kv(`keyspace create mail ${at}`, 0);
    await kv(`put k v --keyspace mail ${at}`, 0);
    assert.match(await kv(`backup all ${at}`, 0), /^keyspace mail: 1 row, as of entry \d+$/m);
    assert.match(await kv(`backup none --keyspace Mail ${at}`, 2), /is not the name of a keyspace/);
    assert.match(await kv(`import all ${at}`, 2), /is a backup of kv/);
    assert.match(await kv(`keyspace restore mail ${at}`, 2), /add --from-node ID/);
    assert.match(await kv(`keyspace restore mail --file all --from-node 1 ${at}`, 2), /use one/);
    assert.match(await kv(`keyspace restore mail --file all ${at}`, 1), /delete it first/);
    await kv(`keyspace restore copy --file all --from-keyspace mail ${at}`, 0);
    assert.is((await kv(`get k --keyspace copy ${at}`, 0)).trim(), "v");
    assert.equal(readdirSync(directory), ["all"]);
  },
);

test.run();
