/** Emoji sequences, wide characters and combining marks in tables and in the line editor. */

import stringWidth from "string-width";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lineBytesMax } from "../../../repl/parse/words.ts";
import { shortenedTo, shown, windowOf } from "../../../repl/render/display.ts";
import { renderTable } from "../../../repl/render/table.ts";
import { columnsOf } from "../../../repl/render/text-width.ts";
import { LineEditor } from "../../../repl/terminal/line-editor.ts";
import { Random } from "../../raft/random.ts";

const characters = [
  ["a family", "👨\u200d👩\u200d👧", 2],
  ["a skin tone", "👍🏽", 2],
  ["a flag", "🇩🇪", 2],
  ["a heart with a variation selector", "❤\ufe0f", 2],
  ["a keycap", "1\ufe0f\u20e3", 2],
  ["an ideograph", "日", 2],
  ["a Hangul syllable of three jamo", "\u1112\u1161\u11ab", 2],
  ["a letter with two marks", "e\u0301\u0323", 1],
  ["a Cyrillic letter", "ж", 1],
] as const;

for (const [name, character, width] of characters) {
  test(`${name} is padded in a table, and never cut in two`, () => {
    const table = renderTable({ header: ["key", "n"], rows: [[character, "1"]] }, null);
    assert.is(table.split("\n")[2], `${character}${" ".repeat(5 - width)}1`);
    const long = character.repeat(9);
    assert.is(shortenedTo(long, 9 * width), long);
    assert.is(shortenedTo(long, 8), `${character.repeat(Math.floor(7 / width))}…`);
  });

  test(`${name} is one step of the cursor, and scrolls as a whole`, () => {
    const editor = new LineEditor([]);
    editor.insert(character.repeat(30));
    editor.press("left");
    const { text, cursor } = editor;
    assert.equal(windowOf(text, cursor, 79), { text, columnsBefore: 29 * width });
    assert.equal(windowOf(text, cursor, 19), {
      text: `…${character.repeat(12 / width + 1)}`,
      columnsBefore: 13,
    });
  });
}

test("a line that is cut at its limit stays too long, and has no half of a character", () => {
  const editor = new LineEditor([]);
  editor.insert(`${"a".repeat(lineBytesMax)}😀`);
  assert.equal([editor.text.length, editor.text.isWellFormed()], [lineBytesMax + 1, true]);
});

test("a deletion in a character with very many marks leaves no half of a character", () => {
  for (const keys of [["backspace"], ["home", "delete"]] as const) {
    const editor = new LineEditor([]);
    editor.insert(`😀${"\u0301".repeat(61)}🏽`);
    for (const key of keys) editor.press(key);
    assert.ok(editor.text.isWellFormed(), keys.join());
  }
});

test("the vowel AM of Thai has a column of its own", () => {
  assert.equal(["ทำ", "น้ำ"].map(columnsOf), [2, 2]);
});

test("mixed text has the width that string-width gives it, and fits into its row", () => {
  const random = new Random(1);
  const parts = characters.flatMap(([, character]) => [character, ...character]);
  for (let cycle = 0; cycle < 500; cycle++) {
    const chosen = Array.from({ length: 12 }, () => random.pick([...parts, "a", "…", "\t"]));
    const line = chosen.join("");
    assert.is(columnsOf(shown(line)), stringWidth(shown(line)), line);
    const cursor = chosen.slice(0, random.below(13)).join("").length;
    const columns = 3 + random.below(20);
    assert.ok(stringWidth(windowOf(line, cursor, columns).text) <= columns, line);
  }
});

test.run();
