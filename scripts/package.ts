/**
 * Makes the package that `npm pack` packs, in `dist`:
 *
 *   dist/esm      the client library as ES modules, with types
 *   dist/cjs      the client library for `require`, with types
 *   dist/program  the program `kv`, with everything it needs, which `cmd/bin.js` starts; and the libraries that run a node
 *
 * A checkout exports the client's `.ts` files, so that a folder that is linked into another project works
 * without a build. Node.js and TypeScript refuse `.ts` files in an installed package. So `package.json` is
 * replaced by the package's own while it is packed, and `package.ts --restore` puts the first one back.
 * If packing is interrupted, `git checkout package.json` does the same.
 */

import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { statSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { installedBun } from "./build-inputs.js";
import { bundledLicenses } from "./bundled.ts";
import { commitFlag } from "./git-commit.js";

type Fields = Readonly<Record<string, unknown>>;

interface SourceManifest extends Fields {
  /** The `.ts` file of each entry. */
  readonly exports: Readonly<Record<string, string>>;
  readonly files: readonly string[];
}

const manifestPath = "package.json";
/** The manifest of the checkout, while the package's own takes its place. */
const asidePath = ".package-of-source.json";
const clientRoot = "client";
/** Libraries that run a node. They are built together with the program, because both need nearly all of the source. */
const nodeLibraries = ["node/start-node.ts", "node/service/service.ts", "lab/simulate.ts"];

/** Fields that only work in a checkout. */
const leftOut = ["scripts", "devDependencies", "overrides", "allowScripts"];

/** Every runtime and bundler of the last years runs this. */
const language = ["--target", "es2022", "--lib", "esnext,dom,dom.iterable"];

const formats = {
  import: { directory: "dist/esm", type: "module", module: ["nodenext", "nodenext"] },
  require: { directory: "dist/cjs", type: "commonjs", module: ["commonjs", "bundler"] },
} as const;
type Format = keyof typeof formats;

function run(program: "tsc" | "bun", args: readonly string[]): void {
  // Bun installs a dependency without the package `bun`, but runs this file itself.
  const bun = process.versions["bun"] === undefined ? installedBun : process.execPath;
  const [file, ...before] =
    program === "bun" ? [bun] : [process.execPath, "node_modules/typescript/bin/tsc"];
  // The output of `npm pack` is the name of the archive.
  execFileSync(file, [...before, ...args], { stdio: ["ignore", 2, "inherit"] });
}

const json = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;

/** Types that the declarations mention. A program may have no types of a browser or of Node.js. */
const globals = `/// <reference lib="es2022" />
/// <reference lib="esnext.disposable" />
interface AbortSignal {}
interface Headers {}
interface Request {}
interface ReadableStream<R = any> {}
interface RequestInit {}
interface Response {}
`;

const filesBelow = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((name) =>
    /\.\w+$/.test(name),
  );

function buildClient(format: Format, declarations?: ReadonlyMap<string, string>): void {
  const { directory, type, module } = formats[format];
  const [kind, resolution] = module;
  // Each file is named, because no file imports the adapters.
  const sources = filesBelow(clientRoot).map((name) => join(clientRoot, name));
  run("tsc", [
    "--ignoreConfig",
    ...sources,
    // The client needs the types of no package, so the build is the same with and without Better Auth.
    "--noResolve",
    "--rootDir",
    clientRoot,
    "--outDir",
    directory,
    "--module",
    kind,
    "--moduleResolution",
    resolution,
    "--types",
    "",
    "--strict",
    "--exactOptionalPropertyTypes",
    "--declaration",
    "--rewriteRelativeImportExtensions",
    ...language,
  ]);
  writeFileSync(join(directory, "package.json"), json({ type }));
  writeFileSync(join(directory, "globals.d.ts"), globals);
  for (const [name, text] of declarations ?? []) {
    mkdirSync(join(directory, dirname(name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  for (const name of filesBelow(directory)) {
    if (!name.endsWith(".d.ts") || name === "globals.d.ts") continue;
    const path = join(directory, name);
    const toGlobals = `${"../".repeat(name.split(/[\\/]/).length - 1) || "./"}globals.d.ts`;
    // The compiler rewrites the imports in JavaScript, and not in declarations.
    const text = readFileSync(path, "utf8").replaceAll(/(from "\.[^"]*)\.ts"/g, '$1.js"');
    writeFileSync(path, `/// <reference path="${toGlobals}" />\n${text}`);
  }
}

/** The declarations of `nodeLibraries` and of the files that they mention, beside those of the client. */
function nodeDeclarations(): ReadonlyMap<string, string> {
  const directory = "dist/declarations";
  // Only the public files are read later, and their types are written out. So nothing has to be checked, and the types
  // of the runtimes may be missing.
  run("tsc", [
    "--ignoreConfig",
    ...nodeLibraries,
    "--rootDir",
    ".",
    "--outDir",
    directory,
    "--noCheck",
    "--declaration",
    "--emitDeclarationOnly",
    "--allowImportingTsExtensions",
    "--module",
    "nodenext",
    "--types",
    "",
    "--resolveJsonModule",
    ...language,
  ]);
  const found = new Map<string, string>();
  const mentioned = nodeLibraries.map((source) => source.replace(/\.ts$/, ".d.ts"));
  // The loop also visits the files that it adds.
  for (const name of mentioned) {
    if (name.startsWith(`${clientRoot}/`) || found.has(name)) continue;
    const text = readFileSync(join(directory, name), "utf8");
    found.set(name, text.replaceAll(`../${clientRoot}/`, "../"));
    for (const [, path = ""] of text.matchAll(/from "(\.[^"]*)\.ts"/g)) {
      mentioned.push(posix.join(posix.dirname(name), `${path}.d.ts`));
    }
  }
  rmSync(directory, { recursive: true });
  return found;
}

/** Packages are part of the program, except the one that a runtime can do without. */
function buildProgram(): void {
  run("bun", [
    "build",
    "cmd/kv.ts",
    ...nodeLibraries,
    "--target=node",
    "--splitting",
    ...["--outdir", "dist/program", "--entry-naming", "[name].[ext]", commitFlag()],
  ]);
  writeFileSync("dist/program/LICENSES.txt", bundledLicenses());
}

/**
 * The built files and types of one entry point, for `import` and for `require`. The libraries that run a node await the
 * parts of their runtime while they load, which `require` does not allow.
 */
function conditions(source: string): Fields {
  const built = source.replace(`./${clientRoot}/`, "").replace(/^\.\//, "").replace(/\.ts$/, "");
  if (nodeLibraries.includes(source.slice(2))) {
    const code = `./dist/program/${posix.basename(built)}.js`;
    return { import: { types: `./${formats.import.directory}/${built}.d.ts`, default: code } };
  }
  const files = Object.entries(formats).map(([format, { directory }]) => {
    const path = `./${directory}/${built}`;
    return [format, { types: `${path}.d.ts`, default: `${path}.js` }];
  });
  return Object.fromEntries(files) as Fields;
}

function packedManifest(source: SourceManifest): Fields {
  const kept = Object.entries(source).filter(([name]) => !leftOut.includes(name));
  const entries = Object.entries(source.exports).map(([name, path]) => [name, conditions(path)]);
  return {
    ...Object.fromEntries(kept),
    exports: { ...Object.fromEntries(entries), "./package.json": "./package.json" },
  };
}

function restore(): void {
  if (existsSync(asidePath)) renameSync(asidePath, manifestPath);
}

/** If npm cannot write the archive, it does not run `postpack`, and `package.json` would stay replaced. */
function checkDestination(): void {
  const directory = process.env["npm_config_pack_destination"] ?? "";
  if (directory === "" || statSync(directory, { throwIfNoEntry: false })?.isDirectory()) return;
  console.error(`package: ${directory} is not a directory; create it first`);
  process.exit(1);
}

function build(): void {
  restore();
  checkDestination();
  const text = readFileSync(manifestPath, "utf8");
  const source = JSON.parse(text) as SourceManifest;
  rmSync("dist", { recursive: true, force: true });
  // The program contains the console and the license texts. In an install from a git URL, nothing has built them before.
  run("bun", ["scripts/console.ts"]);
  run("bun", ["scripts/licenses.ts"]);
  buildClient("import", nodeDeclarations());
  buildClient("require");
  buildProgram();
  writeFileSync(asidePath, text);
  writeFileSync(manifestPath, json(packedManifest(source)));
}

/** On the public registry, the name of this package belongs to another one. */
function checkName(): void {
  const { name } = JSON.parse(readFileSync(manifestPath, "utf8")) as { readonly name: string };
  // npm sets the variable only for another registry.
  if (name !== "kv" || process.env["npm_config_registry"] !== undefined) return;
  const remedy = "change `name` in package.json to one of yours, such as @example/kv";
  console.error(`kv: on the public npm registry, "kv" is another package; ${remedy}`);
  process.exit(1);
}

if (process.argv.includes("--restore")) restore();
else if (process.argv.includes("--check-name")) checkName();
else build();
