/** The bytes of the commands of the feature `deadlines`. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../server/app/domains.ts";
import { decodeCommand, encodeCommand } from "../../../server/state/commands/command-codec.ts";
import { namedKeysMax, type Command } from "../../../server/state/commands/command.ts";
import { dateMsMax, dateMsMin } from "../../../server/state/commands/dates.ts";
import { transactionOf } from "../../../server/state/commands/transaction.ts";
import { expiredPerEntry } from "../../../server/state/rows/deadlines.ts";

const put = { op: "put", key: "k", value: Uint8Array.of(7), contentType: null } as const;
const commands: Command[] = [
  { op: "expire" },
  { op: "expire", wallMs: dateMsMin },
  { op: "expire", keys: ["k", "\0lease/7"] },
  { op: "expire", keys: ["é"], wallMs: 0 },
  transactionOf([], { ...put, expiresAtMs: dateMsMax }),
  transactionOf([], { ...put, keepsDeadline: true }),
  transactionOf([], { op: "touch", key: "k", expiresAtMs: dateMsMin, hasPassed: true }),
  transactionOf([], { op: "touch", key: "k" }),
];

test("each command is read as it was written", () => {
  assert.equal(
    commands.map((command) => decodeCommand(encodeCommand(command))),
    commands,
  );
});

test("the stored bytes never change", () => {
  assert.equal(
    commands.map((command) => Buffer.from(encodeCommand(command)).toString("hex")),
    [
      "9206c0",
      "930cdc0000d3000000dc6acfac00",
      "930cdc0002d9016bd908006c656173652f37c0",
      "930cdc0001d902c3a9d30000000000000000",
      "9403dc0000dc00011ad9016bc40107c0d30000e677d21fdbffc2dc0000",
      "9403dc0000dc00011bd9016bc40107c0dc0000",
      "9403dc0000dc00011cd9016bd3000000dc6acfac00c3dc0000",
      "9403dc0000dc00011dd9016bdc0000",
    ],
  );
});

test("a command that is cut or too long is rejected, and no changed byte makes the decoder throw", () => {
  for (const bytes of commands.map(encodeCommand)) {
    assert.is(decodeCommand(Uint8Array.of(...bytes, 0)).op, "refused");
    for (let at = 0; at < bytes.length; at++) {
      assert.is(decodeCommand(bytes.subarray(0, at)).op, "refused");
      for (let byte = 0; byte < 256; byte++)
        assert.type(decodeCommand(bytes.with(at, byte)).op, "string");
    }
  }
});

test("a date outside its range, and too many keys, are rejected", () => {
  const wrong: Command[] = [
    transactionOf([], { ...put, expiresAtMs: dateMsMin - 1 }),
    transactionOf([], { op: "touch", key: "k", expiresAtMs: dateMsMax + 1 }),
    { op: "expire", keys: Array.from({ length: namedKeysMax + 1 }, (_, at) => `${at}`) },
  ];
  for (const command of wrong) assert.is(decodeCommand(encodeCommand(command)).op, "refused");
});

test("one entry can delete all keys that it names", () => {
  assert.ok(namedKeysMax <= expiredPerEntry);
});

test.run();
