// SPDX-License-Identifier: Apache-2.0
// Makes a spreadsheet read the cells of a CSV body as text. It works on the finished body, because a cell may be made of several
// placeholders, and a payload may be a whole document.

/** Spreadsheets split at any of these separators, depending on their locale. */
const CELL = /(?:"[^"]*"){0,65536}[^,;\t\r\n]*/g
/** Bodies are read as Latin-1, which preserves their bytes. The first three are a byte order mark. */
const FORMULA = /^((?:\xef\xbb\xbf)?"?)(?=[\s"]*[=+\-@])/
const NUMBER = /^("?) *[+-]?(\d+([.,]\d+)?|\.\d+)(e[+-]?\d+)?\1$/i

export function escapeFormulas(body: string | Buffer): Buffer {
  const text = Buffer.from(body).toString('latin1')
  return Buffer.from(
    text.replace(CELL, (cell) => (NUMBER.test(cell) ? cell : cell.replace(FORMULA, "$1'"))),
    'latin1',
  )
}
