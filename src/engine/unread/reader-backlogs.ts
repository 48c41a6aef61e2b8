// SPDX-License-Identifier: Apache-2.0
// Adds up the backlogs by reader, for the operator.
import { matches } from '#base/topic-filter'
import type { ReaderBacklog, RefusedFilter } from '#contract/client/cluster/disk-pressure'
import type { Backlog } from './unread-usage.ts'

const READERS_MAX = 100
const FILTERS_MAX = 10

/** The largest first. */
export function backlogsByReader(backlogs: readonly Backlog[], refused: readonly RefusedFilter[]): readonly ReaderBacklog[] {
  const readers = new Map<string, ReaderBacklog>()
  for (const { tenant, topic, bytes, isPartitioned, holders } of backlogs) {
    const isRefused = refused.some((one) => one.tenant === tenant && one.isPartitioned === isPartitioned && matches(one.filter, topic))
    const counted = new Set<string>()
    for (const { filter, readers: named } of holders)
      for (const { kind, name, release } of named) {
        const key = JSON.stringify([tenant, kind, name, release])
        const known = readers.get(key) ?? { tenant, kind, name, release, bytes: 0, filters: [], isRefusing: false }
        readers.set(key, {
          ...known,
          bytes: known.bytes + (counted.has(key) ? 0 : Math.round(bytes)),
          filters: [...new Set([...known.filters, filter])].slice(0, FILTERS_MAX),
          isRefusing: known.isRefusing || isRefused,
        })
        counted.add(key)
      }
  }
  return [...readers.values()].sort((a, b) => b.bytes - a.bytes).slice(0, READERS_MAX)
}
