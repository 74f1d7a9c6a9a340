/** Keeps tests away from the AWS account of the developer, and from the metadata service of the machine. */

import { devNull } from "node:os";

/** Replaces all variables `AWS_…`. A test adds the variables of its own servers afterwards. */
export function withoutAws(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const others = Object.entries(environment).filter(([name]) => !name.startsWith("AWS_"));
  return {
    ...Object.fromEntries(others),
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_CONFIG_FILE: devNull,
    AWS_SHARED_CREDENTIALS_FILE: devNull,
  };
}
