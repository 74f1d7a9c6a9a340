/** What a node and a command are started with: everything is checked before anything happens. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { UsageError } from "../../node/process/exit.ts";
import { parseEndpoints } from "../../node/config/endpoints.ts";
import { nodeConfig, type NodeConfig } from "../../node/config/node-config.ts";
import { variableOf } from "../../node/config/flag.ts";
import { nodeFlags, type NodeFlagValues } from "../../node/config/node-flags.ts";
import { setupOf } from "../../node/flags.ts";

function config(flags: NodeFlagValues, environment: Record<string, string> = {}): NodeConfig {
  return nodeConfig({ nodeid: "1", ...flags }, environment);
}

function assertRefused(run: () => unknown, names: string): void {
  assert.throws(
    run,
    (error: unknown) => error instanceof UsageError && error.message.includes(names),
    names,
  );
}

test("a node id that is none of the cluster is refused", () => {
  const ids = ["4", "0", "-1", "abc", "1.5", "01x", "1e0", "0x1", "1 2", "99999999999999999999"];
  for (const nodeid of ids) assertRefused(() => config({ nodeid }), nodeid);
  assertRefused(() => config({ nodeid: "" }), "--nodeid");
});

test("--history takes a time, a size, both or off", () => {
  const limitsOf = (history?: string) => {
    const { limits } = config(history === undefined ? {} : { history });
    return [limits.historyMs, limits.historyBytesMax, limits.historyDiskPercent];
  };
  assert.equal(limitsOf(), [86_400_000, 1e9, 10]);
  assert.equal(limitsOf("2h"), [7_200_000, 1e9, 10]);
  assert.equal(limitsOf("20gb"), [86_400_000, 20e9, 100]);
  assert.equal(limitsOf("500MB, 7d"), [604_800_000, 500e6, 100]);
  assert.equal(limitsOf("off"), [86_400_000, 0, 10]);
  for (const history of [
    "0",
    "3600",
    "1d,2d",
    "1GB,1GB",
    "1kB",
    "5ms",
    "-1d",
    "1d,",
    "off,1d",
    "1GiB",
    "on",
  ]) {
    assertRefused(() => limitsOf(history), `--history: "${history}" is not off, a time from 1s`);
  }
});

test("a cluster that cannot be is refused by what is wrong in it", () => {
  const good = "1=127.0.0.1:21/127.0.0.1:22";
  const specs: [cluster: string, names: string][] = [
    ["nonsense", "nonsense"],
    ["1=127.0.0.1/127.0.0.1:8001", "127.0.0.1"],
    ["1=127.0.0.1:63001", "1=127.0.0.1:63001"],
    ["1=127.0.0.1:99999/127.0.0.1:8001", "99999"],
    ["1=127.0.0.1:abc/127.0.0.1:8001", "abc"],
    ["x=127.0.0.1:63001/127.0.0.1:8001", "x="],
    [`${good},1=127.0.0.1:23/127.0.0.1:24`, "1"],
    [`${good},2=127.0.0.1:21/127.0.0.1:24`, "127.0.0.1:21"],
    [`${good},`, "--cluster"],
    ["", "--cluster"],
  ];
  for (const [cluster, names] of specs) assertRefused(() => config({ cluster }), names);
});

test("a node that would need one port twice is refused, and one with equal ports on two addresses is not", () => {
  const cluster = "1=127.0.0.1:21/127.0.0.1:22";
  const tls = { "tls-cert": "c", "tls-key": "k" };
  const wrong: readonly [flags: NodeFlagValues, names: string][] = [
    [{ raft: "127.0.0.1:22" }, "--raft and --http both need 127.0.0.1:22"],
    [{ http: "127.0.0.1:21" }, "--raft and --http both need 127.0.0.1:21"],
    [{ ...tls, "plain-http": "127.0.0.1:22" }, "--http and --plain-http both need 127.0.0.1:22"],
    [{ ...tls, "plain-http": "127.0.0.1:21" }, "--raft and --plain-http both need 127.0.0.1:21"],
  ];
  for (const [flags, names] of wrong) assertRefused(() => config({ cluster, ...flags }), names);
  const secret = { KV_SECRET: "a secret of some length" };
  assertRefused(() => config({ cluster, http: "0.0.0.0:21" }, secret), "both need 0.0.0.0:21");
  assert.is(config({ cluster, http: "127.0.0.2:21" }).httpListen.port, 21);
  assert.is(config({ cluster, http: "[::1]:21" }).httpListen.port, 21);
});

test("the data of a cluster is discarded only to follow another one", () => {
  const discard = "0123456789abcdef0123456789abcdef";
  assertRefused(() => config({ discard }), "--discard needs --follow too");
  assertRefused(() => config({}, { KV_DISCARD: discard }), "KV_DISCARD needs --follow too");
  assert.is(config({ discard, follow: "127.0.0.9:8001" }).discard, discard);
});

test("wrong levels, formats, sizes and addresses are refused with their value", () => {
  const wrong: readonly NodeFlagValues[] = [
    { "log-level": "loud" },
    { "log-level": "INFO!" },
    { "log-format": "xml" },
    { "snapshot-entries": "0" },
    { "snapshot-bytes": "1k" },
    { http: "nonsense" },
    { http: "127.0.0.1:http" },
    { raft: "127.0.0.1:70000" },
  ];
  for (const flags of wrong) assertRefused(() => config(flags), String(Object.values(flags)[0]));
});

test("limits that concern a node alone can be set, and those alone", () => {
  const { limits, httpLimits } = config({ limits: "watchersMax=5, httpConnectionsMax=99" });
  assert.is(limits.watchersMax, 5);
  assert.is(httpLimits.connectionsMax, 99);
  assert.is(config({}, { KV_LIMITS: "watchProgressMs=100" }).limits.watchProgressMs, 100);
  // Looked at once a second.
  const { httpLimits: idle } = config({ limits: "httpIdleTimeoutMs=90001,httpConnectionsMax=99" });
  assert.equal([idle.idleSweeps, idle.connectionsMax], [91, 99]);
  const wrong = [
    "httpIdleTimeoutMs=0",
    "watchersMax",
    "watchersMax=",
    "watchersMax=0",
    "watchersMax=1e3",
    "watchersMax=-1",
  ];
  const unknown = ["operationsMax=5", "heartbeatMs=1", "toString=1", "__proto__=1", "", ","];
  for (const text of [...wrong, ...unknown, "watchersMax=5,watchersMax=6"]) {
    assertRefused(() => config({ limits: text }), "--limits");
  }
});

test("allowed hosts are names, with a port or without", () => {
  const given = "KV.example.org, other:8001,::1,[fe80::1]:80,10.0.0.1";
  const { allowedHosts } = config({ "allowed-hosts": given });
  const expected = ["kv.example.org", "other:8001", "[::1]", "[fe80::1]:80", "10.0.0.1"];
  assert.equal(allowedHosts, expected);
});

test("allowed hosts that no Host header can name are refused", () => {
  for (const text of ["http://a", "a/b", "*", "*.example.org", "a b", "a,,b", ",", "a:b", "[x]"]) {
    assertRefused(() => config({ "allowed-hosts": text }), "--allowed-hosts: ");
  }
});

test("allowed origins are as browsers write them", () => {
  const given = "https://App.example.org:443,http://localhost:3000,chrome-extension://abcdef";
  const { allowedOrigins } = config({ "allowed-origins": given });
  const extension = "chrome-extension://abcdef";
  assert.equal(allowedOrigins, ["https://app.example.org", "http://localhost:3000", extension]);
});

test("allowed origins that no browser sends are refused", () => {
  const wrong = [
    "*",
    "example.org",
    "https://a/",
    "https://a/b",
    "https://u@a",
    "https://a?q",
    "a b",
  ];
  for (const text of [...wrong, "https://", "null", ","]) {
    assertRefused(() => config({ "allowed-origins": text }), "--allowed-origins: ");
  }
});

test("a setting that is empty is named with what it takes, and no help text", () => {
  assertRefused(() => config({ "data-dir": "" }), "--data-dir is empty; set a value");
  assertRefused(() => config({}, { KV_HTTP: "" }), "KV_HTTP is empty; set a value (--http");
});

test("an empty variable counts as unset, unless 2b670db5 rejected it too", () => {
  const rejected = `nodeid http raft data-dir cluster log-level log-format audit snapshot-entries
    snapshot-tail-bytes snapshot-bytes memory-bytes limits secret-file tls-cert tls-key tls-client-ca
    allowed-hosts allowed-origins plain-http follow follow-rate discard`.split(/\s+/);
  const others = Object.keys(nodeFlags).filter((name) => !rejected.includes(name));
  assert.ok(others.includes("zone"));
  for (const name of others) assert.equal(config({}, { [variableOf(name)]: "" }), config({}), name);
  assertRefused(() => config({ zone: "" }), "--zone is empty");
});

test("trusted proxies are IP addresses or networks", () => {
  const { trustedProxies } = config({ "trusted-proxies": "10.0.0.9, 10.1.0.0/16,fd00::/64" });
  assert.equal(trustedProxies, ["10.0.0.9", "10.1.0.0/16", "fd00::/64"]);
  for (const text of ["proxy", "*", "10.0.0.9:80", "10.0.0.0/33", "10.0.0.0/", "::1/8/8", "::1,"])
    assertRefused(() => config({ "trusted-proxies": text }), "--trusted-proxies: ");
});

test("every value of a Kubernetes label is a zone", () => {
  for (const label of ["EU-FRANKFURT-1-AD-1", "0", "a_B.c", "Z".repeat(63)])
    assert.is(config({}, { KV_ZONE: label }).zone, label.toLowerCase());
});

test("endpoints are hosts and ports", () => {
  const given = "127.0.0.1:8001, http://localhost:8002/,[::1]:8003,https://a:1";
  const http = ["http://127.0.0.1:8001", "http://localhost:8002", "http://[::1]:8003"];
  const expected = [...http, "https://a:1"];
  assert.equal(parseEndpoints(given, "--endpoints"), expected);
});

test("endpoints with a path, a query or credentials are refused", () => {
  const wrong = [
    "a:1/b",
    "http://a:1/v1",
    "http://a:1?x",
    "http://u:p@a:1",
    "u@a:1",
    "https://a:1/v1",
    "ftp://a:1",
  ];
  for (const text of [...wrong, "a", "a:0", "a:1,", "", "a:1#x", "a%2e:1", "http://a:"]) {
    assertRefused(() => parseEndpoints(text, "KV_ENDPOINTS"), "KV_ENDPOINTS: ");
  }
});

test("a message about an endpoint does not repeat its password", () => {
  for (const text of ["http://u:secret@a:1", "u:secret@a:1", "a:1,https://a:1/?token=secret"]) {
    try {
      parseEndpoints(text, "KV_ENDPOINTS");
      assert.unreachable(text);
    } catch (error) {
      assert.match(String(error), /KV_ENDPOINTS: .*KV_TOKEN/);
      assert.not.match(String(error), "secret");
    }
  }
});

test("HTTPS needs a certificate and its key", () => {
  const both = { "tls-cert": "c", "tls-key": "k" };
  const { tls, plainListen } = config({ ...both, "plain-http": "127.0.0.1:1" });
  assert.equal(tls, { certificate: "c", key: "k", clientCa: null });
  assert.equal(plainListen, { host: "127.0.0.1", port: 1 });
  assert.is(config({}).tls, null);
  assertRefused(() => config({ "tls-cert": "c" }), "--tls-cert needs --tls-key");
  assertRefused(() => config({ "tls-key": "k" }), "--tls-key needs --tls-cert");
  assertRefused(() => config({ "plain-http": "127.0.0.1:1" }), "--plain-http needs --tls-cert");
});

test("a switch is on by its flag, its variable or its option, and otherwise off", () => {
  const states = ({ bootstrap, isOpen, prompt }: NodeConfig) => [bootstrap, isOpen, !prompt];
  assert.equal(states(config({})), [false, false, false]);
  assert.equal(states(config({ bootstrap: true }, { KV_BOOTSTRAP: "0" })), [true, false, false]);
  assert.equal(states(config({}, { KV_OPEN: "yes", KV_NO_REPL: "" })), [false, true, false]);
  assert.equal(states(config({ "no-repl": true })), [false, false, true]);
  assert.throws(() => config({ open: true }, { KV_OPEN: "on" }), /KV_OPEN=on is not 1 or 0/);
  assert.equal(states(setupOf({ id: 1, open: true }).config()), [false, true, true]);
  for (const open of [false, undefined, null, 0]) {
    assert.is(setupOf({ id: 1, open } as never).config().isOpen, false, String(open));
  }
});

test.run();
