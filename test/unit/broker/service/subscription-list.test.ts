// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { SubscriptionFilter, SubscriptionPageCursor } from '#contract/client/directory/subscription-directory'
import type { StoredSession } from '#contract/client/meta-client'
import type { SessionKey, Subscription } from '#contract/record/session'
import { NodeClock } from '#runtime'
import { AllNodes } from '#server'
import { SubscriptionList } from '../../../../src/broker/service/subscription-list.ts'

const TENANT = 'default'
const subscription = (filter: string): Subscription => ({
  filter,
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  identifier: 0,
  since: [],
})
const stored = (clientId: string, ...filters: readonly string[]): StoredSession => ({
  session: {
    tenant: TENANT,
    clientId,
    uid: 1,
    epoch: 1,
    owner: undefined,
    expirySeconds: 60,
    disconnectedAtMs: 1,
    will: undefined,
  },
  subscriptions: filters.map(subscription),
  cursors: [],
})
const numbered = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `client ${String(at).padStart(5, '0')}`)

function listOf(connected: ReadonlyMap<string, readonly string[]>, offline: readonly StoredSession[]) {
  const looked = { at: 0 }
  const subscribersOf = (clientId: string) => connected.get(clientId)?.map(subscription)
  const list = new SubscriptionList(
    TENANT,
    new AllNodes(1, new NodeClock()),
    {
      findSession: async ({ clientId }) => offline.find(({ session }) => session.clientId === clientId),
      subscribers: async (after: SessionKey | undefined, count: number) => {
        const page = offline.filter(({ session }) => session.clientId > (after?.clientId ?? '')).slice(0, count)
        looked.at += page.length
        return page
      },
    },
    {
      subscriberOf: subscribersOf,
      *subscribers(first = '') {
        for (const clientId of connected.keys()) {
          if (clientId < first) continue
          looked.at++
          yield [clientId, subscribersOf(clientId) ?? []] as const
        }
      },
    },
  )
  const all = async (limit: number, filter: SubscriptionFilter = {}) => {
    const found: string[] = []
    let [pages, scannedMax] = [0, 0]
    let after: SubscriptionPageCursor | undefined
    do {
      looked.at = 0
      const page = await list.page(after, limit, filter)
      found.push(...page.subscriptions.map(({ clientId }) => clientId))
      scannedMax = Math.max(scannedMax, looked.at)
      pages++
      after = page.next
    } while (after !== undefined)
    return { found, pages, scannedMax }
  }
  return { all }
}

it('scans a bounded number of clients per page, and finds the one match among many', async () => {
  const clients = numbered(25_000)
  const isLast = (clientId: string): boolean => clientId === clients.at(-1)
  const connected = listOf(new Map(clients.map((clientId) => [clientId, [isLast(clientId) ? 'b' : 'a']])), [])
  const ofConnected = await connected.all(10, { topic: 'b' })
  assert.deepEqual(ofConnected.found, [clients.at(-1)])
  assert.ok(ofConnected.pages > 1 && ofConnected.scannedMax < 15_000, JSON.stringify(ofConnected))
  const offline = listOf(
    new Map(),
    clients.slice(-2_500).map((clientId) => stored(clientId, isLast(clientId) ? 'b' : 'a')),
  )
  const ofOffline = await offline.all(10, { topic: 'b' })
  assert.deepEqual(ofOffline.found, [clients.at(-1)])
  assert.ok(ofOffline.pages > 1 && ofOffline.scannedMax <= 1_000, JSON.stringify(ofOffline))
})

it('paging continues past filters that are too long for a URL', async () => {
  const long = (end: string): string => `${end}${'ä/'.repeat(5_000)}`
  const { all } = listOf(new Map([['a', [long('1'), long('2'), 'x']]]), [stored('b', long('1'), 'x')])
  assert.deepEqual((await all(1)).found, ['a', 'a', 'a', 'b', 'b'])
})
