// SPDX-License-Identifier: Apache-2.0
// Passes committed batches to this node's subscribers in the log's tenant and, in a cluster, to forwarding and to the feeds of other
// nodes. Subscribers never see a queue log.

import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { FeedListener } from '../cluster/feed/remote-log.ts'
import type { CommitListener } from '../log/stripe-machine.ts'
import { memoryLogOf, tenantOf } from '../log/tenant-name.ts'
import type { LogGrowth } from '../partition/log-growth.ts'
import type { TenantViews } from '../tenant/tenant-views.ts'

export interface CommitListeners {
  /** For one in-memory log of a tenant. */
  readonly inMemory: (tenant: TenantId) => CommitListener
  /** For local replicas of stored logs. */
  readonly stored: CommitListener
  readonly remote: FeedListener
}

export interface ListenerDeps {
  readonly views: () => TenantViews
  readonly partitions: CommitListener
  readonly growth: LogGrowth
  /** Told the size of each batch that a local replica applies. */
  readonly onStored: (bytes: number) => void
  readonly table: () => LogTable
  /** Undefined on a standalone node. */
  readonly cluster: (() => EngineCluster) | undefined
}

export function createCommitListeners({ views, partitions, growth, onStored, table, cluster }: ListenerDeps): CommitListeners {
  const local: Required<FeedListener> = {
    onCommitted: (log, batch, writer, heldFrom) => {
      const description = table().describe(log)
      if (description === undefined || description.holdsQueues) return
      const tenant = tenantOf(description)
      const subscribers = views().get(tenant)?.feed
      if (writer !== undefined && batch.followsForwarded) cluster?.().forwarding.onFollowing(tenant, writer, batch)
      if (heldFrom === undefined) subscribers?.onCommitted(log, batch)
      else if (table().extent(log).end > heldFrom) subscribers?.onStable(log, heldFrom, batch.topics)
      growth.notify(log)
    },
    onSkipped: (log, from) => {
      if (table().holdsQueues(log)) return
      views().of(log)?.feed.onSkipped(log, from)
      growth.notify(log)
    },
    onGrown: (log) => growth.notify(log),
  }
  // A replica that is catching up or being dropped delivers nothing here, because the feed does.
  const stored: CommitListener = {
    onCommitted: (log, batch, writer, heldFrom) => {
      partitions.onCommitted(log, batch)
      onStored(batch.bytes.length)
      cluster?.().feedServer.onGrown(log)
      if (cluster === undefined || table().remote(log) === undefined) local.onCommitted(log, batch, writer, heldFrom)
    },
    onSkipped: (log, from) => {
      cluster?.().feedServer.onGrown(log)
      if (table().remote(log) === undefined) local.onSkipped(log, from)
    },
  }
  // A tenant's next view has a new in-memory log with the same id, which must not get the last batches of this one.
  const inMemory = (tenant: TenantId): CommitListener => {
    const bound = tenant === DEFAULT_TENANT ? undefined : views().get(tenant)
    const deliver = (log: LogId, batch: RecordBatch): void => {
      const view = bound === undefined || log !== memoryLogOf(tenant) ? views().get(tenant) : bound
      view?.feed.onCommitted(view.shown(log), batch)
    }
    if (cluster === undefined) return { onCommitted: deliver }
    return {
      onCommitted: (log, batch) => {
        const { forwarding } = cluster()
        const inOrder = batch.isForwarded ? forwarding.inOrder(log, batch) : batch
        if (inOrder !== undefined) deliver(log, inOrder)
        if (!batch.isForwarded) forwarding.forward(log, batch)
      },
    }
  }
  return { stored, remote: local, inMemory }
}
