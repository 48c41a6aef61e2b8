// SPDX-License-Identifier: Apache-2.0
// Where sessions and shared subscriptions stand relative to one message.

import { matches } from '#base/topic-filter'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { SubscriptionDirectory, SubscriptionPageCursor } from '#contract/client/directory/subscription-directory'
import {
  clusterReaders,
  type MessagePlace,
  type MessageReader,
  pageOfReaders,
  pendingState,
  type ReaderSource,
  type ReaderState,
} from '#contract/client/message-readers'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import { positionOf } from '#contract/record/backlog-start'
import { TENANT } from '#contract/record/session'
import { isShared, type ShareRegistry, startPositionIn } from '#messaging'

/** Reads the saved cursors, which trail a connected client by at most one save. */
export const sessionReaders = (subscriptions: SubscriptionDirectory, sessions: Pick<MetaClient, 'findSession'>): ReaderSource => ({
  kind: 'session',
  async page(place, after, limit) {
    const found = await subscriptions.page(after === undefined ? undefined : decodeCursor(after), limit, { topic: place.topic })
    const readers = found.subscriptions.map(async ({ clientId, subscription: { filter } }): Promise<MessageReader | []> => {
      const stored = isShared(filter) ? undefined : await sessions.findSession({ tenant: TENANT, clientId })
      const state = stored && sessionState(stored, filter, place)
      return state === undefined ? [] : { name: clientId, via: filter, state }
    })
    return { readers: (await Promise.all(readers)).flat(), next: found.next && encodeCursor(found.next), missing: found.missing ?? [] }
  },
})

/** Undefined for a session that keeps no state, and for a client's own message under No Local. */
function sessionState({ session, subscriptions, cursors }: StoredSession, filter: string, place: MessagePlace): ReaderState | undefined {
  const { log, position } = place
  const subscription = subscriptions.find((stored) => stored.filter === filter)
  if (subscription === undefined || (subscription.noLocal && session.uid === place.publisher)) return undefined
  const cursor = cursors.find((saved) => saved.log === log)
  if (cursor?.inFlight.some((sent) => sent.position === position && sent.share === undefined) === true) return 'in-flight'
  if (!place.isDurable) return 'untracked'
  if (position < startPositionIn(subscription.since, log)) return 'subscribed-later'
  if (place.qos === 0 || subscription.qos === 0) return 'untracked'
  const next = positionOf(subscription, cursor) ?? 0
  return position < next ? 'passed' : pendingState(place)
}

const encodeCursor = ({ isAway, clientId, filter }: SubscriptionPageCursor): string =>
  [isAway ? 'offline' : 'online', clientId, ...(filter === undefined ? [] : [filter])].join('\0')

function decodeCursor(text: string): SubscriptionPageCursor {
  const [presence, clientId = '', filter] = text.split('\0')
  return { isAway: presence === 'offline', clientId, filter }
}

export const sharedReaders = (nodes: ClusterQueries, shares: Pick<ShareRegistry, 'page' | 'size'>): ReaderSource =>
  clusterReaders(nodes, 'sharedReaders', 'shared-subscription', (place, after, limit) => {
    const groups = shares.page(undefined, shares.size).filter(({ shared }) => matches(shared.filter, place.topic))
    const candidates = groups.map((group) => ({ name: group.shared.name, via: group.shared.filter, group }))
    return pageOfReaders(candidates, after, limit, ({ group }) => {
      if (place.qos === 0 || !place.isDurable) return 'untracked'
      const { next = 0, open = [] } = group.progress().find(({ log }) => log === place.log) ?? {}
      if (open.includes(place.position)) return 'in-flight'
      return place.position < next ? 'passed' : pendingState(place)
    })
  })
