// SPDX-License-Identifier: Apache-2.0
// Finds and deletes the stored keys of deleted logs. Safe to interrupt and repeat.
import { reclaimRange } from '#base/collection/kv-pages'
import type { Kv } from '#base/port/kv'
import type { LogId } from '#contract/client/engine-client'
import { DROP_MARKERS, keysFromLog, keysOfLog, LOG_PREFIX_BYTES, logOfKey } from './key-layout.ts'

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
  await reclaimRange(kv, keysOfLog(log))
  await kv.write([], { sync: true })
}

/** Durably marks a replica as being deleted, or clears the mark. */
export async function setDropMarker(kv: Kv, log: LogId, isSet: boolean): Promise<void> {
  const key = Buffer.concat([DROP_MARKERS.gte], LOG_PREFIX_BYTES + 4)
  key.writeUInt32BE(log, LOG_PREFIX_BYTES)
  await kv.write([{ key, value: isSet ? Buffer.alloc(0) : undefined }], { sync: true })
}

/** The lowest log whose replica is marked as being deleted. */
export async function firstDropMarker(kv: Kv): Promise<LogId | undefined> {
  const [pair] = await kv.scan({ ...DROP_MARKERS, limit: 1 })
  return pair?.key.readUInt32BE(LOG_PREFIX_BYTES)
}
