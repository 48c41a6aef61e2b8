// SPDX-License-Identifier: Apache-2.0
// Renders the effective configuration, as TOML or as a list of settings.

import { formatSource, type Source } from '../config-error.ts'
import { type OtherKeys, type Section, shownValue, type Tables } from '../key.ts'
import type { Settings } from '../load.ts'
import type { Row } from '../read-tables.ts'
import { isRuntimeKey } from '../runtime-keys.ts'
import { keysOf, rowPath, SCHEMA, snakeCase, tablesOf } from '../schema.ts'
import { cellKey, type Setting, sourceInTable } from '../setting.ts'

/** The effective configuration as TOML, with the source of each value in a comment. */
export const renderEffective = (settings: Settings): string => renderSection(SCHEMA, '', settings).trimStart()

/** One effective setting, as the admin API reports it. */
export interface EffectiveSetting {
  /** 'mqtt.max_packet_size', 'topic[0].filter'. */
  readonly path: string
  /** As TOML; secrets are hidden. */
  readonly value: string
  /** Human-readable source. */
  readonly source: string
  readonly origin: 'default' | 'file' | 'runtime' | 'environment' | 'argument' | 'cluster'
  /** Whether the key accepts a runtime override. */
  readonly isChangeable: boolean
}

const effective = (path: string, value: string, source: Source): EffectiveSetting => ({
  path,
  value,
  source: formatSource(source),
  origin: source.kind === 'stored' ? 'cluster' : source.kind,
  isChangeable: isRuntimeKey(path),
})

/** Bounds the work per list, which may hold 100,000 rules. */
const TABLES_SHOWN_MAX = 1000

/** Tables beyond `TABLES_SHOWN_MAX` are summarized in one entry. */
export function listEffective(settings: Settings): readonly EffectiveSetting[] {
  const keys = keysOf(SCHEMA).flatMap(({ path, key }): readonly EffectiveSetting[] => {
    const setting = settings.get(path)
    return setting === undefined ? [] : [effective(path, key.format(setting.written ?? setting.value), setting.source)]
  })
  const cells = tablesOf(SCHEMA).flatMap(({ path, tables }) => {
    const list = settings.get(path)
    if (list === undefined) return []
    const rows = list.value as readonly Row[]
    const shown = cellsOf({ ...list, value: rows.slice(0, TABLES_SHOWN_MAX) }, tables).flatMap((row, index) =>
      row.map(({ name, value, source }) => effective(`${rowPath(path, index)}.${name}`, value, source)),
    )
    const left = rows.length - TABLES_SHOWN_MAX
    return left <= 0 ? shown : [...shown, effective(path, `# and ${left} more`, list.source)]
  })
  return [...keys, ...cells]
}

interface Cell {
  readonly name: string
  /** As TOML. */
  readonly value: string
  readonly source: Source
}

/** The keys in each table of a list, in the order of the schema. */
function cellsOf(list: Setting, { columns }: Tables): readonly (readonly Cell[])[] {
  const places = Object.entries(columns).map(([name, column]) => ({ name, key: snakeCase(name), column }))
  return (list.value as readonly Row[]).map((row, index) =>
    places
      .filter(({ name }) => row[name] !== undefined)
      .flatMap(({ name, key, column }) =>
        column.takesOthers === true
          ? othersOf(row[name] as OtherKeys)
          : [[key, column, list.writtenCells?.[cellKey(index, name)] ?? row[name]] as const],
      )
      .map(([key, column, value]) => ({ name: key, value: column.format(value), source: sourceInTable(list, index, key) })),
  )
}

const othersOf = (keys: OtherKeys) => Object.entries(keys).map(([key, value]) => [key, { format: shownValue }, value] as const)

/** Keys precede sections and lists, because in TOML everything after a header belongs to that header. */
function renderSection(section: Section, prefix: string, settings: Settings): string {
  let keys = ''
  let rest = ''
  for (const [camelCase, entry] of Object.entries(section.entries)) {
    const name = snakeCase(camelCase)
    const path = prefix + name
    if ('entries' in entry) {
      rest += `\n# ${entry.text}\n[${path}]\n${renderSection(entry, `${path}.`, settings)}`
      continue
    }
    const setting = settings.get(path)
    if (setting === undefined) continue
    if ('columns' in entry) rest += renderTables(path, entry, setting)
    else keys += renderCell({ name, value: entry.format(setting.written ?? setting.value), source: setting.source })
  }
  return keys + rest
}

const renderTables = (path: string, shape: Tables, list: Setting): string =>
  cellsOf(list, shape)
    .map((cells, index) => `\n[[${path}]] # ${formatSource(sourceInTable(list, index))}\n${cells.map(renderCell).join('')}`)
    .join('')

const renderCell = ({ name, value, source }: Cell): string => `${name} = ${value} # ${formatSource(source)}\n`
