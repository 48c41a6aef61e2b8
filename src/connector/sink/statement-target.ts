// SPDX-License-Identifier: Apache-2.0
// Finds the table that a statement writes, and the column of each placeholder that is assigned directly. Neither PostgreSQL nor MySQL reports this for a parameter.
// A placeholder inside an expression has no column: the author has asked for a conversion there.
import { statementText } from './statement.ts'
import type { Template } from './template.ts'

export interface StatementTarget {
  /** As written, with schema and quotes. */
  readonly table: string
  /** Per placeholder: the column's name without quotes, or its position from 0. */
  readonly columns: readonly (string | number | undefined)[]
}

const NAME = '(?:"[^"]+"|`[^`]+`|[\\p{L}\\d_$]+)'
const VERB = '(?:insert|replace(?!\\s*\\()|merge|(?<!\\bfor )update)(?: (?:low_priority|high_priority|delayed|ignore|into|only)\\b)*'
const TABLE = new RegExp(`\\b${VERB}\\b ?(${NAME}(?:\\.${NAME})*)`, 'iu')
const ROW = new RegExp(
  `(?:^(?: as ${NAME})?|\\bthen insert) ?(?:\\(([^()]*)\\))? ?(?:overriding \\w+ value )?(?:values? ?\\(|select\\b)`,
  'iu',
)
const ASSIGNMENT = new RegExp(
  `(?:\\bset |\\bupdate |, ?)(?:${NAME}\\.)?(${NAME}) ?= ?\0(\\d+)(?= ?(?:$|[,;)]|(?:where|from|returning|on|when|order|limit)\\b))`,
  'giu',
)
const QUOTED_OR_COMMENT = /"[^"]*"|`[^`]*`|('[^']*')|(--[^\n]*|\/\*.*?\*\/)/gs

/** Undefined for a statement that names no table to write, such as a procedure call. */
export function statementTarget(sql: Template): StatementTarget | undefined {
  const text = statementText(sql, (number) => `\0${number - 1}`)
    .replace(QUOTED_OR_COMMENT, (all, literal, comment) => (literal ? "''" : comment ? ' ' : all))
    .replace(/\s+/g, ' ')
  const table = TABLE.exec(text)
  if (table === null) return undefined
  const rest = text.slice(table.index + table[0].length)
  const columns: (string | number | undefined)[] = sql.places.map(() => undefined)
  const row = ROW.exec(rest)
  if (row !== null) {
    const names = row[1]?.split(',').map(unquoted)
    for (const [position, item] of rowItems(rest.slice(row.index + row[0].length)))
      if (item.startsWith('\0') && /^\d+( as \S+)?$/i.test(item.slice(1)))
        columns[Number.parseInt(item.slice(1), 10)] = names === undefined ? position : names[position]
  }
  for (const [, name = '', index] of rest.matchAll(ASSIGNMENT)) columns[Number(index)] = unquoted(name)
  return { table: table[1] as string, columns }
}

/** Looks up the target of a placeholder among the table's columns, which are in table order. */
export function findColumn<T extends { readonly name: string }>(columns: readonly T[], target: string | number | undefined): T | undefined {
  if (typeof target !== 'string') return target === undefined ? undefined : columns[target]
  return columns.find(({ name }) => name === target) ?? columns.find(({ name }) => name.toLowerCase() === target.toLowerCase())
}

/** The expressions of a select list or of the rows of a VALUES list, each with its position in its row. */
function* rowItems(text: string): Generator<readonly [number, string]> {
  let [depth, start, position] = [0, 0, 0]
  for (const { 0: token, index } of text.matchAll(/\) ?, ?\(|[()[\],;]|\b(?:from|where|on|returning)\b|$/gi)) {
    const isNextRow = token.length > 1 && token.startsWith(')')
    if (token === '(' || token === '[') depth++
    else if (depth > 0 && (token === ')' || token === ']')) depth--
    // Between two expressions, as in `now(), (1 + 2)`.
    else if (depth === 1 && isNextRow) position++
    else if (depth === 0) {
      yield [position, text.slice(start, index).trim()]
      if (token !== ',' && !isNextRow) return
      position = isNextRow ? 0 : position + 1
      start = index + token.length
    }
  }
}

const unquoted = (name: string): string => (/["`]/.test(name) ? name.trim().slice(1, -1) : name.trim().toLowerCase())
