// SPDX-License-Identifier: Apache-2.0
// The stored form of a user.
import { readUser } from '#base/config/security-table'
import { SIGNING_KEY } from '#base/secret/signing-key'
import type { SecretForm } from '#contract/client/cluster/stored-secrets'
import type { UserEntry } from './user-table.ts'

export const USER_SECRETS: SecretForm<UserEntry> = {
  table: 'mqtt-users',
  read: readStoredUser,
  withoutSecrets: (user) => (user.signingKey === undefined ? user : { ...user, signingKey: undefined }),
  describe: (name) => `the password of the user '${name}', for its signing key`,
}

function readStoredUser(value: unknown): UserEntry | undefined {
  const { secondHash, signingKey, ...table } = value as Readonly<Record<string, unknown>>
  const reading = readUser(table)
  if (reading.kind === 'refused') return undefined
  const hasSigningKey = typeof signingKey === 'string' && SIGNING_KEY.test(signingKey)
  return { ...reading.row, ...(typeof secondHash === 'string' && { secondHash }), ...(hasSigningKey && { signingKey }) }
}
