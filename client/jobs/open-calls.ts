/** The calls of one run that have not ended. Each one does short work of kv, runs the function of a step, waits, or has its end. */

import { OpenWaits } from "./open-waits.ts";
import type { CallKind } from "./step-history.ts";

export interface Call {
  readonly name: string;
  readonly kind: CallKind;
  /** The step in whose function the call was made. */
  readonly outer: Call | undefined;
  /** The calls that its function has made in its present run. */
  inner: Call[];
  /** How long a replay waits for the call. 0 if it has followed directly from an end. */
  readonly holdMs: number;
  /** False for an inner call, which no replay makes once its step has ended, and for a call that new code has inserted. */
  isOrdered: boolean;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export const isStep = ({ kind }: Call): boolean => kind === "step";

export const innerOf = ({ inner }: Call): Call[] =>
  inner.flatMap((each) => [each, ...innerOf(each)]);

export class OpenCalls {
  readonly byName: Map<string, Call> = new Map();
  /** The calls that do short work of kv. */
  readonly writing: Set<Call> = new Set();
  /** The steps whose functions run. */
  readonly running: Set<Call> = new Set();
  readonly waits: OpenWaits = new OpenWaits();
  /** The steps whose functions have returned before their inner steps. */
  readonly joining: Map<Call, () => void> = new Map();

  has(holds: (call: Call) => boolean): boolean {
    for (const call of this.byName.values()) if (holds(call)) return true;
    return false;
  }

  close(call: Call): void {
    this.byName.delete(call.name);
    this.waits.delete(call.name);
  }

  /** Continues the joining steps whose inner steps have ended. */
  join(): void {
    for (const [call, resume] of this.joining) {
      const open = call.inner.filter(({ name }) => this.byName.has(name));
      if (open.some((inner) => isStep(inner) || this.writing.has(inner))) continue;
      for (const inner of open) this.close(inner);
      this.joining.delete(call);
      resume();
    }
  }
}
