// SPDX-License-Identifier: Apache-2.0
// Renders text tables. Columns fit their contents and are narrowed to fit the terminal.
import { truncate, widthOf } from './terminal-text.ts'

const GAP = 2
/** Rather than narrowing columns below this width, the table drops its last column. */
const COLUMN_WIDTH_MIN = 14

export interface Heading {
  readonly text: string
  readonly isNumber: boolean
}

export class Table {
  readonly #headings: readonly Heading[]
  readonly #width: number
  /** Fixed by the first batch of rows, so that later batches align. */
  #widths: readonly number[] | undefined

  /** `width` is the terminal's width; undefined disables truncation. */
  constructor(headings: readonly Heading[], width: number | undefined) {
    this.#headings = headings
    this.#width = width ?? Number.POSITIVE_INFINITY
  }

  /** Cells must already be escaped. The first call also prints the headings. */
  render(rows: readonly (readonly string[])[]): string {
    const headings = this.#headings.map(({ text }) => text)
    const isFirst = this.#widths === undefined
    const widths = this.#widths ?? fit(columnWidths([headings, ...rows], headings.length), this.#width)
    this.#widths = widths
    return (isFirst ? [headings, ...rows] : rows).map((row) => this.#line(row, widths)).join('')
  }

  #line(row: readonly string[], widths: readonly number[]): string {
    const cells = widths.map((width, column) => {
      const cell = row[column] ?? ''
      const shown = this.#width === Number.POSITIVE_INFINITY ? cell : truncate(cell, width)
      const blanks = ' '.repeat(Math.max(0, width - widthOf(shown)))
      return this.#headings[column]?.isNumber === true ? blanks + shown : shown + blanks
    })
    return `${cells.join(' '.repeat(GAP)).trimEnd()}\n`
  }
}

function columnWidths(rows: readonly (readonly string[])[], count: number): readonly number[] {
  const widths = new Array<number>(count).fill(0)
  for (const row of rows)
    row.forEach((cell, column) => {
      widths[column] = Math.max(widths[column] ?? 0, widthOf(cell))
    })
  return widths
}

/** Narrows the widest columns first, then drops columns from the right. */
function fit(widths: readonly number[], available: number): readonly number[] {
  const usable = available - GAP * (widths.length - 1)
  if (sum(widths) <= usable) return widths
  const narrowed = widths.map((width) => Math.min(width, COLUMN_WIDTH_MIN))
  if (sum(narrowed) > usable) return widths.length === 1 ? [Math.max(1, available)] : fit(widths.slice(0, -1), available)
  let limit = COLUMN_WIDTH_MIN
  while (sum(widths.map((width) => Math.min(width, limit + 1))) <= usable) limit++
  return widths.map((width) => Math.min(width, limit))
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)
