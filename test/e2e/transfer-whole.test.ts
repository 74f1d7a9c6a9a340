/** An export and an import are whole, or fail. Each refusal stands beside the input that must pass. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { denoWriteBytes } from "../../client/deno/atomic-write.ts";
import { must } from "../../server/base/assert.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, shared, type Scope } from "./scope.ts";
import { commandMs, scripts } from "./shell-scripts.ts";
import { until } from "./wait.ts";

const cluster = shared((scope) => Cluster.start(scope, { size: 1 }));

function setUp(scope: Scope) {
  const endpoint = `127.0.0.1:${cluster().node(1).httpPort}`;
  const kv = connect(endpoint);
  scope.onEnd(() => kv.close());
  const script = scripts(scope, endpoint);
  const run = async (text: string): Promise<string> => {
    const { code, out, err } = await script(text);
    return `${code} ${out}${err}`;
  };
  const keysOf = (prefix: string) => Array.fromAsync(kv.keys({ prefix }));
  return { kv, run, keysOf };
}

scenario("an import keeps a newer value and fails, and an equal value passes", async (scope) => {
  const { kv, run } = setUp(scope);
  for (const key of ["new/a", "new/b"]) await kv.put(key, "old");
  assert.match(await run("$kv export new/ > file; $kv import file"), /^0 imported 2 keys/);
  await kv.put("new/a", "newer");
  assert.match(
    await run("$kv import file"),
    /^1 kv: 1 key exists .*: new\/a \(value\)\n.*--replace/,
  );
  assert.match(await run("$kv import file --if-absent"), /^0 imported 0 keys/);
  assert.is((await kv.get("new/a"))?.text(), "newer");
  assert.match(await run("$kv import file --replace"), /^0 imported 2 keys/);
  assert.is((await kv.get("new/a"))?.text(), "old");
  const twice = (second: number) => run(`printf 'key,value\\nr,1\\nr,${second}' | $kv import`);
  assert.match(await twice(2), /^1 .*1 key exists .*: r \(value\)\n/s);
  assert.match(await twice(1), /^0 /);
  assert.match(await run(`echo '{"m":1,"m":2}' | $kv import`), /^2 .*repeats the key m/);
  const expiring = `echo '{"key":"r","value":"1","ttl":"1h"}' | $kv import`;
  assert.match(await run(expiring), /^1 .*: r \(expiry\)\n/s);
  const typed = `echo '{"key":"new/a","value":"x","contentType":"text/html"}' | $kv import`;
  assert.match(await run(typed), /^1 .*: new\/a \(value, content type\)\n/s);
});

scenario("a repeated import adds only the jobs that are missing", async (scope) => {
  const { kv, run, keysOf } = setUp(scope);
  await Promise.all(Array.from({ length: 300 }, (_, at) => kv.jobs("once").add(`${at}`)));
  await run("$kv export once/ > jobs");
  // An interrupted import has stored all values, but only some states.
  assert.match(await run("sed 201,300d jobs | $kv import --prefix b --partial"), /^0 /);
  const jobs = kv.jobs("bonce");
  await must(await jobs.take(), "the job is due").finish();
  for (const command of ["$kv import jobs", "cat jobs | $kv import --replace"]) {
    assert.match(await run(`${command} --prefix b`), /^0 .*1 job was skipped/s);
    assert.equal([(await jobs.status()).due, (await keysOf("bonce/job/")).length], [299, 0]);
  }
  assert.match(await run("$kv export bonce/ > copy"), "(598 keys)");
  assert.match(await run("$kv import jobs --prefix b --again"), /^0 imported 2 keys/);
});

scenario("a newer export of a queue adds only its new jobs", async (scope) => {
  const { kv, run } = setUp(scope);
  const [source, target] = [kv.jobs("grown"), kv.jobs("bgrown")];
  const copy = (flags = "") => run(`$kv export grown/ 2> log | $kv import --prefix b ${flags}`);
  const failFirst = async () => must(await source.take(), "the job is due").fail("no route");
  await kv.put("bgrown/imported/by", "a user");
  await source.add("1", { retry: [] });
  await source.add("2", { id: "chosen", retry: [] });
  assert.match(await copy(), /^0 /);
  for (const _ of [1, 2]) await must(await target.take(), "the job is due").finish();
  // The target forgets the chosen id.
  await run("$kv delrange bgrown/job/ --queues delete");
  await failFirst();
  await source.add("3");
  assert.match(await copy(), /^0 imported 2 keys\n.*2 jobs were skipped/);
  // The program may have added another job with this id.
  await failFirst();
  assert.match(await copy(), /^1 .*queue bgrown\/failed with the id chosen.*--if-absent.*--again/);
  assert.match(await copy("--if-absent"), /^0 imported 0 keys/);
  assert.equal(await target.count(), { due: 1, later: 0 });
});

scenario("a newer export of a kind adds no message twice", async (scope) => {
  const { kv, run, keysOf } = setUp(scope);
  const addAlarm = async (name: string) => {
    await kv.put(`show///due.call.00000000000001{show/a}/alarm/${name}`, "{}");
    await kv.put(`show///{show/a}/alarm/${name}`, "{}");
  };
  await addAlarm("x");
  await run("$kv export show/ > older");
  await addAlarm("y");
  await run("$kv export show/ > newer; $kv delrange show/");
  assert.match(await run("$kv import older"), /^0 imported 2 keys/);
  await run("$kv delrange show///due; $kv delrange 'show///{'");
  for (const input of ["older", "newer", "< newer"])
    assert.match(await run(`$kv import ${input}`), /^1 .*kind show.*--only-calls.*--again/);
  assert.equal(await keysOf("show/"), ["show///imported"]);
  assert.match(await run("$kv import older --only-calls"), /^0 imported 1 key/);
  assert.match(await run("$kv import newer --again"), /^0 imported 4 keys/);
});

scenario("an empty value of a flag, and an empty prefix, are errors", async (scope) => {
  const { kv, run } = setUp(scope);
  await run(`echo '{"key":"unset","value":"1"}' > file`);
  for (const flag of ["prefix", "key", "value", "columns", "ttl-column", "database"])
    assert.match(await run(`$kv import file --${flag} ""`), `2 kv: --${flag} is empty`);
  assert.is(await kv.get("unset"), undefined);
  for (const words of ['""', '--after ""'])
    assert.match(await run(`$kv export ${words}`), /^2 kv: .* is empty/);
  assert.match(await run("$kv import file"), /^0 imported 1 key/);
});

scenario("an empty input is an error, but an export without keys is not", async (scope) => {
  const { run } = setUp(scope);
  for (const command of ["$kv export --wrong 2> log | $kv import", ": > file; $kv import file"])
    assert.match(await run(command), /^2 kv: .* is empty; .*--partial/);
  assert.match(await run("$kv import file --partial"), /^0 imported 0 keys/);
  assert.match(await run("$kv export none/ | $kv import"), /^0 imported 0 keys/);
  await run("$kv index create keyless/ a; $kv export keyless/ > file");
  assert.match(await run("$kv import file --prefix 1"), /^0 imported 0 keys/);
  assert.match(await run("cat file file | $kv import --prefix 2"), /^0 imported 0 keys/);
  for (const prefix of [1, 2])
    assert.match(await run(`$kv index create ${prefix}keyless/ a`), /^0 exists/);
});

scenario(
  "an import builds unique indexes after its keys, and fails at a duplicate",
  async (scope) => {
    const { kv, run, keysOf } = setUp(scope);
    for (const name of ["ada", "bob"])
      await kv.put(`one/${name}`, `{"mail":"${name}@","tags":["a"]}`);
    await run(`$kv index create one/ mail --unique; $kv index create one/ 'tags[]'
    $kv export one/ > file; sed s/bob@/ada@/ file > twice`);
    for (const again of [1, 2])
      assert.is(await run("$kv import file --prefix 1"), "0 imported 2 keys\n", `import ${again}`);
    assert.is(await run("$kv index find 1one/ 'tags[]' a --count"), "0 2\n");
    assert.match(await run(`$kv put 1one/eve '{"mail":"ada@"}'`), /^1 .*unique/);

    for (const [prefix, input] of [
      [2, "twice"],
      [3, "< twice"],
    ]) {
      const blocked = await run(`$kv import --prefix ${prefix} ${input}`);
      assert.match(blocked, new RegExp(`^1 .*${prefix}one/bob.*--if-absent`));
      assert.is((await keysOf(`${prefix}one/`)).length, 2);
      assert.is(await run(`$kv index find ${prefix}one/ 'tags[]' a --count`), "0 2\n");
    }
    await kv.put("2one/bob", '{"mail":"bob@"}');
    assert.match(await run("$kv import twice --prefix 2 --if-absent"), /^0 /);
    assert.match(await run("$kv index list 2one/"), /mail --unique +ready/);

    await run("$kv index create 4one/ mail --unique");
    for (const flag of ["", "--replace", "--if-absent"])
      assert.match(
        await run(`$kv import twice --prefix 4 ${flag}`),
        /^1 .*4one\/bob.*unique.*delete the index/,
      );

    await createKeyspaceAt(cluster().node(1), { name: "parts", replicas: 1, shards: 2 });
    assert.match(await run("$kv import file --keyspace parts"), /^2 .*shard key.*--skip-indexes/);
    assert.is(await kv.keyspace("parts").count(), 0);
    assert.match(
      await run("$kv import file --keyspace parts --prefix '{a}'"),
      /^0 imported 2 keys/,
    );
  },
);

scenario("an import without admin stores no key if it needs a new unique index", async (scope) => {
  const own = await Cluster.start(scope, { size: 1 });
  const script = scripts(scope, `127.0.0.1:${own.node(1).httpPort}`);
  await script(`$kv put u/1 '{"a":1}'; $kv index create u/ a --unique; $kv export u/ > file
    $kv token create root --admin --out root
    KV_TOKEN_FILE=root $kv token create app --write u/ --write new/ --out app`);
  const run = (command: string) => script(`KV_TOKEN_FILE=app $kv ${command}`);
  assert.match((await run("import file --prefix new/")).err, /admin.*--skip-indexes/);
  assert.is((await run("get new/u/1")).code, 1);
  assert.is((await run("import file")).out, "imported 1 key\n");
});

scenario("an import that continues at a line checks the end of the export", async (scope) => {
  const { kv, run } = setUp(scope);
  for (const key of "abcd") await kv.put(`rest/${key}`, "v");
  await run("$kv export rest/ > file; sed '2s/}$//' file > damaged");
  assert.match(await run("head -3 damaged | $kv import"), /^2 .*--from-line 2/);
  assert.match(await run("head -3 file | $kv import --from-line 2"), /^2 .*lacks its end/);
  assert.match(await run("sed 3d file | $kv import --from-line 2"), /^2 .*only 3 of the 4/);
  assert.match(await run("$kv import --from-line 2 < file"), /^0 imported 3 keys/);
  assert.match(await run("$kv import --from-line 3 < damaged"), /^0 imported 2 keys/);
});

scenario("a key of a lease expires, and an older export needs a flag", async (scope) => {
  const { kv, run, keysOf } = setUp(scope);
  const id = /lease (\d+)/.exec(await run("$kv lease grant 1h"))?.[1];
  await run(`$kv put lease/a 1; $kv put lease/b 1 --lease ${id}; $kv export lease/ > file`);
  assert.is(await run("$kv import file --prefix 1"), "0 imported 2 keys\n");
  const ttlMs = (await kv.get("1lease/b"))?.ttlMs ?? 0;
  assert.ok(ttlMs > 3_000_000 && ttlMs <= 3_600_000, `${ttlMs} ms`);
  const older = `sed -E 's/,"ttlMs":[0-9]+//' file > older; $kv import older --prefix`;
  assert.match(await run(`${older} 2`), /^2 .*line 2 .*--keep-leased.*--skip-leased/);
  assert.equal(await keysOf("2lease/"), []);
  assert.match(await run(`${older} 2 --skip-leased`), /^0 imported 1 key\n/);
  assert.match(await run(`${older} 3 --keep-leased`), /^0 imported 2 keys\n/);
});

scenario("no column is dropped or expires keys unless a flag says so", async (scope) => {
  const { kv, run } = setUp(scope);
  const table = (name: string, flags = "") =>
    run(`printf 'key,value,${name}\\ncol,1,300' > t.csv; $kv import t.csv --replace ${flags}`);
  assert.match(await table("expiresAt"), /^2 .*would lose expiresAt; .*kvExpiresAtMs/);
  assert.match(await table("TTL", "--value value"), /^2 .*--ttl-column ttl.*--skip-ttl/);
  assert.match(await table("life", "--ttl-column lfie"), /^2 .*no column "lfie"/);
  assert.is(await kv.get("col"), undefined);
  for (const [name, flags, expires] of [
    ["colour", "--value value", false],
    ["ttl", "--ttl-column ttl", true],
    ["ttl", "--skip-ttl", false],
    ["life", "--ttl-column life", true],
  ] as const) {
    assert.match(await table(name, flags), /^0 imported 1 key/);
    assert.is((await kv.get("col"))?.ttlMs !== undefined, expires, flags);
  }
  assert.match(await run("$kv list col -o json | $kv import"), /^0 imported 1 key/);
});

scenario("an import keeps the limit of groups whose first jobs are suspended", async (scope) => {
  const { kv, run } = setUp(scope);
  const groups = Array.from({ length: 200 }, (_, at) => `g${at}`);
  const jobs = kv.jobs("groups");
  for (const value of ["first", "second"])
    await Promise.all(groups.map((group) => jobs.add(value, { group, groupMax: 1 })));
  const stop = new AbortController();
  const work = jobs.work((job) => job.waitFor("go", { timeout: "1h" }), {
    signal: stop.signal,
    concurrency: 50,
  });
  await until("the first jobs are suspended", commandMs, async () => {
    const keys = await Array.fromAsync(kv.keys({ prefix: "groups/due/_r" }));
    return keys.length === groups.length;
  });
  stop.abort();
  await work;
  assert.match(await run("$kv export groups/ | $kv import --prefix b"), /^0 /);
  assert.is(await kv.jobs("bgroups").take({ wait: 0 }), undefined);
});

scenario("an export without its end or without some keys needs --partial", async (scope) => {
  const { kv, run, keysOf } = setUp(scope);
  await Promise.all(Array.from({ length: 300 }, (_, at) => kv.put(`cut/${100 + at}`, "v")));
  await run("$kv export cut/ > file; head -200 file > start; grep -v cut/150 file > filtered");
  assert.match(await run("$kv import start --prefix 1"), /^2 .*lacks its end.*nothing was/);
  assert.match(await run("$kv import filtered --prefix 1"), /^2 .*only 299 of the 300 keys/);
  assert.equal(await keysOf("1cut/"), []);
  assert.match(await run("cat start | $kv import --prefix 1"), /^2 .*lacks its end.*128 keys/);
  assert.is(await run("$kv import file --prefix 1"), "0 imported 300 keys\n");
  assert.is(await run("$kv import start --prefix 2 --partial"), "0 imported 200 keys\n");
  assert.match(await run("sort -r file file | $kv import"), /^0 imported 600 keys/);
  assert.match(await run("cat start file | $kv import"), /^2 .*lacks its end/s);
  const continued = "$kv export cut/ --after cut/299 >> start; $kv import start --prefix 3";
  assert.match(await run(continued), /^0 imported 300 keys/);
});

scenario("an export that is cut within a line must be made again", async (scope) => {
  const { kv, run, keysOf } = setUp(scope);
  for (const key of ["a", "b", "c"]) await kv.put(`half/${key}`, "é");
  await run("$kv export half/ > file; head -2 file > two");
  // In the second line, in the last line, and in a character.
  await run(`head -c $(($(wc -c < two) - 5)) file > 1; head -c $(($(wc -c < file) - 5)) file > 2
    { cat two; printf '{"key":"half/c","value":"\\303'; } > 3`);
  for (const input of ["1", "2", "3", "< 1", "< 2", "< 3"]) {
    const said = await run(`$kv import --prefix 1 ${input}`);
    assert.match(said, /^2 .*export that is cut.*export again.*--partial/);
    assert.not.match(said, "--from-line");
  }
  // In the key, and in a character.
  for (const bytes of [3, 12, 26])
    assert.match(await run(`head -c ${bytes} file | $kv import`), /^2 .*cut in its first line/);
  assert.equal(await keysOf("1half/"), []);
  for (const input of ["2", "< 3"])
    assert.match(await run(`$kv import --partial ${input}`), /^0 imported 2 keys\n.*is cut/);
  const damaged = "sed '2s/}$//' file | $kv import --partial";
  assert.match(await run(damaged), /^2 .*line 2 is not valid JSON/);
  assert.match(await run(`printf %s "$(cat file)" | $kv import`), /^0 imported 3 keys/);
});

scenario("an export has its indexes, and does not omit series or Deno KV", async (scope) => {
  const { kv, run } = setUp(scope);
  await run(`$kv put user/1 '{"a":1}'; $kv index create user/ a,b --flat; $kv export user/ > file`);
  await run("$kv import file --prefix with/; $kv import file --prefix without/ --skip-indexes");
  assert.match(await run("$kv index create with/user/ a,b --flat"), /^0 exists/);
  assert.match(await run("$kv index create without/user/ a,b --flat"), /^0 created/);

  assert.match(await run("$kv export > all"), /^0 /);
  await run("$kv series add cpu/web 1");
  const sets = [
    { key: Uint8Array.of(2, 97, 0), value: Uint8Array.of(1), encoding: 3, expireAtMs: 0 },
  ];
  const body = denoWriteBytes({ absent: [], sets, enqueues: [] });
  const headers = { "content-type": "application/x-protobuf" };
  await kv.request({ method: "POST", path: "/deno/blog/v2/atomic_write", headers, body });
  for (const prefix of ["--skip-series", "de", "deno/bl", "deno/blog/"])
    assert.match(await run(`$kv export ${prefix}`), /^1 .*lack data of Deno KV/s, prefix);
  for (const prefix of ["deno/bl/", "deno//", "deno/blog/job/"])
    assert.is(await run(`$kv export ${prefix}`), "0 \n(0 keys)\n");
  await kv.request({ method: "POST", path: "/v2/atomic_write", headers, body });
  assert.match(await run("$kv export deno//"), /^1 .*lack data of Deno KV/s);
  assert.match(await run("$kv export > all"), /^1 kv: .*kv backup.* --skip-series --skip-deno-kv /);
  for (const command of ["$kv import all", "$kv export 2> log | $kv import"])
    assert.match(await run(command), /^2 .*export that has failed.*nothing was imported/);
  assert.is(await run("$kv export --after a 2> log >> more; cat more"), "0 ");
  assert.match(await run("$kv export --skip-series --skip-deno-kv > all"), /^0 kv: left out/);
  assert.match(await run("$kv export user/"), /^0 /);
});

scenario("a queue that does not fit the shards stops a file before any write", async (scope) => {
  const { kv, run } = setUp(scope);
  await createKeyspaceAt(cluster().node(1), { name: "shop", replicas: 1, shards: 2 });
  await kv.jobs("mail").add("a", { retry: [] });
  await must(await kv.jobs("mail").take(), "the job is due").fail("no route");
  await Promise.all(Array.from({ length: 300 }, (_, at) => kv.put(`mail/${at}`, "v")));
  const command = "$kv export mail/ > file 2> log; $kv import file --keyspace shop";
  assert.match(await run(command), /^2 .*mail\/failed \(1 job\).*--rename-queue 'mail=\{mail\}'/);
  assert.is(await run("$kv count --keyspace shop"), "0 0\n");
  assert.match(await run(`${command} --rename-queue 'mail={mail}'`), /^0 /);
  assert.is((await kv.keyspace("shop").jobs("{mail}").status()).failed, 1);
});

scenario("a .env file is rejected as such", async (scope) => {
  const { run } = setUp(scope);
  await run("echo 'APP_NAME=My shop' > app.env");
  const columns = "--columns key,value --separator =";
  for (const words of ["app.env", "< app.env", `app.env ${columns}`])
    assert.match(await run(`$kv import ${words}`), /^2 .*\.env file, which kv does not read/);
  assert.is(await run(`$kv import app.env ${columns} --format csv`), "0 imported 1 key\n");
});

test.run();
