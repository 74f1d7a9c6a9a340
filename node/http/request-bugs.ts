/** Exceptions in code that serves one request, stream or connection. Each is a bug, and the node continues. */

import { isError } from "../../client/wire/realms.ts";
import { AssertionError } from "../../server/base/assert.ts";
import { withoutTokens } from "../../server/store/failure.ts";
import type { Log } from "../process/log.ts";

export interface RequestBugsOptions {
  readonly log: Pick<Log, "error">;
  /** If the error says that files of the node are damaged, begins their repair and returns true. A failed disk ends the node instead. */
  readonly repairs: (error: unknown) => boolean;
}

export class RequestBugs {
  readonly #options: RequestBugsOptions;
  /** Number of exceptions since the start. */
  total = 0;

  constructor(options: RequestBugsOptions) {
    this.#options = options;
  }

  readonly report = (error: unknown): void => {
    if (this.#options.repairs(error)) return;
    this.total++;
    const what = "a request or a connection failed because of a bug in kv, and the node continues";
    this.#options.log.error(`${what}: ${described(error)}`);
  };
}

/** Only an assertion has its text shown. That of another error may repeat a part of the request, such as a value. */
function described(error: unknown): string {
  if (!isError(error)) return `a thrown ${typeof error}`;
  const { name, message, stack = "", code } = error as NodeJS.ErrnoException;
  const cause = error instanceof AssertionError ? withoutTokens(message) : code;
  const places = stack.split("\n").filter((line) => /^\s+at /.test(line));
  return [cause === undefined ? name : `${name} (${cause})`, ...places].join("\n");
}
