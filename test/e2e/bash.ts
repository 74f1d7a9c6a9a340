/** Runs shell scripts without blocking the test, whose servers and loops must keep working. */

import { execFile } from "node:child_process";
import * as assert from "uvu/assert";
import { cleanEnvironment, root } from "./executable.ts";

/** Against hangs alone. */
const scriptMs = 400_000;

export class Shell {
  readonly variables: Record<string, string>;
  readonly directory: string;

  constructor(variables: Record<string, string> = {}, directory = root) {
    this.variables = variables;
    this.directory = directory;
  }

  /** `words` are the arguments of the script. */
  attempt(script: string, ...words: string[]) {
    const options = {
      cwd: this.directory,
      env: cleanEnvironment(this.variables),
      timeout: scriptMs,
    };
    return new Promise<{ isOk: boolean; stdout: string; output: string }>((resolve) => {
      const child = execFile(
        "bash",
        ["-ec", script, "-", ...words],
        options,
        (error, stdout, stderr) => {
          resolve({ isOk: error === null, stdout: stdout.trim(), output: stdout + stderr });
        },
      );
      child.stdin?.end();
    });
  }

  /** Returns the standard output of a script that must succeed. */
  async run(script: string, ...words: string[]): Promise<string> {
    const { isOk, stdout, output } = await this.attempt(script, ...words);
    assert.ok(isOk, `${script} ${words.join(" ")}:\n${output}`);
    return stdout;
  }

  async fails(script: string, message: RegExp): Promise<void> {
    const { isOk, output } = await this.attempt(script);
    assert.not.ok(isOk, `${script} has succeeded:\n${output}`);
    assert.ok(message.test(output), `${script} does not say ${message}:\n${output}`);
  }
}
