/**
 * The file `owner-secret` in the directory of a node that has no shared secret. It stands for a token with all rights on
 * this node, so the owner of the files can make a token after all others are lost. Each start writes a new one, so a copy of
 * the directory gives no lasting access.
 */

import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { masterTokenOf } from "../../server/api/access/token-text.ts";
import { systemRandom } from "../process/system.ts";

export class OwnerSecret {
  /** Empty until the file is written. */
  tokens: readonly string[] = [];
  readonly #path: string;
  readonly #warn: (text: string) => void;

  constructor(directory: string, warn: (text: string) => void) {
    this.#path = join(directory, "owner-secret");
    this.#warn = warn;
  }

  /** Replaces the file of an earlier start. */
  renew(): void {
    if (existsSync(this.#path)) this.provide();
  }

  /** Writes the file, unless this process has done so. */
  provide(): void {
    if (this.tokens.length > 0) return;
    const secret = Buffer.from(systemRandom.bytes(32)).toString("base64url");
    try {
      // An existing file would keep its mode.
      rmSync(this.#path, { force: true });
      writeFileSync(this.#path, `${secret}\n`, { mode: 0o600, flag: "wx" });
      this.tokens = [masterTokenOf(Buffer.from(secret))];
    } catch (error) {
      // A node must start on a full disk.
      const { code } = error as NodeJS.ErrnoException;
      this.#warn(`${this.#path} cannot be written (${code}); the next start tries again`);
    }
  }
}
