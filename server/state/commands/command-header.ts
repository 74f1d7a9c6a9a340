/**
 * The header of a command in the log: 16 bytes, numbers in network byte order. It says which state machine
 * executes the command. The node that took the client's request recognizes the command by it, and answers the
 * client with the result.
 *
 * | bytes | field |
 * |---|---|
 * | 0 | number of the state machine (`machineNumbers`) |
 * | 1 | version of the header: 1 |
 * | 2–3 | zero |
 * | 4–7 | origin: the node that took the request |
 * | 8–11 | runId: a random number that the node draws when it starts |
 * | 12–15 | sequence: number of the attempt since that start |
 */

import { nodeId, type NodeId } from "../../raft/entry.ts";
import { domainTable } from "../../base/domain-tables.ts";

export const commandHeaderBytes = 16;

/** The state machines of the core (`server/state/machines.ts`). Domains declare further ones. */
export const machineNumbers = { keys: 1, catalog: 3 } as const;
export type MachineNumber = number;

const knownNumbers = domainTable(
  (domains: readonly { readonly machine?: { readonly number: MachineNumber } }[]) =>
    new Set([machineNumbers.catalog, ...domains.flatMap(({ machine }) => machine?.number ?? [])]),
);

const headerVersion = 1;

export interface CommandHeader {
  readonly origin: NodeId;
  /** A random number that the node draws when it starts. */
  readonly runId: number;
  readonly sequence: number;
}

export function frameCommand(
  header: CommandHeader,
  command: Uint8Array,
  machine: MachineNumber = machineNumbers.keys,
): Uint8Array {
  const data = new Uint8Array(commandHeaderBytes + command.byteLength);
  data[0] = machine;
  data[1] = headerVersion;
  writeUint32(data, 4, header.origin);
  writeUint32(data, 8, header.runId);
  writeUint32(data, 12, header.sequence);
  data.set(command, commandHeaderBytes);
  return data;
}

/** Whether the bytes begin with a header that this version knows. */
export function hasCommandHeader(data: Uint8Array): boolean {
  if (data.byteLength < commandHeaderBytes) return false;
  const machine = data[0] ?? 0;
  if (machine !== machineNumbers.keys && !knownNumbers().has(machine)) return false;
  return data[1] === headerVersion && data[2] === 0 && data[3] === 0;
}

/** Null if the bytes do not begin with a header that this version knows. */
export function readCommandHeader(data: Uint8Array): CommandHeader | null {
  if (!hasCommandHeader(data)) return null;
  return {
    origin: nodeId(readUint32(data, 4)),
    runId: readUint32(data, 8),
    sequence: readUint32(data, 12),
  };
}

/** The number of the state machine in a valid header. */
export const machineIn = (data: Uint8Array): MachineNumber => data[0] ?? 0;

// Written by hand, because a `DataView` costs memory for as long as the bytes are kept.

/** A `DataView` would cost more than the rest of a header, because a small array gets its buffer only on demand. */
export function writeUint32(data: Uint8Array, at: number, value: number): void {
  data[at] = value >>> 24;
  data[at + 1] = value >>> 16;
  data[at + 2] = value >>> 8;
  data[at + 3] = value;
}

function readUint32(data: Uint8Array, at: number): number {
  const low = ((data[at + 1] ?? 0) << 16) | ((data[at + 2] ?? 0) << 8) | (data[at + 3] ?? 0);
  return (data[at] ?? 0) * 2 ** 24 + low;
}

/** The command without its header, as a view of `data`. */
export const commandBytes = (data: Uint8Array): Uint8Array => data.subarray(commandHeaderBytes);
