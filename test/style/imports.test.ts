/** The import table: everything points at `server/raft`, and it points only at the assertions. */

import { builtinModules } from "node:module";
import { posix } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { codeFiles, codeOnly, lineAt, type SourceFile } from "./source.ts";

interface Import {
  specifier: string;
  /** Nothing of it is left at run time. */
  typesOnly: boolean;
  /** It is an `import()` or a `require`. */
  isCall: boolean;
  line: number;
}

const statement =
  /\b(?:import|export)\s+(type\s+)?(?:[\w$*\s{},]+?\s+from\s+|(?=["']))["']([^"'\n]+)["']/g;
const call = /\b(?:import|require)\s*\(\s*(?:["']([^"'\n]+)["'])?/g;

/** Most tests here read every file. */
const importsByText = new Map<string, readonly Import[]>();

function importsOf(text: string): readonly Import[] {
  const found = importsByText.get(text) ?? parseImports(text);
  importsByText.set(text, found);
  return found;
}

function parseImports(text: string): Import[] {
  const code = codeOnly(text, true);
  const found: Import[] = [];
  for (const match of code.matchAll(statement)) {
    const names = /\{([^}]*)\}/
      .exec(match[0])?.[1]
      ?.split(",")
      .filter((name) => name.trim() !== "");
    const eachIsType = names?.every((name) => name.trim().startsWith("type ")) ?? false;
    found.push({
      specifier: match[2] ?? "",
      typesOnly: match[1] !== undefined || eachIsType,
      isCall: false,
      line: lineAt(code, match.index),
    });
  }
  for (const match of code.matchAll(call)) {
    const specifier = match[1] ?? "(computed)";
    found.push({ specifier, typesOnly: false, isCall: true, line: lineAt(code, match.index) });
  }
  return found;
}

interface Rule {
  /** The files it binds: the first rule whose prefix fits a file decides. */
  from: string;
  /** Paths (by prefix), packages or `node:` that may be imported. */
  may: readonly string[];
  /** Paths of which only types may be imported. */
  mayTypes?: readonly string[];
}

const table: readonly Rule[] = [
  { from: "server/raft/", may: ["server/raft/", "server/base/assert.ts"] },
  {
    from: "server/",
    may: [
      ...["server/", "hono", "@msgpack/msgpack", "@bufbuild/protobuf", "node:"],
      ...["valibot", "@valibot/to-json-schema", "string-width", "croner"],
      // Nodes and clients must agree on these rules, and the client imports only itself.
      "client/wire/",
    ],
  },
  {
    from: "storage/sqlite/open.ts",
    // The computed name is `better-sqlite3`, which must stay out of bundles.
    may: ["storage/sqlite/", "client/wire/realms.ts", "node:", "better-sqlite3", "(computed)"],
  },
  {
    from: "storage/",
    may: [
      "storage/",
      "client/wire/realms.ts",
      "server/state/",
      "server/base/assert.ts",
      "server/base/checksum.ts",
      "server/base/disk-size.ts",
      "server/raft/entry.ts",
      "server/raft/configuration.ts",
      "node:",
      "bun:sqlite",
      "bun:ffi",
      "better-sqlite3",
    ],
    mayTypes: ["server/raft/", "server/ports.ts"],
  },
  {
    from: "repl/",
    may: [
      ...["repl/", "server/store/", "server/state/commands/", "server/base/assert.ts", "node:"],
      ...["server/app/operations.ts", "server/api/operations/", "valibot", "string-width"],
    ],
    mayTypes: ["server/"],
  },
  {
    from: "cmd/archive/store/",
    may: [
      ...["cmd/", "server/", "client/", "node/", "storage/", "node:"],
      ...["aws4fetch", "@aws-sdk/", "@smithy/"],
    ],
  },
  { from: "cmd/archive/key/", may: ["cmd/", "node/", "node:", "age-encryption"] },
  {
    from: "cmd/",
    may: [
      ...["cmd/", "server/", "storage/", "repl/", "client/", "node/"],
      ...["@msgpack/msgpack", "cac", "csv-parse", "valibot", "node:", "package.json"],
    ],
  },
  {
    from: "lab/",
    may: [
      ...["lab/", "server/", "storage/", "client/", "node:", "node/http/local-fetch.ts"],
      ...["node/service/guard/", "node/service/runner/", "node/watchdog/"],
      ...["local-data", "object-port", "object-registry"].map((name) => `node/service/${name}.ts`),
    ],
  },
  { from: "client/adapters/better-auth/library.ts", may: ["client/", "better-auth/adapters"] },
  { from: "client/", may: ["client/"] },
  {
    from: "node/",
    may: [
      ...["node/", "server/", "storage/", "client/"],
      ...["node:", "bun:ffi", "console/page.js", "package.json"],
    ],
  },
  // This example is a web server.
  { from: "examples/app/", may: ["examples/app/", "kv/", "node:", "better-auth", "hono", "zod"] },
  { from: "examples/", may: ["kv/", "zod"] },
  // The page runs in browsers. It shares the small parts that need nothing else.
  { from: "console/", may: ["console/", "client/", "server/domains/jobs/state/job-rows.ts"] },
  { from: "test/", may: [""] },
  { from: "scripts/reference/", may: ["scripts/", "cmd/", "node/", "repl/", "server/", "node:"] },
  { from: "scripts/", may: ["scripts/", "node:"] },
];

/**
 * The layers of the server, from the top down. A layer imports only those below it, and not the one beside it.
 * The files in `server/` itself are beside `store`.
 */
const layers = [
  ["app"],
  ["domains"],
  ["api", "replica"],
  ["budget"],
  ["store", ""],
  ["state", "protocol"],
  ["raft", "socket"],
  ["base"],
];

/** The domains that the core may import. All others are features of the product, which only the list of domains names. */
const coreDomains = ["cluster", "keys", "keyspaces", "leases", "standby", "tokens"];

/** The domains that a domain builds on. */
const domainUses: Readonly<Record<string, readonly string[]>> = {
  // The output of a job is a stream.
  jobs: ["streams"],
  // No index has the keys of a queue.
  indexes: ["jobs"],
  // The messages of Deno KV's queue are jobs.
  deno: ["jobs"],
};

/** The feature of the product to which a file belongs. Null for a file of the core. */
function featureOf(path: string): string | null {
  const name = /^server\/domains\/([^/]+)\//.exec(path)?.[1];
  return name === undefined || coreDomains.includes(name) ? null : name;
}

const isOfCore = (path: string): boolean =>
  /^(?:server|storage|repl)\//.test(path) && featureOf(path) === null;

/** The list of domains, and the rules for old entries. */
const mayNameFeatures = (path: string): boolean =>
  path === "server/app/domains.ts" || path.startsWith("server/state/earlier/");

/** Each import of a feature by a file of the core, as a line to print. */
function featureImports({ path, text }: SourceFile): string[] {
  if (!isOfCore(path) || mayNameFeatures(path)) return [];
  return importsOf(text)
    .filter(({ specifier }) => featureOf(target(path, specifier)) !== null)
    .map(({ specifier, line }) => `${path}:${line}: the core may not import ${specifier}`);
}

const isStateOfDomain = (path: string): boolean => /^server\/domains\/[^/]+\/state\//.test(path);

/** The folder `state` of a domain is in the layer `state`, and so are the earlier rules, which import such folders. */
function mayImport(path: string, to: string): boolean {
  const [own, other] = [layerOf(path), layerOf(to)];
  if (path.startsWith("server/state/earlier/") && isStateOfDomain(to)) return true;
  const isUsed = domainUses[featureOf(path) ?? ""]?.includes(featureOf(to) ?? "") === true;
  const isOwn = other.part === own.part || isUsed;
  if (!isStateOfDomain(path)) return isOwn || other.depth > own.depth;
  if (isOwn) return isStateOfDomain(to);
  return other.part === "state" || other.depth > layerOf("server/state/a.ts").depth;
}

/** The layer of a file of the server. Each domain counts as a part of its own. */
function layerOf(path: string): { depth: number; part: string } {
  const [, layer = "", domain] = posix.dirname(path).split("/");
  // The type of a domain's declaration is below the domains.
  if (layer === "domains" && domain === undefined) return { depth: 1.5, part: layer };
  const depth = layers.findIndex((names) => names.includes(layer));
  return { depth, part: layer === "domains" ? `domains/${domain}` : layer };
}

/** Each import of a file of the server that points upwards or sideways, as a line to print. */
function layerViolations({ path, text }: SourceFile): string[] {
  if (!path.startsWith("server/")) return [];
  const own = layerOf(path);
  if (own.depth < 0) return [`${path}: lies in no layer`];
  return importsOf(text)
    .map(({ specifier, line }) => ({ to: target(path, specifier), line }))
    .filter(({ to }) => to.startsWith("server/"))
    .filter(({ to }) => !mayImport(path, to))
    .map(({ to, line }) => `${path}:${line}: ${own.part} may not import ${to}`);
}

/**
 * Each room (folder), and what it may import from other rooms of its top folder. Rooms are
 * listed from the ground up: a room imports only from rooms above it.
 */
const storageRooms: Readonly<Record<string, readonly string[]>> = {
  "storage/disk/": [],
  "storage/log/": ["storage/disk/"],
  "storage/sqlite/": ["storage/disk/"],
  "storage/tables/": ["storage/disk/", "storage/sqlite/"],
  "storage/rows/": ["storage/sqlite/", "storage/tables/"],
  "storage/prefetch/": ["storage/disk/", "storage/sqlite/", "storage/tables/", "storage/rows/"],
  "storage/state/": [
    "storage/disk/",
    "storage/sqlite/",
    "storage/tables/",
    "storage/rows/",
    "storage/prefetch/",
    "storage/migrate.ts",
  ],
  "storage/history/": ["storage/disk/", "storage/tables/text-hash.ts"],
  "storage/snapshots/": [
    "storage/disk/",
    "storage/log/",
    "storage/sqlite/",
    "storage/tables/",
    "storage/state/",
  ],
  "storage/directory/": [
    "storage/disk/",
    "storage/log/",
    "storage/sqlite/",
    "storage/tables/",
    "storage/state/",
    "storage/snapshots/",
  ],
};

const shellRooms: Readonly<Record<string, readonly string[]>> = {
  "repl/render/": [],
  "repl/parse/": ["repl/render/"],
  "repl/execute/": ["repl/render/", "repl/parse/"],
  "repl/terminal/": ["repl/render/", "repl/parse/"],
  "cmd/process/": [],
  "cmd/command-line/": [],
  "cmd/remote/": [],
  "cmd/directory/": ["cmd/process/", "cmd/command-line/", "cmd/remote/"],
  "cmd/serve/": ["cmd/process/", "cmd/command-line/", "cmd/remote/", "cmd/directory/"],
  "cmd/archive/store/": ["cmd/process/"],
  "cmd/archive/key/": ["cmd/archive/store/"],
  "cmd/certificates/": ["cmd/process/", "cmd/command-line/", "cmd/archive/key/"],
  "cmd/archive/read/": ["cmd/process/", "cmd/remote/", "cmd/archive/store/", "cmd/archive/key/"],
  "cmd/archive/record/": [
    ...["cmd/process/", "cmd/remote/", "cmd/directory/"],
    ...["cmd/archive/store/", "cmd/archive/key/", "cmd/archive/read/"],
  ],
  "cmd/archive/restore/": [
    "cmd/process/",
    "cmd/directory/",
    "cmd/archive/store/",
    "cmd/archive/key/",
    "cmd/archive/read/",
  ],
  "cmd/archive/": ["cmd/command-line/", "cmd/serve/"],
  "cmd/transfer/": ["cmd/process/", "cmd/command-line/", "cmd/remote/"],
  "cmd/split/": ["cmd/process/", "cmd/remote/", "cmd/directory/", "cmd/transfer/"],
  "cmd/requests/": [
    ...["cmd/process/", "cmd/command-line/", "cmd/remote/"],
    ...["cmd/directory/", "cmd/archive/key/", "cmd/archive/restore/", "cmd/split/"],
  ],
  "cmd/bench/": ["cmd/process/", "cmd/command-line/", "cmd/remote/"],
};

/** Files beside the rooms put them together. */
const labRooms: Readonly<Record<string, readonly string[]>> = {
  "lab/world/": [],
  "lab/ports/": ["lab/world/"],
  "lab/state/": ["lab/world/"],
  "lab/checks/": ["lab/world/", "lab/state/"],
  "lab/process/": ["lab/world/", "lab/state/", "lab/checks/"],
  "lab/groups/": ["lab/world/", "lab/state/", "lab/checks/", "lab/process/"],
};

/** Files beside the rooms, such as `client/client.ts`, put the rooms together. Only adapters import them. */
const clientRooms: Readonly<Record<string, readonly string[]>> = {
  "client/wire/": [],
  "client/values/": [],
  "client/sockets/": ["client/values/"],
  "client/requests/": ["client/values/", "client/sockets/"],
  "client/keyspaces/": ["client/values/", "client/sockets/", "client/requests/"],
  "client/filters/": ["client/values/", "client/requests/"],
  "client/keys/": ["client/values/", "client/requests/", "client/filters/"],
  "client/indexes/": ["client/values/", "client/requests/", "client/keys/"],
  "client/watch/": ["client/values/", "client/requests/", "client/keys/"],
  "client/locks/": ["client/values/", "client/requests/"],
  "client/streams/": ["client/values/", "client/requests/", "client/keys/", "client/watch/"],
  "client/queries/": [
    "client/values/",
    "client/requests/",
    "client/filters/",
    "client/keys/",
    "client/indexes/",
    "client/watch/",
    "client/streams/",
  ],
  "client/jobs/": [
    "client/values/",
    "client/requests/",
    "client/keys/",
    "client/locks/",
    "client/streams/",
  ],
  "client/series/": ["client/values/", "client/requests/"],
  "client/objects/": [
    "client/values/",
    "client/requests/",
    "client/keys/",
    "client/indexes/",
    "client/locks/",
  ],
  "client/v8/": ["client/values/"],
  "client/deno/": [
    "client/values/",
    "client/requests/",
    "client/keys/",
    "client/jobs/",
    "client/v8/",
  ],
  "client/adapters/better-auth/": ["client/values/", "client/requests/", "client/client.ts"],
  "client/adapters/": [
    "client/values/",
    "client/requests/",
    "client/deno/",
    "client/adapters/better-auth/",
    "client/client.ts",
  ],
};

const builtins = new Set(builtinModules);

/** What an import leads to: a path from the root, a package, or a module of the runtime. */
function target(from: string, specifier: string): string {
  if (specifier.startsWith(".")) return posix.join(posix.dirname(from), specifier);
  return builtins.has(specifier) && !specifier.includes(":") ? `bare ${specifier}` : specifier;
}

function allows(entry: string, to: string): boolean {
  if (entry === "" || entry.endsWith("/") || entry.endsWith(":")) return to.startsWith(entry);
  return to === entry || (!entry.endsWith(".ts") && to.startsWith(`${entry}/`));
}

/** Each import of `file` that the table does not allow, as a line to print. */
function violations(file: SourceFile): string[] {
  const rule = table.find(({ from }) => file.path.startsWith(from));
  if (rule === undefined) return [`${file.path}: lies in no directory that the table knows`];
  return importsOf(file.text)
    .filter(({ specifier, typesOnly }) => {
      const to = target(file.path, specifier);
      if (rule.may.some((entry) => allows(entry, to))) return false;
      return !(typesOnly && (rule.mayTypes ?? []).some((entry) => allows(entry, to)));
    })
    .map(({ specifier, line }) => `${file.path}:${line}: ${rule.from} may not import ${specifier}`);
}

/** Each import of `file` from a room that its own room may not use, as a line to print. */
function roomViolations({ path, text }: SourceFile): string[] {
  const all = { ...storageRooms, ...shellRooms, ...clientRooms, ...labRooms };
  const room = Object.keys(all).find((start) => path.startsWith(start));
  if (room === undefined) return [];
  // Every room of the client may use the rules that it shares with the nodes.
  const may = [room, "client/wire/", ...(all[room] ?? [])];
  const top = room.slice(0, room.indexOf("/") + 1);
  return importsOf(text)
    .map(({ specifier, line }) => ({ to: target(path, specifier), line }))
    .filter(({ to }) => to.startsWith(top) && !may.some((entry) => allows(entry, to)))
    .map(({ to, line }) => `${path}:${line}: ${room} may not import ${to}`);
}

function assertForbidden(path: string, text: string): void {
  assert.is(violations({ path, text }).length, 1, `${path}: ${text}`);
}

function assertAllowed(path: string, text: string): void {
  assert.equal(violations({ path, text }), []);
}

test("no file imports what the table does not allow it", () => {
  assert.equal(codeFiles().flatMap(violations), []);
});

test("the layers of the server import each other in one direction", () => {
  assert.equal(codeFiles().flatMap(layerViolations), []);
  for (const [path, specifier] of [
    ["server/socket/bun.ts", "../api/http/server.ts"],
    ["server/api/query.ts", "../replica/loop/replica.ts"],
    ["server/replica/loop/replica.ts", "../../api/query.ts"],
    ["server/domains/jobs/a.ts", "../keys/key.ts"],
    ["server/state/machines.ts", "../limits.ts"],
    ["server/domains/series/state/a.ts", "../../../store/store.ts"],
    ["server/domains/series/state/a.ts", "../routes/operations.ts"],
    ["server/domains/streams/state/a.ts", "../../jobs/state/job-rows.ts"],
  ] as const) {
    assert.is(layerViolations({ path, text: `import "${specifier}";` }).length, 1, path);
  }
});

test("the core imports no feature", () => {
  assert.equal(codeFiles().flatMap(featureImports), []);
  const text = `import type { A } from "../../server/domains/jobs/state/job-rows.ts";`;
  assert.is(featureImports({ path: "storage/rows/planted.ts", text }).length, 1);
});

test("no room imports a room that its row does not name", () => {
  assert.equal(codeFiles().flatMap(roomViolations), []);
});

test("a node imports neither the program nor the prompt", () => {
  assertForbidden("node/node-server.ts", `import "../cmd/kv.ts";`);
  assertForbidden("node/node-server.ts", `import type { A } from "../repl/repl.ts";`);
  assertForbidden("node/node-server.ts", `import "../lab/lab.ts";`);
});

/** Asserts that `rows` lists all folders below `tops`, each after the folders that it imports. */
function assertInOrder(rows: typeof storageRooms, tops: RegExp): void {
  const order = Object.keys(rows).filter((row) => row.endsWith("/"));
  const upwards = order.flatMap((room, at) =>
    (rows[room] ?? []).filter(
      (other) => other.endsWith("/") && !order.slice(0, at).includes(other),
    ),
  );
  assert.equal(upwards, []);
  const folders = codeFiles()
    .map(({ path }) => `${posix.dirname(path)}/`)
    .filter((folder) => tops.test(folder));
  assert.equal([...new Set(folders)].sort(), [...order].sort());
}

test("the rooms of the command line and of the prompt import each other in one direction", () => {
  assertInOrder(shellRooms, /^(?:cmd|repl)\/./);
  const circular = {
    path: "repl/render/table.ts",
    text: `import "../parse/words.ts";`,
  };
  assert.is(roomViolations(circular).length, 1);
});

test("the rooms of the client import each other in one direction", () => {
  assertInOrder(clientRooms, /^client\/./);
  const upwards = { path: "client/keys/update.ts", text: `import "../client.ts";` };
  assert.is(roomViolations(upwards).length, 1);
});

test("the rooms of the simulator import each other in one direction", () => {
  assertInOrder(labRooms, /^lab\/./);
  const upwards = { path: "lab/world/disk.ts", text: `import "../process/process.ts";` };
  assert.is(roomViolations(upwards).length, 1);
});

test("the rooms of the storage import each other in one direction", () => {
  assertInOrder(storageRooms, /^storage\/./);
  const upwards = { path: "storage/log/note.ts", text: `import "../directory/identity.ts";` };
  assert.is(roomViolations(upwards).length, 1);
});

/** Returns the files or folders that reach themselves. `imports` has what each of them imports. */
function inCycles(imports: ReadonlyMap<string, Iterable<string>>): string[] {
  return [...imports.keys()].filter((start) => {
    const reached = new Set(imports.get(start));
    // The loop also visits the names that it adds.
    for (const other of reached) for (const next of imports.get(other) ?? []) reached.add(next);
    return reached.has(start);
  });
}

/** Returns the folders that import themselves through other folders. Imports of types count too. */
function circularFolders(files: readonly SourceFile[]): string[] {
  const imports = new Map<string, Set<string>>();
  for (const { path, text } of files) {
    const folder = posix.dirname(path);
    const found = imports.get(folder) ?? new Set();
    imports.set(folder, found);
    for (const { specifier } of importsOf(text)) {
      const other = posix.dirname(target(path, specifier));
      if (specifier.startsWith(".") && other !== folder) found.add(other);
    }
  }
  return inCycles(imports);
}

test("no circle of imports joins two folders", () => {
  const files = codeFiles().filter(({ path }) => !path.startsWith("test/"));
  assert.equal(circularFolders(files), []);
  const upwards = { path: "server/raft/planted.ts", text: `import type { A } from "../ports.ts";` };
  assert.ok(circularFolders([...files, upwards]).includes("server/raft"));
});

/** Returns the files that import themselves through other files, by the imports that `counts` accepts. */
function circularFiles(files: readonly SourceFile[], counts: (each: Import) => boolean): string[] {
  const targetsOf = ({ path, text }: SourceFile): string[] =>
    importsOf(text)
      .filter(counts)
      .map(({ specifier }) => target(path, specifier));
  return inCycles(new Map(files.map((file) => [file.path, targetsOf(file)])));
}

test("no circle of imports of values joins two files", () => {
  const isLoaded = ({ typesOnly, isCall }: Import): boolean => !typesOnly && !isCall;
  assert.equal(circularFiles(codeFiles(), isLoaded), []);
  const pair = (text: string): SourceFile[] => [
    { path: "cmd/a.ts", text: `import { b } from "./b.ts";` },
    { path: "cmd/b.ts", text },
  ];
  assert.equal(circularFiles(pair(`import { a } from "./a.ts";`), isLoaded), [
    "cmd/a.ts",
    "cmd/b.ts",
  ]);
  assert.equal(circularFiles(pair(`import type { A } from "./a.ts";`), isLoaded), []);
});

test("the files of objects import each other in one direction, also their types", () => {
  const files = codeFiles().filter(({ path }) => path.startsWith("client/objects/"));
  assert.equal(
    circularFiles(files, () => true),
    [],
  );
});

/** The files and packages that `path` loads before it runs. Its `import()` and `require` come later. */
function loadedBy(path: string): string[] {
  const texts = new Map(codeFiles().map((file) => [file.path, file.text]));
  const loaded = new Set([path]);
  // The loop also visits the files that it adds.
  for (const from of loaded) {
    for (const { specifier, typesOnly, isCall } of importsOf(texts.get(from) ?? "")) {
      if (!typesOnly && !isCall) loaded.add(target(from, specifier));
    }
  }
  return [...loaded];
}

test("the start of the program, and of a node, loads nothing slow that it may not need", () => {
  const optional =
    /^(?:node:(?:http[s2]?|child_process|readline|querystring)$|croner|@bufbuild|aws4fetch|@aws-sdk|@smithy|csv-parse|string-w)/;
  const ofNodes =
    /^(?:node:(?:zlib|tls)|hono|@msgpack\/msgpack|@valibot\/to-json-schema|repl\/repl\.ts)$/;
  const among = (path: string, slow: RegExp) => loadedBy(path).filter((name) => slow.test(name));
  for (const start of ["cmd/program.ts", "cmd/commands.ts"]) {
    assert.equal(among(start, optional), []);
    assert.equal(among(start, ofNodes), []);
  }
  assert.equal(among("cmd/serve/run-node.ts", optional), []);
  assert.ok(among("cmd/serve/run-node.ts", ofNodes).includes("hono"));
  assert.equal(among("cmd/archive/store/open-store.ts", /^@aws-sdk|^@smithy/), []);
});

test("the start of the program loads the declarations without the work of exports, of Deno KV and of a replica", () => {
  const work = [
    "cmd/transfer/export.ts",
    "server/domains/deno/store/databases.ts",
    "server/raft/step.ts",
    "server/state/earlier/earlier-rules.ts",
    "server/state/machines.ts",
  ];
  const atStart = ["cmd/program.ts", "cmd/commands.ts"].flatMap(loadedBy);
  assert.equal(
    work.filter((path) => atStart.includes(path)),
    [],
  );
  assert.equal(
    work.filter((path) => codeFiles().some((file) => file.path === path)),
    work,
  );
});

test("the start of a frequent command, such as kv get, loads no domain but that of keys", () => {
  const ofOthers = (path: string): string[] =>
    loadedBy(path).filter((name) => /^server\/(?:app\/|domains\/(?!keys\/))/.test(name));
  assert.equal(ofOthers("cmd/program.ts"), []);
  assert.ok(loadedBy("cmd/program.ts").includes("cmd/frequent-commands.ts"));
  assert.ok(ofOthers("cmd/commands.ts").includes("server/app/domains.ts"));
});

test("relative imports carry their extension", () => {
  const bare = codeFiles().flatMap(({ path, text }) =>
    importsOf(text)
      .filter(({ specifier }) => /^\.\.?\//.test(specifier) && !/\.(?:ts|js|json)$/.test(specifier))
      .map(({ specifier, line }) => `${path}:${line}: ${specifier}`),
  );
  assert.equal(bare, []);
});

test("the core may import nothing but itself", () => {
  assertAllowed("server/raft/raft.ts", `import { must } from "../base/assert.ts";`);
  assertForbidden("server/raft/raft.ts", `import { Node } from "../node.ts";`);
  assertForbidden("server/raft/raft.ts", `import type { Node } from "../node.ts";`);
  assertForbidden("server/raft/raft.ts", `import fs from "node:fs";`);
  assertForbidden("server/raft/raft.ts", `import { Hono } from "hono";`);
});

test("the server may not import storage, repl or cmd", () => {
  assertAllowed("server/app/app.ts", `import { cors } from "hono/cors";`);
  assertForbidden("server/app/app.ts", `import { Log } from "../../storage/log/raft-log.ts";`);
  assertForbidden("server/app/app.ts", `import type { Log } from "../../storage/log/raft-log.ts";`);
  assertForbidden("server/replica/loop/replica.ts", `import "../../../repl/repl.ts";`);
  assertForbidden("server/replica/loop/replica.ts", `import x from "../../../cmd/kv.ts";`);
  assertForbidden("server/replica/loop/replica.ts", `import { cac } from "cac";`);
});

test("storage may import the core's types and the state machine's port", () => {
  assertAllowed("storage/log.ts", `import type { Message } from "../server/raft/message.ts";`);
  assertAllowed("storage/log.ts", `import { type Raft } from "../server/raft/raft.ts";`);
  assertAllowed("storage/log.ts", `import { apply } from "../server/state/keys/command.ts";`);
  assertForbidden("storage/log.ts", `import { Raft } from "../server/raft/raft.ts";`);
  assertForbidden("storage/log.ts", `import { type A, Raft } from "../server/raft/raft.ts";`);
  assertForbidden("storage/log.ts", `import { Node } from "../server/node.ts";`);
});

test("the prompt may import the client port alone, and types", () => {
  assertAllowed("repl/repl.ts", `import { level } from "../server/store/store.ts";`);
  assertAllowed("repl/repl.ts", `import type { Limits } from "../server/limits.ts";`);
  assertForbidden("repl/repl.ts", `import { Limits } from "../server/limits.ts";`);
  assertForbidden("repl/repl.ts", `import { Disk } from "../storage/disk.ts";`);
});

test("the client may import nothing but itself", () => {
  assertAllowed("client/client.ts", `import { KvError } from "./values/error.ts";`);
  assertForbidden("client/client.ts", `import { Buffer } from "node:buffer";`);
  assertForbidden("client/client.ts", `import type { Row } from "../server/store/store.ts";`);
});

test("the console may import the client, and nothing that needs a server", () => {
  assertAllowed("console/api.ts", `import { textOf } from "../client/values/bytes.ts";`);
  assertForbidden("console/api.ts", `import { Buffer } from "node:buffer";`);
  assertForbidden(
    "console/api.ts",
    `import { Fields } from "../server/store/format/json-fields.ts";`,
  );
});

test("commands may import everything but tests", () => {
  assertAllowed("cmd/kv.ts", `import { Log } from "../storage/log.ts";`);
  assertForbidden("cmd/kv.ts", `import { runFile } from "../test/harness/run-file.ts";`);
  assertForbidden("cmd/kv.ts", `import { test } from "uvu";`);
});

test("every form of import is seen", () => {
  const from = "server/raft/raft.ts";
  assertForbidden(from, `import {\n  a,\n  b,\n} from '../node.ts';`);
  assertForbidden(from, `import * as all from "../node.ts";`);
  assertForbidden(from, `export { a } from "../node.ts";`);
  assertForbidden(from, `export * from "../node.ts";`);
  assertForbidden(from, `import "../node.ts";`);
  assertForbidden(from, `const a = await import("../node.ts");`);
  assertForbidden(from, "const a = await import(`../${name}.ts`);");
  assertForbidden(from, `const a = require("../node.ts");`);
  assertForbidden(from, `import fs from "fs";`);
  assertAllowed(from, `// import { a } from "../node.ts";`);
});

test.run();
