/** An object whose methods run in this process. Each function copies its arguments, passes the call on, and parses the result. */

import { warnOnce } from "../requests/option-names.ts";
import { copyOfArguments } from "./argument-copy.ts";
import type { AnyKind } from "./kind.ts";
import type { CallAnswer, MethodCall, ObjectHost } from "./object-host.ts";

type StubMethod = (...args: readonly unknown[]) => Promise<unknown>;

export type LocalStub = Readonly<Record<string, StubMethod>>;

export function localStub(
  kind: AnyKind,
  run: (call: MethodCall) => Promise<CallAnswer>,
  warn: ObjectHost["warn"],
): LocalStub {
  const methods = Object.keys(kind.methods).map((method) => {
    const call: StubMethod = async (...given) => {
      const args = copyOfArguments(given, (className, isShared) => {
        // The schemas of a method get the JSON form of its arguments.
        if (!Object.hasOwn(kind.args ?? {}, method))
          warnOnce(warn, notJson(`${kind.name}.${method}`, className, isShared));
      });
      const { result } = await run({ method, args });
      return result === undefined ? undefined : (JSON.parse(result) as unknown);
    };
    return [method, call] as const;
  });
  return Object.fromEntries(methods);
}

function notJson(method: string, className: string, isShared: boolean): string {
  const detail = `an argument of ${method} contains an object of the class ${className}`;
  const problem = isShared
    ? "which is not copied; pass plain data, or change that object neither in the method nor during the call"
    : "which a call over HTTP, an alarm or a message cannot pass as it is; pass JSON";
  return `${detail}, ${problem}`;
}
