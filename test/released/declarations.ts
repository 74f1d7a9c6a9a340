/** Loads the entry points of several versions into one type checker. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { API, type Project, type Symbol as Named } from "typescript/unstable/sync";
import { root } from "../e2e/executable.ts";
import type { Scope } from "../e2e/scope.ts";
import { both, TypeComparison, type Pair } from "./type-comparison.ts";

/**
 * Some types depend on their type arguments, so only an instance shows their members. These programs make instances, whose
 * types are compared as the entry point `samples`. A version gets the programs for the entry points that it has.
 */
const samples: Readonly<Record<string, string>> = {
  client: `
    declare const kv: client.Client;
    // Of an exported generic type, the comparison would see only the type arguments.
    declare function members<T>(value: T): { [K in keyof T]: T[K] };
    const [put, get] = [{ op: "put", key: "a", value: "1" }, { op: "get", key: "a" }] as const;
    export const plain = await kv.txn().do(put, get, { op: "incr", key: "n" }).commit();
    export const conditional = await kv.txn().when({ key: "a", revision: 1 }).do(put).otherwise(get).commit();
    export const listed = await kv.txn().do(...([] as client.Operation[])).commit();
    export const result = members({} as client.TransactionResult);`,
  service: `
    const counter = service.object("counter", { value: 0 }, {
      add: (self, by: number = 1) => (self.state.value += by),
      read: (_self, _key: string, ..._more: string[]) => ({ list: [1], none: null, date: new Date() }),
      clear(_self) {},
    });
    export const { name, initial, methods } = counter;
    export const local = members((await service.serve([counter])).get(counter, "a"));
    // A wrapper reads the options, whatever forms they have.
    const wrapped: typeof service.serve = (kinds, options) => {
      const flags: object = options && "programFlags" in options ? options.programFlags : {};
      const read: [number | undefined, string | undefined] = [options?.id, options?.keyspace];
      console.log(flags, read);
      return service.serve(kinds, options && { ...options });
    };
    await wrapped([counter]);
    export const fetched = members(kv.object(counter, "a"));`,
  object: `
    export const remote = members(kv.remote<typeof counter>("counter", "a"));
    export const json = members({} as object.JsonOf<{ maybe?: boolean; dates: readonly Date[] }>);`,
};

export class Declarations {
  readonly #project: Project;
  /** The files of the entry points, by the directory of a version and the name of the entry point. */
  readonly #entries: ReadonlyMap<string, ReadonlyMap<string, string>>;

  /** Each of `sources` is a directory with a `package.json` whose `exports` are TypeScript files. */
  constructor(scope: Scope, sources: readonly string[]) {
    this.#entries = new Map(sources.map((source) => [source, entriesOf(scope, source)]));
    const configuration = join(scope.temporaryDirectory(), "tsconfig.json");
    const settings = {
      extends: join(root, "tsconfig.json"),
      compilerOptions: { typeRoots: [join(root, "node_modules/@types")] },
      include: [],
      files: [...this.#entries.values()].flatMap((entries) => [...entries.values()]),
    };
    writeFileSync(configuration, JSON.stringify(settings));
    const api = new API({ cwd: root });
    scope.onEnd(() => api.close());
    const [project] = api.updateSnapshot({ openProjects: [configuration] }).getProjects();
    if (project === undefined) throw new Error(`the type checker cannot open ${configuration}`);
    this.#project = project;
  }

  /** The changes from one version to another that can keep a program from compiling, sorted. */
  differences(sources: Pair<string>): string[] {
    const [old, now] = both(
      sources,
      (source) => this.#entries.get(source) ?? new Map<never, never>(),
    );
    const modules = new Map<string, Pair<Named>>();
    const found: string[] = [];
    for (const [entry, file] of old) {
      const other = now.get(entry);
      if (other === undefined) found.push(`${entry} is missing`);
      else modules.set(entry, [this.#moduleOf(file), this.#moduleOf(other)]);
    }
    const errors = this.#project.program.getSemanticDiagnostics(now.get("samples"));
    found.push(...errors.map(({ text }) => `samples do not compile: ${text}`));
    const comparison = new TypeComparison(this.#project.checker);
    comparison.compareModules(modules);
    return [...found, ...comparison.differences].sort();
  }

  #moduleOf(file: string): Named {
    const source = this.#project.program.getSourceFile(file);
    const module = source && this.#project.checker.getSymbolAtLocation(source);
    if (module === undefined) throw new Error(`${file} is not a module`);
    return module;
  }
}

function entriesOf(scope: Scope, source: string): ReadonlyMap<string, string> {
  const { exports } = JSON.parse(readFileSync(join(source, "package.json"), "utf8")) as {
    readonly exports: Readonly<Record<string, string>>;
  };
  const entries = new Map(
    Object.entries(exports).map(([name, path]) => [name.slice("./".length), join(source, path)]),
  );
  const lines = Object.entries(samples).flatMap(([entry, program]) => {
    const path = entries.get(entry);
    return path === undefined
      ? []
      : [`import * as ${entry} from ${JSON.stringify(path)};`, program];
  });
  const file = join(scope.temporaryDirectory(), "samples.mts");
  writeFileSync(file, [...lines, "export {};"].join("\n"));
  return entries.set("samples", file);
}
