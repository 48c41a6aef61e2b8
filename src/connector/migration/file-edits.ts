// SPDX-License-Identifier: Apache-2.0
// The edits that the connectors of the configuration file need, which the migration cannot make.
import type { Config } from '#base/config/schema'
import type { FileEdit, StoredValues } from '#contract/change/file-edit'
import { machineTimeZone } from '#search'
import { secretsOf } from '../definition/definition.ts'
import { withoutSecrets } from '../definition/secrets.ts'
import { pairsOf } from '../run/hold/filter-change.ts'
import { PROGRESS_PREFIX } from '../run/progress-store.ts'
import { ENTRY_PREFIX, needsMigration, rowOf, tableOf } from './stored-rows.ts'
import { changesOf, type TableChange } from './table-changes.ts'

/** One edit per line to add or change. Reads the store only for a table that would need one. */
export async function connectorFileEdits(config: Pick<Config, 'connector'>, stored: StoredValues): Promise<readonly FileEdit[]> {
  const edits: FileEdit[] = []
  const timeZone = config.connector.length === 0 ? 'UTC' : machineTimeZone()
  for (const { name, settings } of config.connector) {
    const changes = (await changesOf(settings, timeZone)).filter(({ cause }) => cause !== 'formulas')
    if (changes.length === 0 || !needsMigration(name, await stored(PROGRESS_PREFIX + name))) continue
    // A stored connector overrides the file's, and owns the progress.
    if (tableOf(rowOf((await stored(ENTRY_PREFIX + name)).get(ENTRY_PREFIX + name))) !== undefined) continue
    for (const change of changes) edits.push({ list: 'connector', name, text: textOf(change, secretsOf(String(settings['type']))) })
  }
  return edits
}

function textOf({ cause, key, value }: TableChange, secretKeys: readonly string[]): string {
  const reason = 'with `each`, ${payload} is now the whole message, not the element'
  if (value === undefined) return `${reason}. Remove the key ${key}, because the element is its default`
  const [line] = pairsOf({ [key]: value })
  if (cause === 'timeZone') return `timestamp() no longer reads a time without an offset in the machine's zone. Add the line: ${line}`
  const hasSecret = pairsOf(withoutSecrets({ [key]: value }, secretKeys))[0] !== line
  return hasSecret ? `${reason}. In ${key}, replace \${payload} with \${item}` : `${reason}. Change ${key} to: ${line}`
}
