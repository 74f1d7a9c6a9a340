/** Runs commands, and creates certificates with `kv cert`. */

import { join } from "node:path";
import * as assert from "uvu/assert";
import { commandLineOf, type ProgramForm } from "./executable.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";

const commandMs = 20_000;
export const tlsForms: readonly ProgramForm[] = ["executable", "deno", "node"];

interface Command {
  readonly code?: number;
  readonly form?: ProgramForm;
}

/** Runs a command and returns all that it prints. */
export async function runKv(
  scope: Scope,
  words: readonly string[],
  how: Command = {},
): Promise<string> {
  const { code = 0, form = "executable" } = how;
  const command = [...commandLineOf(form), ...words];
  const child = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
  assert.is((await child.endsWithin(commandMs)).code, code, child.stderr);
  return child.stdout + child.stderr;
}

/** A CA and a certificate for this machine, as the manual creates them. */
export async function createdCertificates(
  scope: Scope,
  {
    form,
    hosts = "127.0.0.1,localhost,kv-1.example.org,::1",
  }: { form?: ProgramForm; hosts?: string } = {},
): Promise<{ ca: string; tls: string }> {
  const directory = scope.temporaryDirectory();
  const [ca, tls] = [join(directory, "ca"), join(directory, "tls")];
  const how = form === undefined ? {} : { form };
  await runKv(scope, ["cert", "ca", "--out", ca], how);
  await runKv(scope, renewal(ca, tls, hosts), how);
  return { ca, tls };
}

export const renewal = (ca: string, tls: string, hosts = "127.0.0.1"): string[] => [
  ...["cert", "node", "--ca", ca, "--out", tls, "--host", hosts],
];
