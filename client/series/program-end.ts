/** Tells when the program ends, on runtimes that have a `process`. A page in a browser gets no such call. */

export interface AtProgramEnd {
  /** The program has nothing left to do. It ends after the work that this function begins. */
  readonly idle: () => void;
  /** The program ends now, and nothing can be sent any more. */
  readonly exit: () => void;
}

interface Process {
  readonly on?: (event: string, listener: () => void) => void;
}

const waiting = new Set<AtProgramEnd>();
let isListening = false;

export function tellAtProgramEnd(handlers: AtProgramEnd): void {
  waiting.add(handlers);
  if (isListening) return;
  // All clients share two listeners, because a runtime warns of more than ten.
  isListening = true;
  const { process } = globalThis as { process?: Process };
  process?.on?.("beforeExit", () => waiting.forEach(({ idle }) => idle()));
  process?.on?.("exit", () => waiting.forEach(({ exit }) => exit()));
}

export const forgetAtProgramEnd = (handlers: AtProgramEnd): void => void waiting.delete(handlers);
