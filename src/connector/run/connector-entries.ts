// SPDX-License-Identifier: Apache-2.0
// The table of connectors in the cluster metadata.
import { MASK } from '#base/secret/mask'
import type { SecretEntry, SecretForm } from '#contract/client/cluster/stored-secrets'
import { type ConnectorTable, secretsOf } from '../definition/definition.ts'
import { stringsIn, withoutSecrets } from '../definition/secrets.ts'

export interface ConnectorEntry extends SecretEntry {
  /** Absent for a connector of the configuration file. Its secrets are masked while `encrypted` is set. */
  readonly table?: ConnectorTable
  readonly isPaused: boolean
}

export const CONNECTORS_TABLE = 'connectors'

export const CONNECTOR_SECRETS: SecretForm<ConnectorEntry> = {
  table: CONNECTORS_TABLE,
  read: readConnectorEntry,
  withoutSecrets: ({ table, ...entry }) => ({ ...entry, ...(table && { table: withoutSecrets(table, secretsOf(String(table['type']))) }) }),
  describe: (name, { table = {} }) => `${maskedKeysOf(table).join(', ')} of the connector '${name}'`,
}

/** The settings whose secrets the table lacks. */
export const maskedKeysOf = (table: ConnectorTable): readonly string[] =>
  Object.keys(table).filter((key) => {
    const isSecret = key === 'url' || secretsOf(String(table['type'])).includes(key)
    return stringsIn(table[key]).some((text) => text.includes(isSecret ? MASK : `:${MASK}@`))
  })

function readConnectorEntry(value: unknown): ConnectorEntry | undefined {
  const { table, isPaused } = value as Partial<ConnectorEntry>
  if (typeof isPaused !== 'boolean') return undefined
  return { isPaused, ...(typeof table === 'object' && { table }) }
}
