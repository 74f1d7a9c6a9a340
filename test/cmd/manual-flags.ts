/** Compares the `kv` commands in a manual with the flags that they take. */

import * as assert from "uvu/assert";
import { commands } from "../../cmd/commands.ts";
import { flagUsage } from "../../node/config/flag.ts";
import { codeBlocks, type ManualPage } from "../style/manual.ts";

export function unknownFlagsIn(pages: readonly ManualPage[]): object[] {
  const shell = pages.flatMap((page) =>
    ["sh", "console"].flatMap((language) => codeBlocks(page.text, language)),
  );
  const lines = shell.flatMap((block) => block.replaceAll("\\\n", "").split("\n"));
  const used = lines.flatMap((line) => {
    const [, name = "", rest = ""] =
      /^(?:\$ )?(?:\.\/)?kv(?!:)(?: ([a-z]+)\b)?(.*)$/.exec(line) ?? [];
    const [own = ""] = rest.split(/ (?:--|\|) /);
    return Array.from(own.matchAll(/ (--[a-z-]+)/g), ([, flag = ""]) => ({ name, flag, line }));
  });
  assert.ok(used.length > 30, `${used.length} flags`);
  return used.filter(({ name, flag }) => {
    const known = Object.entries(commands.get(name)?.flags ?? {});
    return !known.some((each) =>
      flagUsage(...each)
        .split(/[ ,]+/)
        .includes(flag),
    );
  });
}
