// SPDX-License-Identifier: Apache-2.0
// Reads the users of EMQX's built-in database: the CSV and JSON files of version 5, and the data export of versions 4.3 and 4.4.
import { isJsonObject, type JsonObject, parseJson } from '#base/text/json'
import { JsonFile } from '#base/text/json-file'
import type { Report } from '../report.ts'
import { csvRows } from './csv.ts'

const FIELDS = ['user_id', 'password_hash', 'salt', 'password', 'is_superuser'] as const
type Field = (typeof FIELDS)[number]

export type UserRow = Readonly<Partial<Record<Field, string>>> & {
  readonly at: string
  /** From EMQX 4, where `password` is the base64 of a salt and a hash. */
  readonly isVersion4?: boolean
}

/** By the lower-case letters of a column's name. */
const COLUMNS: ReadonlyMap<string, Field> = new Map([
  ...FIELDS.map((field) => [field.replace('_', ''), field] as const),
  ['username', 'user_id'],
  ['login', 'user_id'],
  ['superuser', 'is_superuser'],
])
const DELIMITERS = [',', ';', '\t', '|']
const TITLE_LINES_MAX = 50

const fieldOf = (name: string): Field | undefined => COLUMNS.get(name.toLowerCase().replace(/[\s_-]/g, ''))

export const readUserRows = (path: string, text: string, report: Report): readonly UserRow[] =>
  /^\s*[[{]/.test(text) ? readJson(path, text, report) : readCsv(path, text, report)

/** Maps column names to fields, and reports those that are unknown or repeated. */
function fieldsOf(names: readonly string[], path: string, at: string, report: Report): readonly (Field | undefined)[] {
  const fields = names.map(fieldOf)
  for (const [index, field] of fields.entries()) {
    if (field !== undefined && fields.indexOf(field) < index) report.error(at, `two columns hold ${field}`)
    if (field === undefined && names[index]?.trim()) report.warn(path, `the column '${names[index]}' is not imported`)
  }
  return fields
}

function findHeader(text: string): { readonly delimiter: string; readonly line: number; readonly names: readonly string[] } | undefined {
  for (const delimiter of DELIMITERS)
    for (const { line, cells = [] } of csvRows(text, delimiter)) {
      if (line > TITLE_LINES_MAX) break
      const fields = cells.map(fieldOf)
      if (fields.includes('user_id') && (fields.includes('password_hash') || fields.includes('password')))
        return { delimiter, line, names: cells }
    }
  return undefined
}

function readCsv(path: string, text: string, report: Report): readonly UserRow[] {
  const header = findHeader(text)
  if (header === undefined) return report.error(path, 'expected a header row with the columns user_id, and password_hash or password') ?? []
  const fields = fieldsOf(header.names, path, `${path}:${header.line}`, report)
  const width = header.names.findLastIndex((name) => name.trim() !== '') + 1
  const rows: UserRow[] = []
  for (const { line, cells } of csvRows(text, header.delimiter)) {
    const at = `${path}:${line}`
    if (cells?.every((cell) => cell.trim() === '') || cells?.join() === header.names.join()) continue
    if (line < header.line) report.warn(at, 'not imported: the line is above the header row')
    else if (cells === undefined) report.error(at, 'a quote is not closed, or is followed by more text')
    else if (cells.length < width || cells.slice(width).join('').trim() !== '')
      report.error(at, `the row has ${cells.length} columns, but the header has ${width}`)
    else rows.push(csvUser(at, fields, cells, report))
  }
  return rows
}

function csvUser(at: string, fields: readonly (Field | undefined)[], cells: readonly string[], report: Report): UserRow {
  const row: Partial<Record<Field, string>> = {}
  for (const [index, field] of fields.entries()) {
    if (field === undefined) continue
    // EMQX also drops the spaces around a cell.
    const cell = cells[index]?.trim() ?? ''
    if (field === 'password' && cell !== cells[index]) report.warn(at, 'the spaces around the password are dropped; use JSON to keep them')
    if (/^(\d([.,]\d+)?E\+\d+|#(NAME\?|VALUE!|REF!|N\/A))$/.test(cell))
      report.error(at, `a spreadsheet has turned ${field} into a rounded number or an error: format the column as text`)
    row[field] = cell
  }
  return { ...row, at }
}

function readJson(path: string, text: string, report: Report): readonly UserRow[] {
  const document = parseDocument(path, text, report)
  if (document === undefined) return []
  const { auth_mnesia: version4, data } = isJsonObject(document) ? document : ({} as JsonObject)
  const file = new JsonFile(path, text)
  const list = version4 ? ['auth_mnesia'] : data ? ['data'] : []
  return [version4 ?? data ?? document].flat().flatMap((entry: unknown, index) => {
    const at = `${file.locate([...list, index])}: entry ${index + 1}`
    if (!isJsonObject(entry)) return report.error(at, 'expected an object') ?? []
    const { type, created_at: _, ...members } = entry
    if (type === 'clientid')
      return report.error(at, 'RobustMQ authenticates by user name, not by client id: remove the entry, or change its type') ?? []
    const values = Object.values(members)
    const row: Partial<Record<Field, string>> = {}
    for (const [column, field] of fieldsOf(Object.keys(members), path, at, report).entries()) {
      const value = values[column] ?? ''
      if (field === undefined) continue
      if (typeof value !== 'string' && !Number.isSafeInteger(value) && !(field === 'is_superuser' && typeof value === 'boolean'))
        return report.error(at, `${field}: expected a string`) ?? []
      row[field] = String(value)
    }
    return { ...row, at, isVersion4: version4 !== undefined || type === 'username' }
  })
}

/** Parses one JSON value, or one on each line. */
function parseDocument(path: string, text: string, report: Report): unknown {
  try {
    return JSON.parse(text)
  } catch {
    const lines = text.trim().split(/\n\s*/)
    if (lines.every((line) => isJsonObject(parseJson(line)))) return lines.map(parseJson)
    const { at, problem } = new JsonFile(path, text).syntaxError() ?? { at: path, problem: 'invalid JSON' }
    return report.error(at, problem)
  }
}
