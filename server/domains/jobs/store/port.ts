/** The declaration of the port of jobs. Jobs use transactions, so it only tells the rights that outlast a request (`../state/orphans.ts`). */

import type { PortDeclaration } from "../../../api/access/domain-ports.ts";
import type { Result } from "../../../store/failure.ts";
import type { WritablePrefixes } from "../state/orphans.ts";

declare module "../../../api/access/domain-ports.ts" {
  interface DomainPorts {
    readonly jobs: { writable(): Promise<Result<{ readonly prefixes: WritablePrefixes }>> };
  }
}

export const port: PortDeclaration<"jobs"> = {
  name: "jobs",
  create: () => ({ writable: async () => ({ ok: true, prefixes: null }) }),
  methods: { writable: { effect: "read", needs: () => [] } },
  forCaller(_, { token }) {
    if (token === null) return {};
    const { admin, write = [] } = token.rights;
    const prefixes = admin === true || write.includes("") ? null : write;
    return { writable: async () => ({ ok: true, prefixes }) };
  },
};
