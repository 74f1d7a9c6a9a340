/** The declaration of the port of objects. A replica has no methods, so a service replaces the port that `create` makes. */

import type { PortDeclaration } from "../../../api/access/domain-ports.ts";
import { withoutHolder } from "../../../api/access/holders.ts";
import { scopedTo } from "../../../api/access/key-scope.ts";
import { onKey, onRange } from "../../../api/access/needs.ts";
import { allows, type KeyspaceRights } from "../../../api/access/rights.ts";
import type { Failure } from "../../../store/failure.ts";
import { noObjects, type ObjectAnswer, type ObjectPort } from "./object-port.ts";

declare module "../../../api/access/domain-ports.ts" {
  interface DomainPorts {
    readonly objects: ObjectPort;
  }
}

export const port: PortDeclaration<"objects"> = {
  name: "objects",
  create: () => noObjects,
  methods: {
    call: {
      effect: "write",
      // A refusal by the method stays the answer after the access has ended.
      optionsAt: null,
      // A method may write all keys of its object.
      needs: ({ kind, id }) => [
        onKey("write")(`${kind}/${id}`),
        onRange("write")({ prefix: `${kind}/${id}/` }),
      ],
      // The methods of a node reach all shards, so the store of a replica does not see the key of a call.
      onShard: (rules, { kind, id }) => rules.key(`${kind}/${id}`),
    },
  },
  forCaller: (objects, { ended, token }) => ({
    async call(asked) {
      if (token === null) return objects.call({ ...asked, ended });
      const answer = await objects.call({ ...scopedTo(token.name, asked), ended });
      return answer.ok ? answer : shownFailure(answer, token.rights);
    },
  }),
};

/** A method may have passed on the error of a write to any key. */
function shownFailure(failure: Failure, rights: KeyspaceRights): ObjectAnswer {
  const { duplicate, ...rest } = failure;
  if (
    duplicate === undefined ||
    allows(rights, { kind: "key", action: "read", key: duplicate.key })
  )
    return withoutHolder<never>(failure, rights);
  return {
    ...rest,
    detail: "the method has written a value that another key has in a unique index",
  };
}
