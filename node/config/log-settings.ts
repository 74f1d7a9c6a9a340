/** The flags of a node about what it logs. */

import type { AuditScope } from "../../server/api/access/audit.ts";
import { UsageError } from "../process/exit.ts";
import type { LogFormat, LogLevel } from "../process/log.ts";
import type { Setting } from "./node-config.ts";

export interface LogSettings {
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  readonly audit: AuditScope;
}

export const logFlags = {
  "log-level": {
    usage: "--log-level <LEVEL>",
    help: "Log level: debug, info, warn or error (default: info)",
  },
  "log-format": {
    usage: "--log-format <FORMAT>",
    help: "Log format: text or json (default: text)",
  },
  audit: {
    usage: "--audit <SCOPE>",
    help: "Changes that are logged: admin or all, which adds changes of keys (default: admin)",
  },
} as const;

export const logSettings = (
  read: (name: keyof typeof logFlags) => Setting | null,
): LogSettings => ({
  logLevel: oneOf(read("log-level"), ["debug", "info", "warn", "error"], "info"),
  logFormat: oneOf(read("log-format"), ["text", "json"], "text"),
  audit: oneOf(read("audit"), ["admin", "all"], "admin"),
});

function oneOf<T extends string>(given: Setting | null, choices: readonly T[], fallback: T): T {
  if (!given) return fallback;
  const found = choices.find((choice) => choice === given.text);
  if (found) return found;
  throw new UsageError(`${given.from} ${given.text} is not one of ${choices.join(", ")}`);
}
