// SPDX-License-Identifier: Apache-2.0
// Reports the retention holds of shared subscriptions. It reads their stored cursors instead of asking the owners, because ownership
// may move meanwhile.
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import type { CachingHoldSink, DurableReader, RetentionHoldSink } from '#contract/client/retention-holds'
import { SHARE_TENANT } from '#contract/record/session'
import { parseShared } from './share-filter.ts'

export type ShareHoldMeta = Pick<MetaClient, 'sessionsVersion' | 'scanSessions' | 'sharedMemberCounts'>

/** `areAllPersistent` is `mqtt.shared_persistent`. Otherwise a group is durable while it has a stored member that acknowledges. */
export async function reportShareHolds(meta: ShareHoldMeta, areAllPersistent: boolean, sink: CachingHoldSink): Promise<void> {
  await sink.cached([SHARE_TENANT, await meta.sessionsVersion(), areAllPersistent], (stored) =>
    meta.scanSessions(SHARE_TENANT, async (groups) => {
      const counts = areAllPersistent ? undefined : await meta.sharedMemberCounts(groups.map(({ session }) => session.clientId))
      for (const [at, group] of groups.entries()) reportGroup(group, counts?.[at]?.acknowledging !== 0, stored)
    }),
  )
}

function reportGroup({ session: { clientId: name }, cursors }: StoredSession, isDurable: boolean, sink: RetentionHoldSink): void {
  const filter = parseShared(name)?.filter
  if (filter === undefined) return
  const reader: DurableReader = { kind: 'shared-subscription', name, release: ['shared-subscriptions', 'delete', name] }
  const reached = new Map(cursors.map(({ log, next }) => [log, next]))
  if (isDurable) sink.owe(reader, filter, reached)
  else sink.offline(filter, reached)
  for (const { log, inFlight } of cursors)
    for (const { position } of inFlight)
      if (isDurable) sink.oweRecord(log, position)
      else sink.inFlight(log, position)
}
