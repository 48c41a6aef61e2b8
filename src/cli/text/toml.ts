// SPDX-License-Identifier: Apache-2.0
// Writes TOML tables. Invisible characters are escaped, because the configuration parser refuses them otherwise.
import { isExactNumber, isValueObject } from '#base/value/value'

/** JSON values. Undefined ones are omitted, and null, which TOML lacks, is written as nan. */
export type Table = Readonly<Record<string, unknown>>

const INVISIBLE = /(?! )[\p{C}\p{Z}]/gu

/** `header` includes the brackets. A nested table gets dotted keys, which keep its order, and a list of tables follows the other keys. */
export function formatTable(header: string, table: Table): string {
  const isList = ([, value]: readonly [string, unknown]): boolean => Array.isArray(value) && value.length > 0 && value.every(isValueObject)
  const members = Object.entries(table)
  const lines = members.filter((member) => !isList(member)).map(([key, value]) => formatMember(formatKey(key), value))
  const lists = members
    .filter(isList)
    .map(([key, value]) => formatTables(`${header.replaceAll(/^\[+|\]+$/g, '')}.${formatKey(key)}`, value as Table[]))
  return `\n${header}\n${lines.join('')}${lists.join('')}`
}

export const formatTables = (path: string, tables: readonly Table[]): string =>
  tables.map((table) => formatTable(`[[${path}]]`, table)).join('')

function formatMember(path: string, value: unknown): string {
  if (value === undefined) return ''
  if (isValueObject(value) && Object.keys(value).length > 0)
    return Object.entries(value)
      .map(([key, member]) => formatMember(`${path}.${formatKey(key)}`, member))
      .join('')
  return `${path} = ${typeof value === 'string' && value.includes('\n') ? formatLines(value) : formatValue(value)}\n`
}

/** Verbatim where TOML allows that. */
function formatLines(text: string): string {
  if (!/'''|'$/.test(text) && text.replaceAll(/[\n\t]/g, '').search(INVISIBLE) === -1) return `'''\n${text}'''`
  return `"""\n${text
    .split('\n')
    .map((line) => formatValue(line).slice(1, -1))
    .join('\n')}"""`
}

const formatKey = (key: string): string => (/^[\w-]+$/.test(key) ? key : formatValue(key))

function formatValue(value: unknown): string {
  if (value === null) return 'nan'
  if (isExactNumber(value)) return value.text
  if (Array.isArray(value)) return `[${value.map(formatValue).join(', ')}]`
  if (isValueObject(value)) {
    const members = Object.entries(value).map(([key, member]) => `${formatKey(key)} = ${formatValue(member)}`)
    return members.length === 0 ? '{}' : `{ ${members.join(', ')} }`
  }
  return JSON.stringify(value).replace(INVISIBLE, (character) => `\\U${character.codePointAt(0)?.toString(16).padStart(8, '0')}`)
}
