/** Loads the recipes of the manual, so that tests run the code that users copy. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Scope } from "../e2e/scope.ts";

type MakeRecipes<Recipes> = (used: Readonly<Record<string, unknown>>) => Recipes;

/**
 * Returns a function that evaluates the declarations of `programs`, and returns them by name. It gets the values that the
 * programs import, and `kv`. The declarations of a program lie between `connect` and its last paragraph, which calls them.
 */
export async function loadRecipes<Recipes>(
  scope: Scope,
  programs: readonly string[],
): Promise<MakeRecipes<Recipes>> {
  const declarations = programs
    .map((code) => /= connect\(.*\n([^]*)\n\n/.exec(code)?.[1])
    .join("\n");
  const names = declarations.match(/(?<=^(?:const|async function) )\w+/gm)?.join();
  const file = join(scope.temporaryDirectory(), "recipes.mts");
  const head = "export function make({ kv, json, text, z, KvError, process })";
  writeFileSync(file, `${head} { ${declarations}\nreturn { process, ${names} }; }`);
  return ((await import(file)) as { make: MakeRecipes<Recipes> }).make;
}
