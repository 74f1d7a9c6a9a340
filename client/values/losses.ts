/**
 * A *loss* is data that a write through `json` does not store, although the write succeeds. Released programs keep their
 * results, so the client only warns. A warning names fields and never values, because a field may be a secret.
 *
 *   json-losses.ts      parts that JSON cannot hold, with or without an edition
 *   ignored-fields.ts   given values that a schema ignores
 *   unseen-parts.ts     stored data that an update overwrites or leaves behind, although the program has never seen it
 */

import type { Entry } from "./entry.ts";
import { fieldOf, isPosition, subjectOf, type Path } from "./paths.ts";
import { attempt } from "./read-back.ts";
import { newWarnOnce, type Warn } from "./warning.ts";

export interface Loss {
  readonly path: Path;
  /** The cause and the remedy. It follows the name of the field in a sentence. */
  readonly detail: string;
}

/** Warns of losses. `replaced` is the version that still has the data. */
export type LossReport = (losses: readonly Loss[], replaced?: Entry) => void;

/** A store for each customer must not use up the other warnings of a client. */
const warnOnce = newWarnOnce();

/** Names a typed store or a queue in warnings. A program without types may pass any `name`. */
export const storeName = (kind: "store" | "queue", name: unknown): string =>
  `the ${kind} ${JSON.stringify(String(name))}`;

/** Warns once for each field of `store`, which is a phrase such as `the queue "mail"`. */
export const lossReport =
  (warn: Warn, store: string): LossReport =>
  (losses, replaced) => {
    for (const { path, detail } of losses) {
      const undo =
        replaced === undefined
          ? ""
          : `; while the history lasts, kv.get(${JSON.stringify(replaced.key)}, { revision: ${replaced.revision} }) returns the old value`;
      const message = `kv: a write to ${store} loses ${subjectOf(path)}, ${detail}${undo}`;
      // The entries of a record look like fields, and must not use up all warnings.
      const variant = path.filter((name) => !isPosition(name)).join(".");
      warnOnce(warn, message, { name: `${store} ${fieldOf(path)}`, variant });
    }
  };

/** The search for losses runs getters of the program. If they throw, the write must still succeed. */
export const lossesFoundBy = (search: () => Loss[]): Loss[] => attempt(search)?.value ?? [];
