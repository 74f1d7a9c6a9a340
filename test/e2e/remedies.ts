/**
 * Follows the table of remedies in `docs/operate/repair.md` on a real cluster. To add a row:
 *
 *   1. Write each command as code that begins with `kv`, with placeholders in capitals, and each other step in bold type.
 *   2. In a scene of `bad-*.test.ts`, produce the finding and call `assertShown`.
 *   3. Call `remedy.run` for each command and `remedy.byHand` for each other step, and then `remedy.assertEnded`.
 *
 * `test/style/remedies.test.ts` fails if a cause has no row, or if no scene follows a step.
 */

import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { remedyRows } from "../style/remedy-table.ts";
import { type Cluster, type ClusterNode, formationMs } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { kvOutput, kvTo } from "./members-scene.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

const remedyMs = 4 * formationMs;
const rows = remedyRows();

const rowOf = (cause: string) =>
  must(
    rows.find((row) => row.cause === cause),
    `docs/operate/repair.md has a row for ${cause}`,
  );

/** Whether the table leads the reader from this line of `kv health` to the row of the cause. */
export const isLineOf = (cause: string, line: string): boolean =>
  rowOf(cause).phrases.some((phrase) => line.includes(phrase));

/** The only step of the row that contains `part`. */
function stepOf(cause: string, part: string): string {
  const steps = rowOf(cause).steps.filter((step) => step.includes(part));
  assert.is(steps.length, 1, `the remedy for ${cause} has one step with "${part}"`);
  return steps[0] ?? "";
}

/** Commands go to node 1. */
export class Remedy {
  readonly #scope: Scope;
  readonly #cluster: Cluster;

  constructor(scope: Scope, cluster: Cluster) {
    this.#scope = scope;
    this.#cluster = cluster;
  }

  /** Runs the command of the row that contains `part`, until it succeeds. `values` replace its placeholders. */
  async run(
    cause: string,
    part: string,
    values: Readonly<Record<string, string>> = {},
    ...flags: string[]
  ): Promise<void> {
    const filled = stepOf(cause, part).replaceAll(/\b[A-Z]+\b/g, (name) =>
      must(values[name], `${name} has a value`),
    );
    const [line = "", file] = filled.split(" > ");
    const words = [...line.split(" ").slice(1), ...flags];
    if (words.includes("--data-dir")) return this.#runOnDirectory(words);
    const { out } = await until(filled, remedyMs, async () => ({
      out: await kvOutput(this.#scope, [this.#cluster.node(1)], ...words),
    }));
    if (file !== undefined) writeFileSync(file, out);
  }

  async #runOnDirectory(words: readonly string[]): Promise<void> {
    const command = [...commandLineOf("executable"), ...words];
    const process = new KvProcess(this.#scope, { name: `kv ${words[0]}`, command });
    assert.is((await process.endsWithin(remedyMs)).code, 0, process.stderr);
  }

  /** Calls `act` for the step that contains `part`. The row of each cause must have such a step. */
  async byHand(causes: string | readonly string[], part: string, act: () => unknown) {
    for (const cause of [causes].flat()) stepOf(cause, part);
    await act();
  }

  /** Waits until `kv health` reports no problem at all, and no warning with one of the causes. */
  async assertEnded(...causes: string[]): Promise<void> {
    await until(`the end of ${causes.join(", ")}`, remedyMs, async () => {
      const { code, error } = await kvTo(this.#scope, [this.#cluster.node(1)], "health");
      if (code !== 0 || causes.some((cause) => isLineOf(cause, error))) throw new Error(error);
      return true;
    });
  }

  /** Moves a directory out of the data directory of the node. */
  moveAway(node: ClusterNode, directory: string): void {
    renameSync(join(node.directory, directory), join(this.#scope.temporaryDirectory(), directory));
  }
}
