// SPDX-License-Identifier: Apache-2.0
// Writes configuration tables. Invisible characters are escaped, because the configuration parser refuses them otherwise.

/** The result of an import. */
export interface Translation {
  readonly toml: string
  /** What it contains, such as '3 users'. */
  readonly summary: string
}

type Value = string | number | boolean | readonly (string | number)[]
/** Undefined values are omitted. */
export type Table = Readonly<Record<string, Value | undefined>>

/** `header` includes the brackets. */
export function formatTable(header: string, table: Table): string {
  const lines = Object.entries(table).map(([key, value]) => (value === undefined ? '' : `${key} = ${formatValue(value)}\n`))
  return `\n${header}\n${lines.join('')}`
}

export const formatTables = (path: string, tables: readonly Table[]): string =>
  tables.map((table) => formatTable(`[[${path}]]`, table)).join('')

function formatValue(value: Value): string {
  if (typeof value === 'object') return `[${value.map(formatValue).join(', ')}]`
  return JSON.stringify(value).replace(
    /(?! )[\p{C}\p{Z}]/gu,
    (character) => `\\U${character.codePointAt(0)?.toString(16).padStart(8, '0')}`,
  )
}
