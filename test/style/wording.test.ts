/** Plain technical English in the comments and messages of the product, and in the manual. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { manualPages, withoutCode } from "./manual.ts";
import { codeFiles, codeOnly, lineAt, type SourceFile } from "./source.ts";

/** Its sentences are in stored data. */
const frozen = "server/state/earlier/sentences.ts";

interface Wording {
  /** A space stands for any white space. A capital letter marks the start of a sentence. */
  readonly refused: RegExp;
  /** Advice for the author. */
  readonly instead: string;
}

const repeatTheNoun = "repeat the noun: an editor shows each comment alone";
const nameTheSubject = `name the subject: "a node that …", "no client", "every member"`;

const wordings: readonly Wording[] = [
  { refused: /\bThe same\b|\b(?:And as|As|So) (?:many|much)\b/, instead: repeatTheNoun },
  { refused: /\bThose\b|\bOf (?:those|these|which|whom)\b/, instead: repeatTheNoun },
  { refused: /\bWho(?:se|m)?\b(?![^.]*\?)/, instead: nameTheSubject },
  { refused: /\bwho(?:m|so)?ever\b|\b(?:some|any|every|no)body\b/i, instead: nameTheSubject },
  { refused: /\b(?:[Hh]e|[Hh]im|[Hh]is|himself)\b/, instead: nameTheSubject },
  { refused: /\bthose who\b/i, instead: `write "nodes that", "clients that"` },
  {
    refused: /\bWhere (?:it|there|that|this|they|no|nothing)\b[^.:;]*,/,
    instead: `begin a condition with "If" or "When"`,
  },
  { refused: /\bat the most\b/i, instead: `write "at most"` },
  {
    refused: /\b(?:is|are|was|were|be|been) cut off\b/,
    instead: `write "disconnected", "truncated"`,
  },
  {
    refused: /\bg[ia]ves? up\b|\bgiv(?:en|ing) up\b/i,
    instead: `write "times out", "stops retrying"`,
  },
];

/** The text of comments and strings. Every character keeps its place; code becomes `|`. */
function proseOnly(text: string): string {
  const code = codeOnly(text);
  const prose = Array.from(text.split(""), (character, at) =>
    /\s/.test(character) || code[at] !== character ? character : "|",
  );
  const signs = /^\s*(?:\/\*\*?|\*\/?|\/\/)/gm;
  return prose.join("").replaceAll(signs, (sign) => sign.replaceAll(/\S/g, " "));
}

const violations = ({ path, text }: SourceFile): string[] => violationsIn(path, proseOnly(text));

function violationsIn(path: string, prose: string): string[] {
  return wordings.flatMap(({ refused: { source, flags }, instead }) =>
    [...prose.matchAll(new RegExp(source.replaceAll(" ", String.raw`\s+`), `${flags}g`))].map(
      ({ 0: found, index }) =>
        `${path}:${lineAt(prose, index)}: "${found.replaceAll(/\s+/g, " ")}": ${instead}`,
    ),
  );
}

test("comments and messages are in plain technical English", () => {
  const files = codeFiles().filter(({ path }) => path !== frozen && !path.startsWith("test/"));
  assert.equal(files.flatMap(violations), []);
});

/** The lines of comments that another comment separates from the code that they describe. */
const separated = ({ path, text }: SourceFile): string[] =>
  [...text.matchAll(/\*\/\n *\/\*\*/g)].map(({ index }) => `${path}:${lineAt(text, index)}`);

test("every comment stands before the code that it describes", () => {
  assert.equal(codeFiles().flatMap(separated), []);
  assert.equal(separated({ path: "a.ts", text: "/** One. */\n/** Two. */\nlet two;" }), ["a.ts:1"]);
});

test("the manual is in plain technical English", () => {
  const found = manualPages().flatMap(({ path, text }) => violationsIn(path, withoutCode(text)));
  assert.equal(found, []);
});

test("wording that has to be decoded is refused in comments, strings and templates", () => {
  for (const text of [
    "/** The same for a follower. */",
    "/** Ticks. And as\n * many for the first election. */",
    "// Of those, one is sent.",
    "// Who may not campaign waits.",
    "/** Whoever reads slowly is dropped. */",
    "/** Tells those\n * who ask. */",
    "// Where there is no space, writes fail.",
    `fail("nobody leads");`,
    "fail(`${name} is cut off`);",
    `const help = "rows at the most";`,
  ]) {
    assert.is(violations({ path: "a.ts", text }).length, 1, text);
  }
});

test("ordinary English and code are accepted", () => {
  for (const text of [
    "/** The node whose log is longest wins. It tells the client who leads. */",
    "/** Entries of the same term. Who leads? */",
    "// Where the log lies, or null. Finds the file where an entry is, as many entries as fit, and those after them.",
    "const nobody = who(his, he);",
    `const table = { a: "voters", who: 1 };`,
  ]) {
    assert.equal(violations({ path: "a.ts", text }), [], text);
  }
});

test.run();
