/** The programs of the table that use the command line. */

import { storedPairs, type TableProgram } from "./stage.ts";

const undecoded =
  "kv: nothing was decoded; if standard input is a dump, import it with --format dump\n";

/** The result has the exit code and the keys, and `undecoded` if that is the last message. */
function importing(line: string, json: unknown, results: TableProgram["results"]): TableProgram {
  const input = JSON.stringify(json);
  return {
    name: `kv ${line} <<< ${input}`,
    async run({ command, kv }) {
      const { code, stderr } = await command(line, { input });
      return [code, ...(await storedPairs(kv)), ...(stderr.endsWith(undecoded) ? [undecoded] : [])];
    },
    results,
  };
}

/** The results for a file that only 1cac0c90 decodes. */
const decodedOnce = (
  written: readonly string[],
  decoded: readonly string[],
): TableProgram["results"] => ({
  "2b670db5": [0, ...written],
  "1cac0c90": [0, ...decoded],
  "4ab1c1f5": [0, ...written],
  "6755b4cf": [0, ...written, undecoded],
});

const ofConsul = { key: "port", flags: 0, value: "ODA4MA==" };
const header = { cluster_id: 1, revision: 2 };
const kvs = [{ key: "YQ==", create_revision: 2, mod_revision: 2, version: 1, value: "MQ==" }];
const ofWrangler = { key: "a", value: "MQ==", base64: true, expiration_ttl: 3600 };

export const commandPrograms: readonly TableProgram[] = [
  importing("import", [ofConsul], {
    "2b670db5": [0, "port=ODA4MA=="],
    "1cac0c90": [0, "port=8080"],
  }),
  importing("import --format plain-json", [ofConsul], { "1cac0c90": [0, "port=ODA4MA=="] }),
  importing("import --format dump", [ofConsul], { "4ab1c1f5": [0, "port=8080"] }),
  importing("import --format json", [ofConsul], decodedOnce(["port=ODA4MA=="], ["port=8080"])),
  importing(
    "import --format json",
    { header, kvs, count: 1 },
    decodedOnce(
      ["count=1", `header=${JSON.stringify(header)}`, `kvs=${JSON.stringify(kvs)}`],
      ["a=1"],
    ),
  ),
  importing("import --format json", [ofWrangler], decodedOnce(["a=MQ=="], ["a=1 (expires)"])),
  importing(
    "import",
    [{ flags: 0, key: "port", value: "ODA4MA==" }],
    decodedOnce(["port=ODA4MA=="], ["port=8080"]),
  ),
  importing(
    "import",
    [{ ...ofWrangler, expiration_ttl: 59 }],
    decodedOnce(["a=MQ=="], ["a=1 (expires)"]),
  ),
  importing(
    "import",
    { items: [{ key: "a", value: "1" }], total: 1 },
    decodedOnce(['items=[{"key":"a","value":"1"}]', "total=1"], ["a=1"]),
  ),
  importing("import", [{ Key: "port", Flags: 0, Value: "ODA4MA==" }], {
    "2b670db5": [2],
    "1cac0c90": [0, "port=8080"],
    "4ab1c1f5": [2],
    "6755b4cf": [0, "port=8080"],
  }),
  importing("import", [ofConsul, { key: "z", flags: 0, value: null }], {
    "2b670db5": [2],
    "1cac0c90": [0, "port=8080", "z="],
    "4ab1c1f5": [2],
    "6755b4cf": [0, "port=8080", "z="],
  }),
  {
    name: "KV_KEYSPACE='' kv put a 1",
    async run({ command, kv }) {
      const { code } = await command("put a 1", { environment: { KV_KEYSPACE: "" } });
      return [code, ...(await storedPairs(kv))];
    },
    results: { "5eab9d2": [0, "a=1"], "1cac0c90": [2], "4ab1c1f5": [0, "a=1"] },
  },
];
