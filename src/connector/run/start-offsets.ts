// SPDX-License-Identifier: Apache-2.0
// The start offsets of a new sink connector. Sources have none.

import type { AuditFeed } from '#contract/client/audit'
import type { LogId, Position } from '#contract/client/engine-client'
import type { ShardStore } from '#messaging'
import { type Definition, isAuditFilter } from '../definition/definition.ts'
import type { Offsets } from '../link/cursor.ts'
import { auditOffsets } from './audit-store.ts'
import { isDurable, mayHold } from './log-reader.ts'
import { NO_TOTALS, type Progress } from './progress-store.ts'

export type StartStore = Pick<ShardStore, 'logs' | 'extent' | 'register' | 'deregister'>

interface StartDeps {
  readonly store: StartStore
  readonly audit: AuditFeed
}

export async function initialProgress(deps: StartDeps, definition: Definition): Promise<Progress> {
  const { filters, source } = definition
  const places = await startOffsets(deps, definition)
  return { owner: undefined, filters, places, totals: NO_TOTALS, isSource: source !== undefined, hasCurrentDefaults: true }
}

/** With 'latest', every message published after this resolves is at or beyond the returned offsets. */
export async function startOffsets(
  { store, audit }: StartDeps,
  definition: Definition,
  start = definition.source === undefined ? definition.start : 'latest',
): Promise<Offsets> {
  if (definition.source !== undefined) return []
  const isAudit = definition.sink !== undefined && isAuditFilter(definition.filters)
  return isAudit ? await auditOffsets(audit, start) : await offsetsAt(store, definition.filters, start)
}

export async function offsetsAt(store: StartStore, filters: readonly string[], start: 'latest' | 'earliest'): Promise<Offsets> {
  const known = matchingLogs(store, filters)
  if (start === 'earliest') return known.map((log) => [log, store.extent(log).first])
  const registered = await Promise.all(filters.map((filter) => store.register(filter)))
  for (const filter of filters) store.deregister(filter)
  const ends = new Map<LogId, Position>(registered.flat().map(({ log, position }) => [log, position]))
  return known.map((log) => [log, ends.get(log) ?? store.extent(log).end])
}

/** Adds the start of the matching logs that were created after `places` were saved. */
export const withNewLogs = (store: StartStore, filters: readonly string[], places: Offsets): Offsets => [
  ...new Map<LogId, Position>([...matchingLogs(store, filters).map((log) => [log, 0] as const), ...places]),
]

const matchingLogs = (store: StartStore, filters: readonly string[]): readonly LogId[] =>
  store.logs().flatMap((log) => (isDurable(log) && mayHold(log, filters) ? log.id : []))
