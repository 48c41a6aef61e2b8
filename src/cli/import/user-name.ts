// SPDX-License-Identifier: Apache-2.0
// Validates imported user names.
import { saslprep } from '#base/text/saslprep'

const LENGTH_MAX = 1024

/** Why a name cannot be imported. Other brokers compare bytes, so a name that normalization changes could gain another user's topics. */
export function userNameProblem(name: string): string | undefined {
  if (name === '' || name.length > LENGTH_MAX) return `a user name must have 1 to ${LENGTH_MAX} characters`
  return saslprep(name) === name ? undefined : `the user name '${name}' has control, invisible or unnormalized (NFKC) characters`
}
