// SPDX-License-Identifier: Apache-2.0
// Finds the configuration keys that an earlier release does not know. It refuses to start with one of them, from any source.
import type { RollbackRisk } from '#base/compatibility/rollback-risk'
import { RELEASES } from '#base/compatibility/table'
import { formatSource, type Source } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import type { Row } from '#base/config/read-tables'

interface AddedKey {
  readonly path: string
  readonly since: number
  readonly source: Source
}

/** The added keys that the operator has set. */
export const addedKeysIn = ({ settings }: LoadedConfig): readonly AddedKey[] =>
  RELEASES.flatMap(({ version: since, addedKeys }) =>
    addedKeys.flatMap((path) => {
      const [name = path, column] = path.split('[].')
      const { source, value } = settings.get(name) ?? {}
      if (source === undefined || source.kind === 'default' || source.kind === 'stored') return []
      return column === undefined || (value as readonly Row[]).some((row) => row[column] !== undefined) ? { path, since, source } : []
    }),
  )

export const configRollbackRisks = (loaded: LoadedConfig): readonly RollbackRisk[] =>
  addedKeysIn(loaded).map(({ path, since, source }) => ({
    since,
    text: `the node does not start until ${path} is removed from the configuration: ${formatSource(source)}`,
  }))
