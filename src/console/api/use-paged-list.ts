// SPDX-License-Identifier: Apache-2.0
// Hook that polls one page of a paginated list, so browser memory does not depend on the list's length.
import { type AdminApi, queryOf } from './admin-api.ts'
import type { PageResponse } from './types.ts'
import { type Polled, usePolled } from './use-polled.ts'

const PAGE_SIZE = 50
/** A filtered response can be short even though more entries follow. This limits the requests made to fill one page. */
const REQUESTS_MAX = 20
const POLL_INTERVAL_MS = 5000

export type ListFilter = Readonly<Record<string, string | boolean | undefined>>

/** `params` is the console URL's query, which holds one `after` cursor for each page visited. */
export function usePagedList<T>(
  api: AdminApi,
  path: string,
  filter: ListFilter,
  params: URLSearchParams,
  size = PAGE_SIZE,
): Polled<PageResponse<T>> {
  const after = params.getAll('after').at(-1)
  return usePolled(`${path}${queryOf({ ...filter, after })}`, POLL_INTERVAL_MS, () => loadPage<T>(api, path, filter, after, size))
}

async function loadPage<T>(
  api: AdminApi,
  path: string,
  filter: ListFilter,
  after: string | undefined,
  size: number,
): Promise<PageResponse<T>> {
  const data: T[] = []
  let next = after
  for (let requests = 1; ; requests++) {
    const page = await api.get<PageResponse<T>>(`${path}${queryOf({ ...filter, limit: size - data.length, after: next })}`)
    data.push(...page.data)
    next = page.meta.next
    if (next === undefined || data.length >= size || requests === REQUESTS_MAX) return { data, meta: page.meta }
  }
}
