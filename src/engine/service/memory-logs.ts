// SPDX-License-Identifier: Apache-2.0
// Connects a clustered engine's logs to the forwarding of unstored messages.
import type { Forwarding, MemoryLogs } from '../cluster/forwarding.ts'
import type { CommitListener } from '../log/stripe-machine.ts'
import type { LogTable } from './log-table.ts'

export interface CommitListeners {
  readonly stored: CommitListener
  readonly inMemory: CommitListener
}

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

/** Wraps the listeners so that forwarding also sees each commit. */
export const withForwarding = ({ stored, inMemory }: CommitListeners, forwarding: () => Forwarding | undefined): CommitListeners => ({
  stored: {
    onSkipped: (log, from) => stored.onSkipped?.(log, from),
    onCommitted: (log, batch, writer) => {
      if (batch.followsForwarded && writer !== undefined) forwarding()?.onFollowing(writer, batch)
      stored.onCommitted(log, batch)
    },
  },
  inMemory: {
    onCommitted: (log, batch) => {
      const inOrder = batch.isForwarded ? forwarding()?.inOrder(batch) : batch
      if (inOrder !== undefined) inMemory.onCommitted(log, inOrder)
      if (!batch.isForwarded) forwarding()?.forward(log, batch)
    },
  },
})
