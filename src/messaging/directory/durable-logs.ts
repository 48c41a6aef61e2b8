// SPDX-License-Identifier: Apache-2.0
// The logs that survive a restart. Memory logs restart empty, so no cursors are saved for them.
import type { LogId } from '#contract/client/engine-client'
import type { ShardStore } from './shard-store.ts'

export interface LogSet {
  has(log: LogId): boolean
}

/** A live view, because logs are created and removed at runtime. */
export const durableLogsOf = (store: Pick<ShardStore, 'describe'>): LogSet => ({
  has: (log) => {
    const storage = store.describe(log)?.storage
    return storage !== undefined && storage !== 'memory'
  },
})
