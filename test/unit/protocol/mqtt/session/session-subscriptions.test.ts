// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Subscription } from '#contract/record/session'
import { type Subscriber, SubscriptionTable, type Target } from '../../../../../src/messaging/delivery/subscription-table.ts'
import { SessionSubscriptions } from '../../../../../src/protocol/mqtt/session/session-subscriptions.ts'

const LOG = 4
const subscriber: Subscriber = { uid: 7, deliver: () => assert.fail('nothing is delivered here') }

/** The order of identifiers has no meaning. */
const sorted = (target: Target | undefined): unknown =>
  target && {
    ...target,
    identifiers: target.identifiers.toSorted(),
    own: target.own && { ...target.own, identifiers: target.own.identifiers.toSorted() },
  }

const subscription = (filter: string, options: Partial<Subscription> = {}): Subscription => ({
  filter,
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  identifier: 0,
  since: [],
  ...options,
})

function withAll(...all: readonly Subscription[]): SessionSubscriptions {
  const subscriptions = new SessionSubscriptions(subscriber)
  for (const one of all) subscriptions.set(one.filter, one)
  return subscriptions
}

test('[MQTT-3.3.4-2] backlog matching agrees with live routing: the highest QoS and all matching subscription identifiers', () => {
  const all = [
    subscription('a/#', { identifier: 1 }),
    subscription('a/+', { qos: 2, identifier: 2, noLocal: true }),
    subscription('a/b/c', { qos: 0, retainAsPublished: true }),
    subscription('#', { identifier: 3 }),
  ]
  const subscriptions = withAll(...all)
  const table = new SubscriptionTable()
  for (const one of all) table.add(subscriber, one)
  for (const topic of ['a', 'a/b', 'a/b/c', 'a/b/c/d', '$sys/a', 'b', 'a/b'])
    assert.deepEqual(sorted(subscriptions.claim(topic, LOG, 0)), sorted(table.route(topic)[0]), topic)
})

test('a subscription does not match records older than itself, regardless of lookup order', () => {
  const subscriptions = withAll(
    subscription('a', { qos: 2, since: [{ log: LOG, position: 10 }] }),
    subscription('+', { since: [{ log: LOG, position: 5 }] }),
  )
  const qosAt = (position: number, log = LOG): number | undefined => subscriptions.claim('a', log, position)?.qos
  assert.deepEqual(
    [20, 10, 9, 5, 4, 9, 10].map((position) => qosAt(position)),
    [2, 2, 1, 1, undefined, 1, 2],
  )
  // In a log created later, the subscriptions match from the first record.
  assert.equal(qosAt(0, LOG + 1), 2)
})

test('a subscription change invalidates cached topic matches', () => {
  const subscriptions = withAll()
  const qos = (): number | undefined => subscriptions.claim('a', LOG, 0)?.qos
  assert.equal(qos(), undefined)
  subscriptions.set('#', subscription('#', { qos: 0 }))
  assert.equal(qos(), 0)
  subscriptions.set('#', subscription('#', { qos: 2 }))
  assert.equal(qos(), 2)
  subscriptions.set('a', subscription('a'))
  subscriptions.delete('#')
  assert.equal(qos(), 1)
  subscriptions.clear()
  assert.equal(qos(), undefined)
})

test('any number of topics can be matched', () => {
  const subscriptions = withAll(subscription('many/#'))
  for (let at = 0; at < 5000; at++) assert.equal(subscriptions.claim(`many/${at % 3000}`, LOG, at)?.qos, 1)
})

test('matching gives the same result for many and few subscriptions, and the filter list is cached until one changes', () => {
  const few = [subscription('a/#', { identifier: 1 }), subscription('+/b', { qos: 2, identifier: 2 }), subscription('a/b', { qos: 0 })]
  const others = Array.from({ length: 100 }, (_, at) => subscription(`other/${at}/+`))
  const [short, long] = [withAll(...few), withAll(...others, ...few)]
  for (const topic of ['a', 'a/b', 'a/b/c', '$a/b', 'x/b', 'b'])
    assert.deepEqual(long.claim(topic, LOG, 0), short.claim(topic, LOG, 0), topic)
  assert.deepEqual([short.filters(false), short.filters(true).length], [['a/#', '+/b'], 3])
  const filters = long.filters(false)
  assert.deepEqual([filters.length, long.filters(true).length], [102, 103])
  assert.equal(long.filters(false), filters)
  long.delete('+/b')
  assert.equal(long.claim('x/b', LOG, 0), undefined)
  assert.deepEqual([filters.length, long.filters(false).length], [102, 101])
})

test('a topic lookup visits only matching subscriptions, regardless of their total number', () => {
  let looks = 0
  const watched = (filter: string): Subscription => ({
    ...subscription(filter),
    get filter() {
      looks++
      return filter
    },
  })
  const subscriptions = withAll(...Array.from({ length: 2000 }, (_, at) => watched(`meter/${at}/#`)))
  subscriptions.claim('first', LOG, 0)
  looks = 0
  for (let at = 0; at < 2000; at++) assert.equal(subscriptions.claim(`meter/${at}/power`, LOG, 0)?.qos, 1)
  assert.ok(looks <= 2000, `${looks} looks`)
})

test('a subscription is still found while others of the same wildcard shape are added, replaced and removed', () => {
  const subscriptions = withAll(...Array.from({ length: 100 }, (_, at) => subscription(`exact/${at}`)))
  for (const filter of ['a/+/x', 'b/+/x', 'b/+/x']) subscriptions.set(filter, subscription(filter))
  for (const filter of ['b/+/x', 'b/+/x', 'c/+/x']) subscriptions.delete(filter)
  const claimed = ['a/1/x', 'b/1/x', 'exact/7'].map((topic) => subscriptions.claim(topic, LOG, 0) !== undefined)
  assert.deepEqual(claimed, [true, false, true])
})
