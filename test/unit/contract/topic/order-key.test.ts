// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTopicTable } from '#base/config/topic-table'
import { parseStripeSetKey, stripeSetKeyOf } from '#contract/client/stripe-set'
import { orderEffects } from '#contract/topic/order-effects'
import { firstPlanOf, type PlacementPlan, Placements, planOf } from '#contract/topic/placement'
import type { PolicyRow } from '#contract/topic/policy-inputs'
import type { TopicPolicy } from '#contract/topic/topic-policy'
import { resolverOf } from './resolvers.ts'

const LINES: PolicyRow = { filter: 'line/#', orderBy: [2] }
const place = (policy: TopicPolicy): Placements => new Placements(planOf(policy, { isCluster: true, movesSparkplug: false }))

function effectsOf(before: readonly PolicyRow[], after: readonly PolicyRow[], hasOneStripe = false): string {
  const effects = orderEffects(resolverOf(before).policy, resolverOf(after).policy, place, hasOneStripe)
  return effects.map(({ kind, message }) => `${kind}: ${message}`).join('\n')
}

test('order_by is read as people type it, and refused where it cannot work', () => {
  const read = (order_by: unknown, others = {}) => {
    const result = readTopicTable('t', { filter: '#', order_by, ...others })
    return result.kind === 'read' ? result.row.orderBy : result.problems[0]?.path
  }
  for (const value of [[2, 4], '2,4', '[2, 4]']) assert.deepEqual(read(value), [2, 4])
  for (const value of [[], '[]', '[ ]']) assert.deepEqual(read(value), [])
  for (const value of [[0], [2, 2], [1.5], '', 'device', true]) assert.equal(read(value), 'order_by')
  assert.equal(read([], { model: 'independent' }), 'order_by')
})

test("a stripe set's key has its ordering key", () => {
  for (const orderBy of [[], [2], [2, 14]]) {
    const set = { replicas: 1, copies: 1, orderBy, archive: 'o1.2' } as const
    assert.deepEqual(parseStripeSetKey(stripeSetKeyOf(set) ?? ''), set)
  }
})

test('the first plan of an installation that moves Sparkplug topics has no ordering keys, and no other setting hides the default for Sparkplug', () => {
  const { policy } = resolverOf([
    { filter: 'line/#', orderBy: [3, 2] },
    { filter: '#', storage: 'segment' },
  ])
  const setsOf = (plan: PlacementPlan) =>
    ['line/1', 'spBv1.0/g/NDATA/n', 'spBv1.0x/g'].map((topic) => stripeSetKeyOf(new Placements(plan).of(topic).set))
  const upgraded = { isCluster: true, movesSparkplug: true }
  const fresh = { ...upgraded, movesSparkplug: false }
  assert.deepEqual(setsOf(firstPlanOf(policy, upgraded)), [undefined, undefined, undefined])
  assert.deepEqual(setsOf(planOf(policy, upgraded)), ['3o2.3', '3o2.4', undefined])
  assert.deepEqual(setsOf(planOf(policy, fresh)), ['3o2.3', undefined, undefined])
  assert.deepEqual(firstPlanOf(policy, fresh), planOf(policy, fresh))
})

test('a preview warns when a setting separates the topics of one key', () => {
  const moved = (filter: string): PolicyRow => ({ filter, inherit: true, storage: 'segment' })
  assert.match(effectsOf([], [moved('spBv1.0/+/DDATA/#')]), /^order-changes: .*DDATA.* the rest of 'spBv1.0\/#'/)
  assert.match(effectsOf([LINES], [moved('line/+/alarm'), LINES]), /the rest of 'line\/#'/)
  assert.match(effectsOf([moved('line/+/alarm')], [moved('line/+/alarm'), LINES]), /the rest of 'line\/#'/)
  assert.match(effectsOf([], [moved('a/#')], true), /the rest of '#'/)
  for (const filter of ['line/7/#', 'spBv1.0/plant/#', 'a/#', '#']) assert.equal(effectsOf([LINES], [moved(filter), LINES]), '')
})

test('a preview warns when an ordering key ends, narrows or has no effect', () => {
  for (const after of [[], [{ ...LINES, orderBy: [2, 3] }], [{ filter: 'line/7/#', maxQos: 1 }, LINES]])
    assert.match(effectsOf([LINES], after), /^order-changes: .*order_by = \[2\] gives them ends/)
  assert.equal(effectsOf([LINES], [{ ...LINES, orderBy: [] }]), '')
  assert.match(effectsOf([LINES], [{ filter: 'line/7/#', inherit: true, model: 'independent' }, LINES]), /^no-effect/)
})
