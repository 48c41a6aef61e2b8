// SPDX-License-Identifier: Apache-2.0
// Composes the encryption of stored secrets.
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { KeyRing, SecretTables } from '#meta'
import { type EncryptionDeps, SecretEncryption } from '../migration/secret-encryption.ts'

interface SecretsDeps extends EncryptionDeps {
  readonly nodes: ClusterQueries
  readonly voters: () => readonly number[]
}

/** The components start after the tenant table, and before all that reads a table with secrets. */
export function composeSecrets(ports: Ports, config: Config, { nodes, voters, ...deps }: SecretsDeps) {
  const { tables, compatibility } = deps.meta
  const keys = new KeyRing(ports, tables, nodes, voters)
  // A new installation stores its first secret before its nodes have registered, and so before it has a cluster version.
  const secrets = new SecretTables(keys, () => compatibility.allows('encryptedSecrets') || !compatibility.has('secretsWereClear'))
  return { secrets, components: [keys, new SecretEncryption(ports, config, secrets, deps)] }
}
