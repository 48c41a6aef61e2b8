// SPDX-License-Identifier: Apache-2.0
// The two forms of a multi-row insert. Both use bound parameters.
//
//   values     insert into t values ($1, $2), ($3, $4)                        any statement of one row
//   unnest     insert into t select r.c1, r.c2 from unnest($1::text[], $2::int[]) as r (c1, c2)
//
// The second costs the server and the node half as much, and needs the types of the values, which the server knows.
import type { RowInsert } from '../statement.ts'
import { statementText } from '../statement.ts'

export const valuesText = ({ before, row, after }: RowInsert, count: number): string => {
  const width = row.places.length
  const rows = Array.from({ length: count }, (_, at) => statementText(row, (number) => `$${at * width + number}`))
  return before + rows.join(', ') + after
}

/** `arrayTypes`: for each parameter, the array type that carries its values. */
export function unnestText(insert: RowInsert, arrayTypes: readonly string[]): string {
  const names = arrayTypes.map((_, at) => `c${at + 1}`)
  const arrays = arrayTypes.map((type, at) => `$${at + 1}::${type}`)
  const row = statementText(insert.row, (number) => `robustmq_row.c${number}`).trim()
  return `${insert.before.replace(/values\s*$/i, '')}select ${row.slice(1, -1)} from unnest(${arrays.join(', ')}) as robustmq_row (${names.join(', ')})${insert.after}`
}
