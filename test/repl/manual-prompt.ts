/** Replays what a manual shows at the prompt. */

import * as assert from "uvu/assert";
import { LineExecutor } from "../../repl/line-executor.ts";
import { codeBlocks, type ManualPage } from "../style/manual.ts";
import { PromptStore } from "./prompt-store.ts";

const prompt = /^kv\[[\w ]+\]> /;
const continued = /^\.\.\. /;

const isTyped = (line: string): boolean => prompt.test(line) || continued.test(line);

/** The manual shows the revisions of a cluster, which has more entries of its own. */
const withoutRevisions = (text: string): string => text.replaceAll(/revision \d+/g, "revision N");

/** The block with what the prompt says today. */
async function replay(block: string): Promise<string> {
  const executor = new LineExecutor(new PromptStore());
  const lines: string[] = [];
  for (const line of block.split("\n").filter(isTyped)) {
    lines.push(line);
    const typed = line.replace(prompt, "").replace(continued, "");
    const { text } = await executor.execute(typed, { columns: null });
    if (text !== null) lines.push(text);
  }
  return `${lines.join("\n")}\n`;
}

export async function assertPromptExamples(pages: readonly ManualPage[]): Promise<void> {
  const blocks = pages
    .flatMap(({ text }) => codeBlocks(text, "text"))
    .filter((block) => prompt.test(block));
  assert.ok(blocks.length >= 2);
  for (const block of blocks) {
    assert.is(withoutRevisions(await replay(block)), withoutRevisions(block));
  }
}
