/** A frequent command starts without the list of all commands, and must behave as it does with that list. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { knownFlagsOf } from "../../cmd/command-line/arguments.ts";
import { offeredFlags } from "../../cmd/command-line/subcommand.ts";
import { commands } from "../../cmd/commands.ts";
import { frequentCommandIn, frequentUsages } from "../../cmd/frequent-commands.ts";
import { commandHelp } from "../../cmd/help.ts";

const isFrequent = (line: string): boolean => frequentCommandIn(line.split(" ")) !== null;

test("a frequent command has the same help and reads its flags in the same way as in the whole list", () => {
  const all = knownFlagsOf([...commands.values()].map(offeredFlags));
  for (const { name } of frequentUsages) {
    const alone = frequentCommandIn([name]);
    assert.ok(alone);
    assert.is(commandHelp(name, alone), commandHelp(name, commands));
    const own = knownFlagsOf([...alone.values()].map(offeredFlags));
    const formsIn = ({ bare, short, values }: typeof all) => [
      [...own.values, ...own.bare].map((flag) => [flag, bare.has(flag)]),
      [...own.short.keys()].map((flag) => [short.get(flag), values.has(flag), bare.has(flag)]),
    ];
    assert.equal(formsIn(own), formsIn(all), name);
  }
});

test("a line with only the flags of a frequent command needs no other command", () => {
  const lines = ["get k", "get --help", "put k - --ttl=5s -o json", "incr k -1", "del -- k"];
  assert.equal(lines.filter(isFrequent), lines);
});

test("any other line needs all commands", () => {
  const lines = ["", "gte k", "txn", "delrange k", "-o json get k", "get k --ttl 5s", "get k -out"];
  assert.equal([...lines, "get k --keyspace a --keyspace b"].filter(isFrequent), []);
});

test.run();
