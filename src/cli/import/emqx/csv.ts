// SPDX-License-Identifier: Apache-2.0
// Splits CSV (RFC 4180) into rows, with any delimiter.

export interface CsvRow {
  /** Where the row starts, from 1. */
  readonly line: number
  /** Undefined if the row has an unbalanced quote. Unquoted cells keep their padding. */
  readonly cells: readonly string[] | undefined
}

/** A quoted cell may be padded, or written as the formula ="007", with which spreadsheets keep leading zeros. */
export function* csvRows(text: string, delimiter: string): Generator<CsvRow> {
  const cell = new RegExp(`(?: *=?"([^"]*(?:""[^"]*)*)" *|(?! *")([^${delimiter}\\r\\n]*))([${delimiter}]|\\r*\\n|\\r|$)`, 'y')
  let line = 1
  for (let start = 0; start < text.length; ) {
    const cells: string[] = []
    let match: RegExpExecArray | null
    cell.lastIndex = start
    do {
      match = cell.exec(text)
      cells.push(match?.[1]?.replaceAll('""', '"').replace(/^="(.*)"$/, '$1') ?? match?.[2] ?? '')
    } while (match?.[3] === delimiter)
    const end = match === null ? text.indexOf('\n', start) + 1 || text.length : cell.lastIndex
    yield { line, cells: match === null ? undefined : cells }
    line += text.slice(start, end).split('\n').length - 1
    start = end
  }
}
