// SPDX-License-Identifier: Apache-2.0
// Copies the logs of a node and a view of its state as of one moment, as a crash would leave them: what the state lacks is in the logs, and no log begins after what the state has.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { within } from '#base/pace/deadline'
import type { Clock } from '#base/port/clock'
import type { HeldLog, LogCopy, LogStore } from '../log-store.ts'

export interface NodeCopy<View> {
  readonly view: View
  readonly logs: readonly LogCopy[]
}

/** On a full disk a write may wait for room that only other writes can make: they must not wait for it. */
const HOLD_MS_MAX = 2_000

/**
 * `stores`: those with files that are open now. `view` is opened without waiting for anything, while none of them is written to. Rejects with notReady when that moment does not come soon.
 */
export async function copyAtOnce<View>(clock: Clock, stores: () => readonly LogStore[], view: () => View): Promise<NodeCopy<View>> {
  const held = new Map<LogStore, HeldLog>()
  let isOver = false
  const hold = async (store: LogStore): Promise<void> => {
    const log = await holdIfThere(store, stores)
    if (log === undefined) return
    if (!isOver) {
      held.set(store, log)
      return
    }
    log.release()
    await log.copy.close()
  }
  try {
    for (let missing = stores(); missing.length > 0; missing = stores().filter((store) => !held.has(store)))
      await inTime(clock, Promise.all(missing.map(hold)))
    const copy = { view: view(), logs: [...held.values()].map((log) => log.copy) }
    for (const { release } of held.values()) release()
    return copy
  } catch (error) {
    isOver = true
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

async function inTime(clock: Clock, work: Promise<unknown>): Promise<void> {
  const text = 'the disk does not finish what is being written: it is full, or far too slow'
  await within(clock, HOLD_MS_MAX, work, () => new PlatformError(ERROR_CODES.notReady, text))
}
