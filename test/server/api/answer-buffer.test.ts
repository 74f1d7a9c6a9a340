/** The buffer of responses is used again, but no response has a byte of an earlier one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { AnswerBuffer } from "../../../server/api/http/answer-buffer.ts";
import { Random } from "../../raft/random.ts";

const values = ["", "1", "2", "22", "ä", "a\r\nB: b", "\n", "\u010a", "x".repeat(9_000)];

test("each response equals its text, and lacks the values with a line end", () => {
  const random = new Random(1);
  let buffer = new AnswerBuffer();
  for (let cycle = 0; cycle < 5_000; cycle++) {
    if (cycle % 100 === 0) buffer = new AnswerBuffer();
    let head = random.pick(["200 OK\r\n", "200 OK\r\n", "400 No\r\n", "201 Created\r\n"]);
    buffer.begin(head);
    for (let lines = random.below(5); lines > 0; lines--) {
      const name = random.pick(["A", "A", "B", "AB"]);
      const value = random.pick(values.slice(0, random.pick([2, 4, 9])));
      buffer.addLine(name, value);
      if (!/[\r\n\u010a]/.test(value)) head += `${name}: ${value}\r\n`;
    }
    buffer.endLine();
    const text = random.pick(values);
    const body = Buffer.from(text);
    const isAdded = buffer.addBody(random.pick([text, body]), body.length);
    const expected = `${head}\r\n${isAdded ? body.toString("latin1") : ""}`;
    assert.is(buffer.bytes.toString("latin1", 0, buffer.length), expected);
  }
});

test.run();
