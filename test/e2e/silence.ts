/** No process prints a secret that it was given, and none logs a token. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";

const fileFlags: readonly string[] = [
  "--secret-file",
  "--token-file",
  "--tls-key",
  "--key-file",
  "--out",
];
const fileVariables = ["KV_SECRET_FILE", "KV_TOKEN_FILE", "KV_TLS_KEY", "KV_KEY_FILE"];
const textVariables = ["KV_SECRET", "KV_TOKEN"];

/** A shorter line could be in an output by chance. */
const lineCharactersMin = 16;
/** So much of the end of a line cannot be guessed. */
const endCharacters = 20;

const token = /kv_(?:[0-9a-f]{12}|root)_[\w-]{20}/;

export interface GivenSecrets {
  readonly command: readonly string[];
  readonly environment?: Readonly<Record<string, string>> | undefined;
  readonly directory?: string | undefined;
}

/** The lines of the secrets in the variables of a process, and in the files that it was told to read or write. */
export function secretsOf({ command, environment = {}, directory = "." }: GivenSecrets): string[] {
  const files = [
    ...command.filter((_, at) => fileFlags.includes(command[at - 1] ?? "")),
    ...fileVariables.flatMap((name) => environment[name] ?? []),
  ];
  const texts = textVariables.flatMap((name) => environment[name] ?? []);
  const all = [...texts, ...files.map((file) => textIn(resolve(directory, file)))];
  return all
    .flatMap((text) => text.split("\n"))
    .map((line) => line.trim())
    .filter((line) => line.length >= lineCharactersMin && !line.startsWith("-----"));
}

function textIn(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    // The file does not exist yet, or not any more, or a test wants to see what happens without it.
    return "";
  }
}

/** Throws if `text` contains one of the secrets, also in base64, or any token. */
export function assertSilent(text: string, secrets: readonly string[]): void {
  for (const secret of secrets) {
    const encoded = Buffer.from(secret).toString("base64").slice(0, 24);
    assertWithout(text, text.indexOf(secret.slice(-endCharacters)));
    assertWithout(text, text.indexOf(encoded));
  }
  assertWithout(text, text.search(token));
}

function assertWithout(text: string, at: number): void {
  if (at < 0) return;
  throw new Error(`a secret was printed after ${JSON.stringify(text.slice(0, at).slice(-100))}`);
}
