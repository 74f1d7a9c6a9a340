/** The options of `serve` that concern faulty methods, and their environment variables. */

import { methodTimeoutMs } from "../../../client/objects/method-timeout.ts";
import type { Duration } from "../../../client/values/time.ts";

/** Each option has a variable, which takes precedence. */
export interface MethodOptions {
  /**
   * The time limit of methods, from 10ms to 1h, or `off`. A kind keeps its own `timeout` if that is longer. Default: 5s, or the
   * `timeout` of the kind. Variable: `KV_METHOD_TIMEOUT`.
   */
  readonly methodTimeout?: Duration;
  /**
   * With `exit`, the node stops after it has ended a method, and the process exits with code 1. Use it under a supervisor.
   * Default: `continue`. Variable: `KV_AFTER_METHOD_TIMEOUT`.
   */
  readonly afterMethodTimeout?: "continue" | "exit";
  /** Whether `process.exit` in a method throws, or ends the process. Default: `throw`. Variable: `KV_EXIT_IN_METHOD`. */
  readonly exitInMethod?: "throw" | "allow";
}

export interface GuardSettings {
  /** Null if the kinds decide. */
  readonly timeoutMs: number | null;
  readonly exitsAfterTimeout: boolean;
  readonly allowsExit: boolean;
}

export const methodVariables = {
  methodTimeout: "KV_METHOD_TIMEOUT",
  afterMethodTimeout: "KV_AFTER_METHOD_TIMEOUT",
  exitInMethod: "KV_EXIT_IN_METHOD",
} as const;

/** Throws a `TypeError` that names a wrong option or variable. */
export function guardSettings(
  options: MethodOptions,
  environment: Readonly<Record<string, string | undefined>>,
): GuardSettings {
  /** Checks both values, although only one counts. */
  function read<T>(option: keyof MethodOptions, parse: Parser<T>): T | null {
    const [variable, given] = [methodVariables[option], options[option]];
    const ofOption = given === undefined ? null : parse(given, `\`${option}\``);
    const text = environment[variable]?.trim() ?? "";
    return text === "" ? ofOption : parse(text, variable);
  }
  return {
    timeoutMs: read("methodTimeout", timeoutMsIn),
    exitsAfterTimeout: read("afterMethodTimeout", oneOf("continue", "exit")) === "exit",
    allowsExit: read("exitInMethod", oneOf("throw", "allow")) === "allow",
  };
}

type Parser<T> = (value: unknown, name: string) => T;

const timeoutMsIn: Parser<number> = (value, name) => {
  const ms = value === "off" ? Infinity : methodTimeoutMs(value);
  if (ms !== null) return ms;
  throw new TypeError(`${name} must be a time from 10ms to 1h, such as "30s", or "off"`);
};

const oneOf =
  (...words: readonly string[]): Parser<unknown> =>
  (value, name) => {
    if (typeof value === "string" && words.includes(value)) return value;
    throw new TypeError(`${name} must be ${words.map((word) => `"${word}"`).join(" or ")}`);
  };
