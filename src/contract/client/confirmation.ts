// SPDX-License-Identifier: Apache-2.0
// What requests do about logs that `confirm` cannot reach: retry, or fail with notReady.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ConfirmedExtent, EngineClient, Extent, LogId } from './engine-client.ts'

type Logs = Pick<EngineClient, 'confirm'>

const ATTEMPTS_MAX = 3

export const silentLogError = (log: LogId): PlatformError =>
  new PlatformError(ERROR_CODES.notReady, `log ${log} does not respond; try again`)

/** For a query, which may miss the newest records but not a whole log. Rejects with notReady if a log is unknown. */
export async function requireKnown(store: Logs, logs: readonly LogId[]): Promise<void> {
  for (const [log, { kind }] of await store.confirm(logs)) if (kind === 'unknown') throw silentLogError(log)
}

/** Like `confirm`, but waits out an election. */
export async function confirmPatiently(store: Logs, logs: readonly LogId[]): Promise<ReadonlyMap<LogId, ConfirmedExtent>> {
  for (let attempt = 1; ; attempt++) {
    const extents = await store.confirm(logs)
    if (attempt === ATTEMPTS_MAX || [...extents.values()].every(({ kind }) => kind === 'current' || kind === 'removed')) return extents
  }
}

/** For a position that must be exact. A removed log is empty. Rejects with notReady if the log does not answer. */
export async function currentExtent(store: Logs, log: LogId): Promise<Extent> {
  const extent = (await confirmPatiently(store, [log])).get(log)
  if (extent?.kind === 'current') return extent
  if (extent?.kind === 'removed') return { first: 0, end: 0 }
  throw silentLogError(log)
}
