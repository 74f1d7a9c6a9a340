/** Empties the storage of a library, which may have more keys than one request can delete. */

import type { Client } from "../client.ts";
import { everyKeyWith } from "../values/whole-deletion.ts";
import { asOneWrite } from "../values/call-effect.ts";
import { deletedKeysMax } from "../values/selection.ts";
import { withQueues } from "../values/queue-choice.ts";

export const clearPrefix = (kv: Client, prefix: string): Promise<void> =>
  asOneWrite(async (effect) => {
    for (;;) {
      const { deleted } = await effect.of(
        kv.deleteRange(withQueues(everyKeyWith(prefix), "keep"), { limit: deletedKeysMax }),
      );
      if (deleted < deletedKeysMax) return;
    }
  });
