/** `--history`: how long and how much of the changes a node stores. */

import type { Limits } from "../../server/limits.ts";
import { parseDuration } from "../../server/store/format/duration.ts";
import { UsageError } from "../process/exit.ts";
import { parseBytes } from "../../server/store/format/byte-size.ts";
import type { Setting } from "./flag.ts";

type HistoryLimits = Partial<Pick<Limits, "historyMs" | "historyBytesMax" | "historyDiskPercent">>;

/** A generation of the history must hold a value of maximum size. */
const bytesMin = 10_000_000;
const msMin = 1_000;

/** Reads `off`, a time, a size, or both with a comma. A size that is named may take more of the disk than the default. */
export function parseHistory({ text, from }: Setting): HistoryLimits {
  if (text === "off") return { historyBytesMax: 0 };
  let limits: HistoryLimits = {};
  for (const part of text.split(",").map((each) => each.trim())) {
    // Both need a unit, because a number alone could be either.
    const ms = /[smhd]$/.test(part) ? (parseDuration(part) ?? 0) : 0;
    const bytes = /b$/i.test(part) ? (parseBytes(part) ?? 0) : 0;
    if (ms >= msMin && limits.historyMs === undefined) limits = { ...limits, historyMs: ms };
    else if (bytes >= bytesMin && limits.historyBytesMax === undefined) {
      limits = { ...limits, historyBytesMax: bytes, historyDiskPercent: 100 };
    } else {
      throw new UsageError(
        `${from}: "${text}" is not off, a time from 1s, a size from 10MB, or both, such as 7d,20GB`,
      );
    }
  }
  return limits;
}
