/** What may not stand where: hidden clocks and dice, `await` in the core, and a few forms of text. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { codeFiles, codeOnly, lineAt, projectFiles, type SourceFile } from "./source.ts";

const time =
  /\bDate\s*\.\s*now\b|\bnew\s+Date\s*(?:\(\s*\)|(?!\s*\())|\bDate\s*\(\s*\)|\bperformance\b|\bhrtime\b|\brealMonotonicMs\b|\bTemporal\b/g;
const chance =
  /\bMath\s*\.\s*random\b|\brandom(?:Bytes|UUID|Int|Fill|FillSync)\b|\bgetRandomValues\b/g;
const timers =
  /\bset(?:Timeout|Interval|Immediate)\b|\bqueueMicrotask\b|\bnextTick\b|\bAbortSignal\s*\.\s*timeout\b/g;
const suspension = /\bawait\b|\basync\b/g;

interface Ban {
  what: string;
  pattern: RegExp;
  /** Files it binds. */
  where: RegExp;
  /** Files among them that are let off: the edges of the program. */
  except?: RegExp;
}

/** The node's loop and what it calls. `server/replica/requests/` gives the callers their promises. */
const synchronous =
  /^(?:server\/(?:raft|state|domains\/\w+\/state|replica\/loop)\/|server\/replica\/members\/formation|storage\/)/;

const bans: readonly Ban[] = [
  {
    what: "reads a clock",
    pattern: time,
    where: /^(?:server|storage|repl)\//,
    // No result depends on a prefetch or on the start of a write, and the simulator replaces both.
    except:
      /^storage\/(?:disk\/(?:real-timers|write-start)|prefetch\/(?:cache-guess|database-pages))\.ts$/,
  },
  { what: "draws a random number", pattern: chance, where: /^(?:server|storage|repl)\// },
  {
    what: "sets a timer",
    pattern: timers,
    where: /^(?:server|storage)\//,
    // They belong to the disk of the system, which the simulator replaces.
    except: /^storage\/(?:disk\/sync-threads|prefetch\/(?:database-pages|page-reads))\.ts$/,
  },
  {
    what: "uses a timer or a clock that a test can fake",
    pattern: /(?<!realTimers\.)\b(?:set|clear)(?:Timeout|Interval|Immediate)\b|\bperformance\b/g,
    where:
      /^(?:storage\/(?:disk\/sync-threads|prefetch\/)|node\/(?:http|running|service|shards|single)\/)/,
  },
  {
    what: "waits",
    pattern: suspension,
    where: synchronous,
    except: /^storage\/sqlite\/open\.ts$/,
  },
  {
    what: "does not flush the drive with Bun on macOS",
    pattern: /\bf(?:data)?sync(?:Sync)?\b/g,
    where: /^(?:cmd|node|repl|server|storage)\//,
    except: /^storage\/disk\/(?:file|background)-sync\.ts$/,
  },
  {
    what: "fails in Jest or with jsdom; use client/wire/realms.ts",
    pattern: /\binstanceof\s+(?:Uint8Array|Error)\b/g,
    where: /^(?:node|server|storage)\//,
  },
  { what: "exports a default", pattern: /\bexport\s+default\b|\bas\s+default\b/g, where: /./ },
  {
    what: "is not erasable",
    pattern: /\benum\s+[\w$]+\s*\{|\b(?:namespace|module)\s+[\w$.]+\s*\{/g,
    where: /./,
  },
];

function violations(file: SourceFile): string[] {
  const code = codeOnly(file.text);
  return bans
    .filter(({ where, except }) => where.test(file.path) && except?.test(file.path) !== true)
    .flatMap(({ what, pattern }) =>
      [...code.matchAll(pattern)].map(
        ({ 0: found, index }) => `${file.path}:${lineAt(code, index)}: ${what}: ${found.trim()}`,
      ),
    );
}

/** Put together from parts, so that this file does not name what it looks for. */
const forbiddenText = new RegExp(
  [
    String.raw`(?<![\w.~/-])/(?:` + ["work", "root", "home", "Users"].join("|") + ")/[a-z]",
    String.raw`\b(?:registry|npm|pypi|proxy|index|static)\.` +
      String.raw`(?:npm` +
      "js|yarn" +
      String.raw`pkg|golang|crates|python` +
      String.raw`)\.`,
    String.raw`"res(?:olved)":`,
  ].join("|"),
  "g",
);

function forbiddenTextIn({ path, text }: SourceFile): string[] {
  return [...text.matchAll(forbiddenText)].map(
    ({ 0: found, index }) => `${path}:${lineAt(text, index)}: ${found}`,
  );
}

function assertBanned(path: string, text: string): void {
  assert.is(violations({ path, text }).length, 1, `${path}: ${text}`);
}

function assertAllowed(path: string, text: string): void {
  assert.equal(violations({ path, text }), []);
}

test("no file has what is banned where it lies", () => {
  assert.equal(codeFiles().flatMap(violations), []);
});

test("every file of the product opens with what it is for", () => {
  // The names of its tests describe a test file.
  const silent = codeFiles().filter(
    ({ path, text }) => !path.endsWith(".test.ts") && !/^(?:#![^\n]*\n)?\/\*\*/.test(text),
  );
  assert.equal(
    silent.map(({ path }) => path),
    [],
  );
});

test("no text names a path of some machine or a package registry's host", () => {
  assert.equal(projectFiles().flatMap(forbiddenTextIn), []);
});

test("a clock is noticed in every form", () => {
  for (const code of [
    "const now = Date.now();",
    "const now = performance.now();",
    "const now = new Date();",
    "const now = new Date;",
    "const now = process.hrtime.bigint();",
  ]) {
    assertBanned("server/replica/loop/replica.ts", code);
    assertBanned("storage/log/log.ts", code);
  }
  assertAllowed("server/replica/loop/replica.ts", "const then = new Date(wallMs);");
  assertAllowed("cmd/clock.ts", "const now = Date.now();");
});

test("randomness is noticed in every form", () => {
  assertBanned("server/replica/peers/transport.ts", "Math.random()");
  assertBanned("server/replica/peers/transport.ts", "crypto.getRandomValues(bytes)");
  assertBanned("server/replica/peers/transport.ts", "crypto.randomUUID()");
  assertBanned("storage/directory/identity.ts", "const id = randomBytes(16);");
});

test("timers are for the ports and the commands", () => {
  for (const name of ["setTimeout", "setInterval", "setImmediate", "queueMicrotask"]) {
    assertBanned("server/raft/raft.ts", `${name}(run);`);
    assertBanned("server/replica/peers/transport.ts", `${name}(run);`);
    assertAllowed("node/outbound/http-transport.ts", `${name}(run);`);
  }
  assertBanned(
    "server/replica/loop/write-router.ts",
    "fetch(url, { signal: AbortSignal.timeout(10) })",
  );
  assertAllowed(
    "node/outbound/http-transport.ts",
    "fetch(url, { signal: AbortSignal.timeout(10) })",
  );
});

test("nothing waits between a message and its Ready, nor in storage", () => {
  for (const path of [
    "server/raft/raft.ts",
    "server/replica/loop/replica.ts",
    "server/replica/loop/pending-reads.ts",
    "server/replica/members/formation.ts",
    "server/state/port/port.ts",
    "storage/log/segment.ts",
  ]) {
    assertBanned(path, "await log.sync();");
    assertBanned(path, "const run = async () => 1;");
  }
  assertAllowed("storage/sqlite/open.ts", `await import("./bun.ts");`);
  assertAllowed("server/app/app.ts", "await next();");
});

test("default exports, enums and namespaces are noticed", () => {
  assertBanned("cmd/kv.ts", "export default 1;");
  assertBanned("cmd/kv.ts", "export { main as default };");
  assertBanned("cmd/kv.ts", "enum Role { a }");
  assertBanned("cmd/kv.ts", "namespace Roles { }");
  assertAllowed("cmd/kv.ts", `const text = "export default"; // enum A {`);
});

test("machine paths and registry hosts are noticed", () => {
  const parts = [["", "work", "main"].join("/"), ["", "home", "me"].join("/")];
  parts.push(["registry", "npmjs", "org"].join("."), `"${["re", "solved"].join("")}": "x"`);
  for (const text of parts) assert.is(forbiddenTextIn({ path: "a.md", text }).length, 1, text);
  assert.equal(forbiddenTextIn({ path: "a.md", text: "GET /v1/kv/home/a, see ./work/x" }), []);
});

test.run();
