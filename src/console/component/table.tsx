// SPDX-License-Identifier: Apache-2.0
// A responsive table built from column definitions.
import type { ComponentChildren } from 'preact'

export interface Column<T> {
  readonly title: string
  /** 'name' fills the remaining width and truncates. 'text' wraps, and turns rows into cards on narrow screens. */
  readonly kind?: 'name' | 'number' | 'text'
  /** The column is hidden on narrow screens. */
  readonly isWide?: boolean
  readonly render: (entry: T) => ComponentChildren
}

interface TableProps<T> {
  /** The table's accessible name. */
  readonly label: string
  readonly entries: readonly T[]
  readonly keyOf: (entry: T) => string | number
  readonly columns: readonly Column<T>[]
  /** Selects the rows to highlight. */
  readonly isHighlighted?: (entry: T) => boolean
}

export function Table<T>({ label, entries, keyOf, columns, isHighlighted }: TableProps<T>) {
  const [first, ...others] = columns
  return (
    <div class="panel table">
      <table aria-label={label} class={columns.some(({ kind, isWide }) => kind === 'text' && isWide !== true) ? 'cards' : undefined}>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={classOf(column)}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {entries.map((entry) => (
            <tr key={keyOf(entry)} class={isHighlighted?.(entry) === true ? 'marked' : undefined}>
              {first && (
                <th scope="row" class={classOf(first)}>
                  {first.render(entry)}
                </th>
              )}
              {others.map((column) => (
                <td key={column.title} class={classOf(column)} data-label={column.title || undefined}>
                  {column.render(entry)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

const classOf = ({ kind, isWide }: Pick<Column<never>, 'kind' | 'isWide'>): string =>
  `${kind ?? ''}${isWide === true ? ' wide' : ''}`.trim()
