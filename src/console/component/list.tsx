// SPDX-License-Identifier: Apache-2.0
// A paginated table with its loading, empty and error states.

import type { PageResponse } from '../api/types.ts'
import type { Polled } from '../api/use-polled.ts'
import { linkTo } from '../page/route.ts'
import { Failure } from './failure.tsx'
import { MissingNodes } from './missing-nodes.tsx'
import { type Column, Table } from './table.tsx'

interface ListProps<T> {
  readonly label: string
  readonly page: Polled<PageResponse<T>>
  readonly keyOf: (entry: T) => string | number
  readonly columns: readonly Column<T>[]
  /** Text shown when the list is empty. */
  readonly empty: string
  /** The list's console path, used in pager links. */
  readonly path: readonly string[]
  readonly params: URLSearchParams
  readonly isHighlighted?: (entry: T) => boolean
}

export function List<T>({ label, page: { value, failure }, keyOf, columns, empty, path, params, isHighlighted }: ListProps<T>) {
  return (
    <>
      <Failure of={failure} />
      <MissingNodes nodes={value?.meta.missingNodes} />
      {value && value.data.length > 0 && (
        <Table label={label} entries={value.data} keyOf={keyOf} columns={columns} {...(isHighlighted && { isHighlighted })} />
      )}
      {value?.data.length === 0 && <p class="empty">{empty}</p>}
      {value === undefined && failure === undefined && <p class="empty">Loading …</p>}
      <Pager path={path} params={params} next={value?.meta.next} />
    </>
  )
}

interface PagerProps {
  readonly path: readonly string[]
  readonly params: URLSearchParams
  readonly next: string | undefined
}

/** The API only pages forward, so the URL keeps the cursors of all previous pages. */
export function Pager({ path, params, next }: PagerProps) {
  const cursors = params.getAll('after')
  if (cursors.length === 0 && next === undefined) return null
  const link = (after: readonly string[]): string => {
    const changed = new URLSearchParams(params)
    changed.delete('after')
    for (const cursor of after) changed.append('after', cursor)
    return linkTo(path, changed)
  }
  return (
    <nav class="pager" aria-label="Pages">
      {cursors.length > 0 && <a href={link(cursors.slice(0, -1))}>Previous</a>}
      <span class="muted">Page {cursors.length + 1}</span>
      {next !== undefined && <a href={link([...cursors, next])}>Next</a>}
    </nav>
  )
}
