// SPDX-License-Identifier: Apache-2.0
// Takes a crash-consistent copy of a node's logs and state: the logs contain whatever the state lacks.

import { withTimeout } from '#base/async/deadline'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { HeldLog, LogCopy, LogStore } from './log-store.ts'

export interface NodeCopy<View> {
  readonly view: View
  readonly logs: readonly LogCopy[]
}

/** On a full disk, one store's write may wait for space that only another store's writes can free, so stores are not held for long. */
const HOLD_MS_MAX = 2_000

/**
 * `stores` returns the open file stores. `view` is called synchronously while all are held. Rejects with notReady if they cannot be
 * held in time.
 */
export async function copyConsistently<View>(clock: Clock, stores: () => readonly LogStore[], view: () => View): Promise<NodeCopy<View>> {
  const held = new Map<LogStore, HeldLog>()
  let isAborted = false
  const hold = async (store: LogStore): Promise<void> => {
    const log = await holdIfThere(store, stores)
    if (log === undefined) return
    if (!isAborted) {
      held.set(store, log)
      return
    }
    log.release()
    await log.copy.close()
  }
  try {
    for (let missing = stores(); missing.length > 0; missing = stores().filter((store) => !held.has(store)))
      await withHoldTimeout(clock, Promise.all(missing.map(hold)))
    const copy = { view: view(), logs: [...held.values()].map((log) => log.copy) }
    for (const { release } of held.values()) release()
    return copy
  } catch (error) {
    isAborted = true
    for (const { release } of held.values()) release()
    for (const { copy } of held.values()) await copy.close()
    throw error
  }
}

/** Undefined for the log of a topic that was removed meanwhile. */
async function holdIfThere(store: LogStore, stores: () => readonly LogStore[]): Promise<HeldLog | undefined> {
  try {
    return await store.hold?.()
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.stopping) && !stores().includes(store)) return undefined
    throw error
  }
}

async function withHoldTimeout(clock: Clock, work: Promise<unknown>): Promise<void> {
  const text = 'pending writes did not finish: the disk is full or far too slow'
  await withTimeout(clock, HOLD_MS_MAX, work, () => new PlatformError(ERROR_CODES.notReady, text))
}
