// SPDX-License-Identifier: Apache-2.0
// Finds and deletes the stored keys of deleted logs. Safe to interrupt and repeat.
import type { Kv } from '#base/port/kv'
import type { LogId } from '#contract/client/engine-client'
import { keysFromLog, keysOfLog, logOfKey } from './key-layout.ts'

/** Keys removed in one write. */
const KEYS_STEP = 1000

/** The ids of the logs from `first` on that have stored keys, ascending. Costs one lookup per log. */
export async function storedLogs(kv: Kv, first: LogId): Promise<readonly LogId[]> {
  const logs: LogId[] = []
  for (let from = first; ; ) {
    const [pair] = await kv.scan({ ...keysFromLog(from), limit: 1 })
    if (pair === undefined) return logs
    const log = logOfKey(pair.key)
    logs.push(log)
    from = log + 1
  }
}

/** Durably deletes all keys of a log. The log must not be written meanwhile. */
export async function removeStoredLog(kv: Kv, log: LogId): Promise<void> {
  for (let isLast = false; !isLast; ) {
    const pairs = await kv.scan({ ...keysOfLog(log), limit: KEYS_STEP })
    isLast = pairs.length < KEYS_STEP
    await kv.write(
      pairs.map(({ key }) => ({ key, value: undefined })),
      { sync: isLast },
    )
  }
}
