// SPDX-License-Identifier: Apache-2.0
// A remote log that has not responded since this node started looks empty. A query would read nothing from it, and report a complete result.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { EngineClient, LogId } from './engine-client.ts'

export type ExtentSource = Pick<EngineClient, 'extent'> & Partial<Pick<EngineClient, 'refreshExtents' | 'isUnavailable'>>

/** Refreshes the extents of the logs. Returns the logs that look empty and cannot confirm that. */
export async function findSilentLogs(store: ExtentSource, logs: readonly LogId[]): Promise<readonly LogId[]> {
  const late = new Set(await store.refreshExtents?.(logs))
  return logs.filter((log) => (late.has(log) || store.isUnavailable?.(log) === true) && store.extent(log).end === 0)
}

/** Refreshes the extents of the logs. Rejects with notReady if one is silent. */
export async function requireExtents(store: ExtentSource, logs: readonly LogId[]): Promise<void> {
  const [silent] = await findSilentLogs(store, logs)
  if (silent !== undefined) throw new PlatformError(ERROR_CODES.notReady, `log ${silent} does not respond; try again`)
}
