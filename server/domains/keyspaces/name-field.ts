/** The name of a keyspace in a request or a command. */

import * as v from "valibot";
import {
  defaultKeyspace,
  keyspaceNameForm,
  keyspaceNameRule,
} from "../../state/catalog/catalog.ts";
import { needsWord, withTraits } from "../../store/field.ts";

export const nameField = withTraits(
  v.pipe(
    v.string(keyspaceNameRule),
    v.regex(keyspaceNameForm, keyspaceNameRule),
    v.notValue(defaultKeyspace, "another name: default is built in, and is on every node"),
  ),
  {
    label: "NAME",
    missingWord: needsWord("the name of a keyspace"),
    jsonSchema: { type: "string", pattern: keyspaceNameForm.source },
  },
);
