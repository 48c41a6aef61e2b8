// SPDX-License-Identifier: Apache-2.0
// The start offsets of a new sink connector. Sources have none.

import type { Logger } from '#base/port/logger'
import type { AuditFeed } from '#contract/client/audit'
import { requireKnown } from '#contract/client/confirmation'
import type { LogId, Position } from '#contract/client/engine-client'
import type { ShardStore } from '#messaging'
import { type Definition, isAuditFilter } from '../definition/definition.ts'
import type { Offsets } from '../link/cursor.ts'
import { auditOffsets } from './audit-store.ts'
import { isDurable, mayHold } from './log-reader.ts'
import { NO_TOTALS, type Progress } from './progress-store.ts'

export type StartStore = Pick<ShardStore, 'logs' | 'logsOf' | 'extent' | 'confirm'>

interface StartDeps {
  readonly store: StartStore
  readonly audit: AuditFeed
  readonly services: { readonly logger: Logger }
}

export async function initialProgress(deps: StartDeps, definition: Definition): Promise<Progress> {
  const { filters, source } = definition
  const places = await startOffsets(deps, definition)
  return { owner: undefined, filters, places, totals: NO_TOTALS, isSource: source !== undefined }
}

export const startsInPast = (definition: Definition): boolean => definition.source === undefined && definition.start === 'earliest'

/** With 'latest', every message published after this resolves is at or beyond the returned offsets. */
export async function startOffsets(
  deps: StartDeps,
  definition: Definition,
  start = definition.source === undefined ? definition.start : 'latest',
): Promise<Offsets> {
  if (definition.source !== undefined) return []
  const isAudit = definition.sink !== undefined && isAuditFilter(definition.filters)
  return isAudit ? await auditOffsets(deps.audit, start) : await offsetsAt(deps, definition.name, definition.filters, start)
}

/** Rejects with notReady if a new sink that starts at 'latest' would be sent the history of a log whose end is unknown. */
export async function requireKnownStart(store: StartStore, definition: Definition): Promise<void> {
  if (definition.source !== undefined || definition.start !== 'latest' || isAuditFilter(definition.filters)) return
  await requireKnown(store, [...new Set(definition.filters.flatMap((filter) => store.logsOf(filter).map(({ id }) => id)))])
}

/** A log whose end is unknown is read from its start, because waiting for it would skip what reaches the other logs meanwhile. */
export async function offsetsAt(
  { store, services }: Omit<StartDeps, 'audit'>,
  connector: string,
  filters: readonly string[],
  start: 'latest' | 'earliest',
): Promise<Offsets> {
  if (start === 'earliest') return matchingLogs(store, filters).map((log) => [log, store.extent(log).first])
  // A log that is missing from the offsets is read from its start, so the catalogue catches up first.
  await store.confirm([])
  const extents = await store.confirm(matchingLogs(store, filters))
  const unknown = new Set(
    filters.flatMap((filter) => store.logsOf(filter).flatMap(({ id }) => (extents.get(id)?.kind === 'unknown' ? id : []))),
  )
  if (unknown.size > 0)
    services.logger.log('warn', 'a connector starts in logs that do not respond, and may forward their earlier messages', {
      connector,
      logs: [...unknown].join(' '),
    })
  return Array.from(extents, ([log, extent]) => [log, 'end' in extent ? extent.end : 0])
}

/** Adds the start of the matching logs that were created after `places` were saved. */
export const withNewLogs = (store: StartStore, filters: readonly string[], places: Offsets): Offsets => [
  ...new Map<LogId, Position>([...matchingLogs(store, filters).map((log) => [log, 0] as const), ...places]),
]

const matchingLogs = (store: StartStore, filters: readonly string[]): readonly LogId[] =>
  store.logs().flatMap((log) => (isDurable(log) && mayHold(log, filters) ? log.id : []))
