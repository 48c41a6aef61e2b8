// SPDX-License-Identifier: Apache-2.0
// Hook that runs a message search, requesting continuations for as long as the node returns partial results.
import { useEffect, useState } from 'preact/hooks'
import { type AdminApi, queryOf } from './admin-api.ts'
import type { MessagePage, SeriesPart, SeriesRow } from './types.ts'

export interface SearchState<T> {
  readonly responses: readonly T[]
  readonly scanned: number
  readonly skipped: number
  readonly isBusy: boolean
  /** Part of the range has not been scanned yet. */
  readonly hasMore: boolean
  readonly failure: Error | undefined
  readonly resume: () => void
  readonly stop: () => void
}

/** Runs a single query. To run a different one, remount the component with a new key. */
export function useSearch<T extends MessagePage | SeriesPart>(
  api: AdminApi,
  path: string,
  query: Readonly<Record<string, string | number | boolean | undefined>>,
  /** The search pauses after this many results. */
  batchSize = Number.POSITIVE_INFINITY,
): SearchState<T> {
  const [responses, setResponses] = useState<readonly T[]>([])
  const [isBusy, setBusy] = useState(true)
  const [failure, setFailure] = useState<Error>()

  useEffect(() => {
    if (!isBusy) return
    const controller = new AbortController()
    const run = async (): Promise<void> => {
      let after = responses.at(-1)?.meta.next
      for (let entries = 0; ; ) {
        const response = await api.get<T>(path + queryOf({ ...query, after }), controller.signal)
        if (controller.signal.aborted) return
        setResponses((before) => [...before, response])
        after = response.meta.next
        entries += response.data.length
        if (!response.meta.partial || entries >= batchSize) return
      }
    }
    const end = (reason?: Error): void => {
      if (controller.signal.aborted) return
      setFailure(reason)
      setBusy(false)
    }
    setFailure(undefined)
    run().then(() => end(), end)
    return () => controller.abort()
  }, [isBusy])

  return {
    responses,
    scanned: responses.reduce((sum, { meta }) => sum + (meta.scanned ?? 0), 0),
    skipped: responses.reduce((sum, { meta }) => sum + (meta.skipped ?? 0), 0),
    isBusy,
    hasMore: responses.length === 0 || responses.at(-1)?.meta.next !== undefined,
    failure,
    resume: () => setBusy(true),
    stop: () => setBusy(false),
  }
}

/** Merges partial results into one time-ordered line per topic. Parts cover disjoint messages but can share an interval. */
export function linesOf(parts: readonly SeriesPart[]): ReadonlyMap<string, readonly SeriesRow[]> {
  const lines = new Map<string, Map<string, SeriesRow>>()
  for (const { data, meta } of parts) {
    for (const row of data) {
      const line = lines.get(row.topic ?? '') ?? new Map<string, SeriesRow>()
      const known = line.get(row.time)
      lines.set(row.topic ?? '', line.set(row.time, known === undefined ? row : mergeRows(known, row, meta.fn)))
    }
  }
  const topics = [...lines.keys()].sort()
  return new Map(topics.map((topic) => [topic, [...(lines.get(topic)?.values() ?? [])].sort((a, b) => (a.time < b.time ? -1 : 1))]))
}

function mergeRows(a: SeriesRow, b: SeriesRow, fn: string): SeriesRow {
  const count = a.count + b.count
  if (fn === 'min' || fn === 'max') return { ...a, count, value: Math[fn](a.value, b.value) }
  return { ...a, count, value: fn === 'avg' ? (a.value * a.count + b.value * b.count) / count : a.value + b.value }
}
