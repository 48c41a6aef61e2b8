// SPDX-License-Identifier: Apache-2.0
// Everything that is answered per region, against asking about every topic.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { filterLevels, intersection, overlaps } from '#base/filter-relation'
import { matches } from '#base/topic-filter'
import { explainTopic } from '#contract/topic/explanation'
import { regionsOf } from '#contract/topic/regions'
import { isHoldNeeded } from '#contract/topic/topic-effects'
import { TopicPolicy } from '#contract/topic/topic-policy'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { ArchivePlan } from '../../../../src/engine/archive/archive-plan.ts'
import { depth } from '../../../depth.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { drawConfig, drawFilter, policyOf, ROOTS, TOPICS } from './generated-settings.ts'

/** A policy, and its predecessor: an unrelated one, or the same with one more row. */
const CASES = Array.from({ length: depth(60, 300) }, (_, seed) => {
  const random = new SimRandom(seed)
  const hold = { id: 'held', policy: policyOf(drawConfig(random, true)) }
  const { inputs } = hold.policy
  const policy = random.chance(0.3) ? policyOf(drawConfig(random, true)) : new TopicPolicy({ ...inputs, rows: inputs.rows.slice(1) })
  return { seed, hold, policy, held: new TopicResolver(policy, [hold]), filters: [drawFilter(random), drawFilter(random)] as const }
})

function explainedAgeMs(resolver: TopicResolver, topic: string, archive: string): number {
  const { limits } = explainTopic(resolver, topic, { partitions: undefined, isCluster: false, isForcedDurable: false })
  return (limits.find(({ name }) => name.endsWith(`'${archive}'`)) ?? limits[0])?.amount ?? Number.POSITIVE_INFINITY
}

it('the intersection of two filters matches the topics that both match', () => {
  for (const { filters } of CASES) {
    const [a, b] = [filterLevels(filters[0]), filterLevels(filters[1])]
    const actual = overlaps(a, b) ? TOPICS.filter((topic) => matches(intersection(a, b).join('/'), topic)) : []
    assert.deepEqual(
      actual,
      TOPICS.filter((topic) => filters.every((filter) => matches(filter, topic))),
      filters.join(' '),
    )
  }
})

it('the first region that matches a topic has its rows', () => {
  for (const { seed, policy, filters } of CASES) {
    const regions = regionsOf(
      filters,
      policy.inputs.rows.map(({ filter }) => filter),
    )
    for (const topic of TOPICS) {
      const region = regions?.find((filter) => matches(filter, topic))
      const expected = filters.some((filter) => matches(filter, topic)) ? policy.resolve(topic).rows : undefined
      assert.deepEqual(region && policy.resolve(region).rows, expected, `seed ${seed}: ${topic} in ${region}`)
    }
  }
})

it("the archive rules select each topic's archive, and its packs outlive it, during a hold too", () => {
  for (const { seed, held } of CASES) {
    const plan = new ArchivePlan(held)
    for (const topic of TOPICS) {
      const [archive, what] = [held.archiveOf(topic), `seed ${seed}: ${topic}`]
      assert.equal(held.archiveRules().find(({ filter }) => matches(filter, topic))?.archive, archive, what)
      for (const [name, selection] of plan.selections(undefined)) {
        assert.equal(selection.includes(topic), name === archive, what)
        if (name === archive) assert.ok(plan.longestAgeMs(selection, name) >= explainedAgeMs(held, topic, name), what)
      }
    }
  }
})

it('a hold that keeps any message longer has a side effect, and so is not dropped', () => {
  const partitions = [{}, { retentionMs: 1 }, { retentionMs: 10 ** 12 }, { isShared: true }, { isShared: true, retentionMs: 10 ** 12 }]
  const agesOf = (resolver: TopicResolver) =>
    [
      ...TOPICS.flatMap((topic) => [
        resolver.age(topic, 'shared'),
        resolver.age(topic, 'independent'),
        resolver.archivedAge(topic, 'cold'),
      ]),
      ...ROOTS.slice(0, -1).flatMap((topic) => partitions.map((log) => resolver.age(topic, log))),
    ].map(({ value }) => value)
  for (const { seed, hold, policy, held } of CASES) {
    const [during, after] = [agesOf(held), agesOf(new TopicResolver(policy))]
    assert.ok(
      during.every((ageMs, at) => ageMs >= (after[at] as number)),
      `seed ${seed}: a hold shortens no age`,
    )
    if (!isHoldNeeded(hold, policy)) assert.deepEqual(during, after, `seed ${seed}`)
  }
})
