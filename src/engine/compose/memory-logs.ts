// SPDX-License-Identifier: Apache-2.0
// Connects a clustered engine's in-memory logs to the forwarding of unstored messages.

import type { LogTable } from '../catalogue/log-table.ts'
import type { MemoryLogs } from '../cluster/forwarding.ts'

export const memoryLogsOf = (table: LogTable): MemoryLogs => ({
  appendForwarded: (log, batch, done) => {
    batch.markForwarded()
    const stripe = table.get(log)
    if (stripe?.machine.storage !== 'memory') done()
    else stripe.append(batch, done)
  },
  whenCommitted: (done) => {
    const appends = table.all.filter(({ machine }) => machine.storage === 'memory').flatMap(({ lastInFlight }) => lastInFlight ?? [])
    let left = appends.length
    if (left === 0) done()
    for (const append of appends)
      append.follow(() => {
        if (--left === 0) done()
      })
  },
})
