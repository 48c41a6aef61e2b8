// SPDX-License-Identifier: Apache-2.0
// The query parameters that all lists share: columns, sort, sort_reverse, and pages with their name filter. A list of any length is
// filtered, sorted and written in slices, and only the rows of the requested page are built.
import type { LoopShare } from '#base/async/loop-share'
import { Heap } from '#base/collection/heap'
import { slicesOf } from '#base/collection/slices'
import { isJsonObject } from '#base/text/json'
import { NamePattern, PATTERN_RULE } from '#base/text/name-pattern'
import { stringifyValue } from '#base/value/json'
import { badRequest, json, Refusal, streamedJson } from './reply.ts'
import type { ManagementRequest } from './route.ts'

const PAGE_SIZE_DEFAULT = 100
const PAGE_SIZE_MAX = 500
const COLUMNS_MAX = 100
const SORT_SLICE_ITEMS = 2048
const ROW_SLICE_ITEMS = 128

export type Row = Readonly<Record<string, unknown>>

/** Whether a top-level field is needed. */
export type Wanted = (field: string) => boolean

export interface Listing<T> {
  readonly items: Iterable<T>
  readonly isVisible?: (item: T) => boolean
  /** The default order. */
  readonly keyOf: (item: T) => string
  /** What the name filter matches. Without it, the filter matches nothing. */
  readonly nameOf?: (item: T) => string
  /** One row per item, in order and in slices. Undefined for an item that is gone. */
  readonly rowsOf: (items: Iterable<T>, isWanted: Wanted) => AsyncIterable<readonly (Row | undefined)[]>
}

interface Entry<T> {
  readonly item: T
  readonly key: string
  /** The field that the list is sorted by. */
  value: number | string | undefined
}

/** For `rowsOf`, if a row needs no I/O. */
export const eachRow = <T>(rowOf: (item: T) => Row): Listing<T>['rowsOf'] =>
  async function* (items) {
    for (const slice of slicesOf(items, ROW_SLICE_ITEMS)) yield slice.map(rowOf)
  }

/** The `columns` parameter: a list of dotted paths. */
export class Columns {
  readonly #paths: readonly (readonly string[])[] | undefined

  constructor(text: string | undefined) {
    this.#paths = text ? text.split(',').map((column) => column.split('.')) : undefined
    if (this.#paths !== undefined && this.#paths.length > COLUMNS_MAX) throw badRequest(`at most ${COLUMNS_MAX} columns are allowed`)
  }

  readonly isWanted: Wanted = (field) => this.#paths?.some(([first]) => first === field) ?? true

  select(row: Row): Row {
    return this.#paths === undefined ? row : select(row, this.#paths)
  }
}

function select(row: Row, paths: readonly (readonly string[])[]): Row {
  const entries = Object.entries(row).flatMap(([field, value]) => {
    const rests = paths.flatMap((path) => (path[0] === field ? [path.slice(1)] : []))
    if (rests.some((rest) => rest.length === 0)) return [[field, value] as const]
    if (rests.length > 0 && Array.isArray(value)) return [[field, value.filter(isJsonObject).map((item) => select(item, rests))] as const]
    return rests.length > 0 && isJsonObject(value) ? [[field, select(value, rests)] as const] : []
  })
  return Object.fromEntries(entries)
}

/** Responds with one object. */
export const show = ({ query }: ManagementRequest, row: Row): Response => json(new Columns(query['columns']).select(row))

export async function list<T>(request: ManagementRequest, listing: Listing<T>): Promise<Response> {
  const { query, deps } = request
  const columns = new Columns(query['columns'])
  const page = pageOf(query)
  const { entries, total } = await filter(deps.share, listing, page && nameFilterOf(query))
  if (query['sort']) await readSortValues(request, listing, entries, query['sort'])
  const items = await sort(deps.share, entries, query['sort_reverse'] === 'true')
  if (page === undefined) return streamedJson(arrayText(deps.share, listing.rowsOf(items, columns.isWanted), columns))

  const start = (page.number - 1) * page.size
  if (start > entries.length)
    throw new Refusal(400, 'page_out_of_range', `Page out of range, page: ${page.number} page size: ${page.size}, len: ${entries.length}`)
  const onPage: T[] = []
  let index = 0
  for (const slice of slicesOf(items, page.size)) {
    if (index++ * page.size === start) onPage.push(...slice)
    if (index === page.number) break
    await deps.share.enter()
  }
  const rows: Row[] = []
  for await (const slice of listing.rowsOf(onPage, columns.isWanted)) for (const row of slice) if (row) rows.push(columns.select(row))
  const counts = { total_count: total, filtered_count: entries.length, item_count: rows.length }
  return json({ ...counts, page: page.number, page_size: page.size, page_count: Math.ceil(entries.length / page.size), items: rows })
}

function pageOf({ page, page_size: size = String(PAGE_SIZE_DEFAULT) }: ManagementRequest['query']) {
  if (page === undefined) return undefined
  const isCount = (text: string): boolean => /^\d{1,9}$/.test(text) && Number(text) > 0
  if (isCount(page) && isCount(size) && Number(size) <= PAGE_SIZE_MAX) return { number: Number(page), size: Number(size) }
  throw new Refusal(
    400,
    'invalid_pagination_parameters',
    `Invalid pagination parameters: page starts at 1, and page_size is 1 to ${PAGE_SIZE_MAX}`,
  )
}

/** Ignores case, as RabbitMQ does. */
function nameFilterOf({ name, use_regex: useRegex }: ManagementRequest['query']): ((name: string) => boolean) | undefined {
  if (!name) return undefined
  const part = name.toLowerCase()
  if (useRegex !== 'true') return (candidate) => candidate.toLowerCase().includes(part)
  const regex = new NamePattern(`(?i)${name}`)
  if (regex.unsupported.length > 0) throw badRequest(`'name' is not a supported regular expression: ${PATTERN_RULE}`)
  return (candidate) => regex.matches(candidate)
}

async function filter<T>(share: LoopShare, listing: Listing<T>, matches: ((name: string) => boolean) | undefined) {
  const { items, isVisible, keyOf, nameOf } = listing
  const entries: Entry<T>[] = []
  let total = 0
  for (const item of items) {
    // Permissions and the filter can both be expensive patterns.
    const turn = share.enter()
    if (turn !== undefined) await turn
    if (isVisible?.(item) === false) continue
    total++
    if (matches === undefined || (nameOf !== undefined && matches(nameOf(item)))) entries.push({ item, key: keyOf(item), value: undefined })
  }
  return { entries, total }
}

async function readSortValues<T>({ deps }: ManagementRequest, listing: Listing<T>, entries: Entry<T>[], field: string): Promise<void> {
  const path = field.split('.')
  const items = entries.map(({ item }) => item)
  const pending = entries.values()
  for await (const rows of listing.rowsOf(items, (wanted) => wanted === path[0])) {
    for (const row of rows) {
      const value = path.reduce<unknown>((parent, name) => (isJsonObject(parent) ? parent[name] : undefined), row)
      const entry = pending.next().value as Entry<T>
      entry.value = typeof value === 'number' || typeof value === 'string' ? value : typeof value === 'boolean' ? Number(value) : undefined
    }
    await deps.share.enter()
  }
}

/** Missing values come first, then numbers, then strings. */
function compare<T>(a: Entry<T>, b: Entry<T>): number {
  if (a.value === b.value) return a.key < b.key ? -1 : Number(a.key > b.key)
  if (a.value === undefined || b.value === undefined) return a.value === undefined ? -1 : 1
  if (typeof a.value !== typeof b.value) return typeof a.value === 'number' ? -1 : 1
  return a.value < b.value ? -1 : 1
}

/** Sorts slices now, and merges them as the result is read. */
async function sort<T>(share: LoopShare, entries: readonly Entry<T>[], isReversed: boolean): Promise<Iterable<T>> {
  const order = (a: Entry<T>, b: Entry<T>): number => (isReversed ? compare(b, a) : compare(a, b))
  // Each run has its first entry at the end.
  const runs = new Heap<Entry<T>[]>((a, b) => order(a.at(-1) as Entry<T>, b.at(-1) as Entry<T>) < 0)
  for (const slice of slicesOf(entries, SORT_SLICE_ITEMS)) {
    runs.push(slice.toSorted((a, b) => order(b, a)))
    await share.enter()
  }
  return (function* () {
    for (let run = runs.pop(); run !== undefined; run = runs.pop()) {
      const { item } = run.pop() as Entry<T>
      if (run.length > 0) runs.push(run)
      yield item
    }
  })()
}

/** A JSON array, one piece per slice. */
export async function* arrayText(
  share: LoopShare,
  slices: AsyncIterable<readonly (Row | undefined)[]>,
  columns = new Columns(undefined),
): AsyncGenerator<string> {
  let separator = '['
  for await (const rows of slices) {
    for (const part of slicesOf(rows, ROW_SLICE_ITEMS)) {
      await share.enter()
      const texts = part.flatMap((row) => (row === undefined ? [] : stringifyValue(columns.select(row))))
      if (texts.length === 0) continue
      yield separator + texts.join(',')
      separator = ','
    }
  }
  yield separator === '[' ? '[]' : ']'
}
