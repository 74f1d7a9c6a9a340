/**
 * Recorded answers of the executable. A transcript has cases and their answers:
 *
 *   # A comment.
 *   GET /v1/kv/a          a case begins in the first column
 *     200 …               its answer is indented
 *
 * The cases of a transcript run in order on a new node. To add a case, write its line and rewrite the transcript.
 *
 *   KV_RECORDED=jobs,leases   plays only the transcripts with these names
 *   KV_REWRITE=1              writes the answers instead of comparing them; read the diff
 *   KV_BINARY=FILE            runs another executable than `./kv`
 */

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { scenario, type Scope } from "../e2e/scope.ts";

/** Returns the lines of the answer to each case. */
export type Player = (scope: Scope, cases: readonly string[]) => Promise<string[][]>;

/** Plays transcripts in another place than that of their recording. They are never rewritten. */
export interface Replay {
  readonly names: readonly string[];
  /** Returns the answer that is right in this place. */
  readonly expected: (line: string, recorded: readonly string[]) => readonly string[];
}

interface RecordedCase {
  /** The comments and empty lines before the case. */
  readonly before: readonly string[];
  readonly line: string;
  readonly lineNumber: number;
  readonly answer: string[];
}

const indent = "  ";
const isRewriting = process.env["KV_REWRITE"] === "1";
const selected = process.env["KV_RECORDED"]?.split(",");

function casesIn(text: string): RecordedCase[] {
  const cases: RecordedCase[] = [];
  let before: string[] = [];
  for (const [at, line] of text.split("\n").entries()) {
    if (line.startsWith(indent)) cases.at(-1)?.answer.push(line.slice(indent.length));
    else if (line === "" || line.startsWith("#")) before.push(line);
    else {
      cases.push({ before, line, lineNumber: at + 1, answer: [] });
      before = [];
    }
  }
  return cases;
}

/** Editors remove white space at the end of a line, so `¶` marks it, and empty lines too. */
const marked = (line: string): string => (/\S$/.test(line) ? line : `${line}¶`);

/** The lines that only one side has, or all lines if only their order differs. */
function difference(recorded: readonly string[], actual: readonly string[]): string[] {
  const lost = recorded.filter((line) => !actual.includes(line));
  const added = actual.filter((line) => !recorded.includes(line));
  const [minus, plus] = lost.length + added.length > 0 ? [lost, added] : [recorded, actual];
  return [...minus.map((line) => `  - ${line}`), ...plus.map((line) => `  + ${line}`)];
}

async function play(scope: Scope, path: string, player: Player, replay?: Replay): Promise<void> {
  const cases = casesIn(readFileSync(path, "utf8"));
  const answers = await player(
    scope,
    cases.map(({ line }) => line),
  );
  const text: string[] = [];
  const differences: string[] = [];
  for (const [at, { before, line, lineNumber, answer: recorded }] of cases.entries()) {
    const answer = replay?.expected(line, recorded) ?? recorded;
    const actual = (answers[at] ?? []).map(marked);
    text.push(...before, line, ...actual.map((each) => indent + each));
    if (actual.join("\n") === answer.join("\n")) continue;
    differences.push(`line ${lineNumber}: ${line}`, ...difference(answer, actual));
  }
  if (isRewriting && replay === undefined) writeFileSync(path, `${text.join("\n")}\n`);
  else if (differences.length > 0) {
    console.log(`\n${path} (- recorded, + now):\n${differences.join("\n")}\n`);
    throw new Error("the answers differ from the transcript");
  }
}

/** Registers a test for each selected transcript in a folder beside this file. */
export function playTranscripts(folder: string, player: Player, replay?: Replay): void {
  const directory = fileURLToPath(new URL(`${folder}/`, import.meta.url));
  for (const file of readdirSync(directory).sort()) {
    const name = file.slice(0, -".txt".length);
    if (selected !== undefined && !selected.includes(name)) continue;
    if (replay !== undefined && !replay.names.includes(name)) continue;
    scenario(`${folder}/${file}`, (scope) => play(scope, directory + file, player, replay));
  }
}
