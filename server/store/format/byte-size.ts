/** Numbers of bytes as people write them, such as `10MB`. The units are powers of 1,000. */

const byteUnits: Readonly<Record<string, number>> = { "": 1, kb: 1e3, mb: 1e6, gb: 1e9, tb: 1e12 };

/** Reads a number of bytes such as `10MB`. Returns null for any other text. */
export function parseBytes(text: string): number | null {
  const [, digits, unit = ""] = /^(\d{1,12})\s*([kmgt]b)?$/i.exec(text) ?? [];
  const bytes = Number(digits) * (byteUnits[unit.toLowerCase()] ?? NaN);
  return Number.isSafeInteger(bytes) ? bytes : null;
}

/** Such as `1.5 MB`, with at most four digits. */
export function byteSizeText(bytes: number): string {
  const [unit, size] = Object.entries(byteUnits).findLast(([, each]) => each <= bytes) ?? ["", 1];
  return `${Number((bytes / size).toFixed(1))} ${unit.toUpperCase() || "B"}`;
}
