/** A token gets no right by mistake, costs no work without a right, and is shown as it is. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { scenario, type Scope } from "./scope.ts";
import { scripts } from "./shell-scripts.ts";
import { until } from "./wait.ts";

/** The node has the keyspace `shop`, and the token `ops` with `admin`. */
async function scene(scope: Scope) {
  const cluster = await Cluster.start(scope, { size: 1 });
  const node = cluster.node(1);
  const script = scripts(scope, `127.0.0.1:${node.httpPort}`);
  const directory = scope.temporaryDirectory();
  await script(
    `$kv keyspace create shop --replicas 1 && $kv token create ops --admin --out ${directory}/ops`,
  );
  const admin = readFileSync(join(directory, "ops"), "utf8").trim();
  const post = (path: string, body: string, token = admin) => {
    const headers = { "Content-Type": "application/json", Authorization: `Bearer ${token}` };
    return node.ask("POST", path, { headers, body });
  };
  return {
    post,
    /** `line` is a method and a path below `/v1` of the keyspace at `base`. */
    ask: (base: string, line: string, body: string, token = admin) => {
      const [method = "", path] = line.split(" ");
      const headers = { "Content-Type": "application/json", Authorization: `Bearer ${token}` };
      return node.ask(method, `${base}/v1${path}`, { headers, ...(body !== "" && { body }) });
    },
    secret: join(cluster.dataDirectory, "node-1/owner-secret"),
    make: (rights: object) => post("/v1/tokens", JSON.stringify({ name: "t", rights })),
    /** Runs a command with the token in a file that `--out` has written. */
    run: (words: string, file = "ops") =>
      script(`cd ${directory} && $kv ${words} --token-file ${file}`),
    script,
  };
}

scenario("in the JSON of rights, only true allows all keys", async (scope) => {
  const { make, run } = await scene(scope);
  for (const [rights, field] of [
    [{ write: [""] }, "rights.write[0]"],
    [{ watch: ["a/", ""] }, "rights.watch[1]"],
    [{ keyspaces: { shop: { read: [""] } } }, "rights.keyspaces.shop.read[0]"],
  ] as const) {
    const refused = await make(rights);
    assert.equal([refused.status, refused.json()["field"]], [400, field]);
  }
  assert.is((await make({ write: true, keyspaces: { shop: { read: true } } })).status, 201);
  assert.match((await run("token list")).out, "write all keys, read all keys in shop");
});

scenario(
  "a token ends no key or lock that only another token of its name may write",
  async (scope) => {
    const { make, ask } = await scene(scope);
    for (const base of ["", "/keyspaces/shop"]) {
      const tokenFor = async (...write: string[]) =>
        String((await make(base ? { keyspaces: { shop: { write } } } : { write })).json()["token"]);
      const [wide, narrow] = [await tokenFor("a/", "b/"), await tokenFor("a/")];
      const status = async (line: string, token?: string) =>
        (await ask(base, line, "", token)).status;
      const granted = async (path: string, body: object = { ttl: "1h" }) => {
        const { id, lease } = (await ask(base, `POST ${path}`, JSON.stringify(body), wide)).json();
        return Number(id ?? lease);
      };

      const [withKey, withLock] = [await granted("/leases"), await granted("/leases")];
      const ofLock = await granted("/locks/a/l");
      await granted("/locks/b/l", { lease: withLock });
      assert.is(await status(`PUT /kv/b/1?lease=${withKey}`, wide), 201);
      assert.is(await status(`PUT /kv/b/2?lease=${ofLock}`, wide), 201);
      const ends = [`/leases/${withKey}`, `/leases/${withLock}`, `/locks/a/l?token=${ofLock}`];
      for (const end of ends) assert.is(await status(`DELETE ${end}`, narrow), 403, end);
      assert.equal([await status("GET /kv/b/1"), await status("GET /kv/b/2")], [200, 200]);
      assert.is(await status(`POST /leases/${withKey}/keepalive`, narrow), 200);
      for (const end of ends) assert.is(await status(`DELETE ${end}`, wide), 200, end);

      // A replacement ends a lease with keys that it may write, and with those that an admin has attached.
      const shared = await granted("/locks/a/l");
      assert.is(await status(`PUT /kv/a/1?lease=${shared}`, wide), 201);
      assert.is(await status(`PUT /kv/c/1?lease=${shared}`), 201);
      assert.is(await status(`DELETE /locks/a/l?token=${shared}`, narrow), 200);
      assert.equal([await status("GET /kv/a/1"), await status("GET /kv/c/1")], [404, 404]);
    }
  },
);

scenario("a token without a right of the needed kind gets no long body parsed", async (scope) => {
  const { make, post } = await scene(scope);
  const broken = `${" ".repeat(2_000)}{\n`;
  const paths = ["/v1/txn", "/v1/batch/read", "/v1/jobs/q/signal", "/v1/series", "/v1/batch"];
  for (const [rights, statuses] of [
    [{ watch: ["a/"] }, [403, 403, 403, 403, 403, 403, 403]],
    [{ read: ["a/"] }, [400, 400, 403, 403, 403, 403, 403]],
    [{ write: ["a/"] }, [400, 400, 400, 400, 400, 403, 403]],
    [{ monitor: true, keyspaces: { shop: { read: ["a/"] } } }, [403, 403, 403, 403, 403, 403, 400]],
  ] as const) {
    const token = String((await make(rights)).json()["token"]);
    const asked = [...paths, "/v1/tokens", "/keyspaces/shop/v1/txn"];
    const answers = await Promise.all(asked.map((path) => post(path, broken, token)));
    assert.equal(
      answers.map(({ status }) => status),
      statuses,
      JSON.stringify(rights),
    );
  }
  const reading = `${" ".repeat(2_000)}{"then": [{"op": "get", "key": "a/1"}]}`;
  for (const rights of [{ read: ["a/"] }, { backup: true }]) {
    const token = String((await make(rights)).json()["token"]);
    assert.is((await post("/v1/txn", reading, token)).status, 200);
  }
});

scenario("rights in a deleted keyspace are shown as such", async (scope) => {
  const { run } = await scene(scope);
  const create = (file: string) => run(`token create web --keyspace shop --write a/ --out ${file}`);
  await create("former");
  assert.match((await run("token whoami", "former")).out, "write a/ in shop, until");
  for (const words of [
    "keyspace delete shop --confirm shop",
    "keyspace create shop --replicas 1",
  ]) {
    const { code, err } = await run(words);
    assert.is(code, 0, err);
    assert.match((await run("token whoami", "former")).out, "write a/ in shop (deleted), until");
    assert.match((await run("token list")).out, "in shop (deleted)");
  }
  await create("later");
  assert.match((await run("token whoami", "later")).out, "write a/ in shop, until");
});

scenario(
  "the last lasting admin stays, and health reports a cluster without tokens",
  async (scope) => {
    const { run, script, secret } = await scene(scope);
    await run("token create first --admin --ttl 1h --out first");
    assert.match((await run("token revoke ops")).err, /expires within a day.*--force/);
    assert.is((await run("token revoke ops --force")).code, 0);
    await run("token create second --admin --ttl 1h --out second", "first");
    assert.is((await run("token revoke first", "first")).code, 0);
    assert.not.match((await script("$kv health")).err, "warning");
    await run("token revoke second --force", "second");
    assert.match((await script("$kv get k")).err, /has no valid token.*owner-secret/);
    await until("health warns", 20_000, async () =>
      (await script("$kv health")).err.includes("warning"),
    );
    await script(`$kv token create ops --admin --secret-file ${secret} --out ops`);
    await until(
      "the warning ends",
      20_000,
      async () => !(await script("$kv health")).err.includes("warning"),
    );
  },
);

test.run();
