// SPDX-License-Identifier: Apache-2.0
// The value of a key or list, together with where and how it was written.

import type { Source } from './config-error.ts'
import { lineInTable, type TableLines } from './text/toml-lines.ts'

export interface Setting {
  readonly value: unknown
  readonly source: Source
  /** What the file says, if an override, a variable or an argument gives the key another value. */
  readonly hidden?: Pick<Setting, 'value' | 'source'>
  /** Line numbers of the tables, for a list written with [[headers]]. */
  readonly lines?: TableLines | undefined
  /** The value before its secret references were resolved. It is shown in place of `value`. */
  readonly written?: string
  /** Like `written`, for the cells of a list, by `cellKey`. */
  readonly writtenCells?: Readonly<Record<string, string>>
}

export const cellKey = (index: number, column: string): string => `${index}.${column}`

/** Where a table of a list comes from, or a key in the table. */
export function sourceInTable({ source, lines }: Setting, index: number, name?: string): Source {
  if (source.kind !== 'file' || lines === undefined) return source
  return { ...source, line: lineInTable(lines, index, name) ?? source.line }
}
