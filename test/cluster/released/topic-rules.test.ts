// SPDX-License-Identifier: Apache-2.0
// The resolver's consumers against the code of release 0.2.0, over generated settings that both accept.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { Config } from '#base/config/schema'
import { matches } from '#base/topic-filter'
import { TopicResolver } from '#contract/topic/topic-resolver'
import type { Stripes } from '#messaging'
import { NodeHashing } from '#runtime'
import { ArchivePlan } from '../../../src/engine/archive/archive-plan.ts'
import { ReplicaCounts } from '../../../src/engine/catalogue/replica-counts.ts'
import type { StripeMachine } from '../../../src/engine/log/stripe-machine.ts'
import type { StripeMetrics } from '../../../src/engine/log/stripe-metrics.ts'
import { RetentionPlan } from '../../../src/engine/maintenance/retention-plan.ts'
import { ShardRouter } from '../../../src/messaging/directory/shard-router.ts'
import { retentionOf } from '../../../src/protocol/kafka/topic/setting/topic-settings.ts'
import { firstLayoutOf, releasedStripesOf, setNameOf } from '../../../src/protocol/kafka/topic/view/view-layout.ts'
import { SimRandom } from '../../sim/world/random.ts'
import { archivesOf, drawConfig, policyOf, TOPICS } from '../../unit/contract/topic/generated-settings.ts'
import { RELEASE_0_2_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const NEVER = Number.POSITIVE_INFINITY
const MAIN = pathToFileURL(buildReleased(RELEASE_0_2_0, { withModules: true }).executable)
const released = (path: string) => import(new URL(`../src/${path}.js`, MAIN).href)

const CASES = Array.from({ length: 100 }, (_, seed) => {
  const config = drawConfig(new SimRandom(seed), false)
  return { what: `seed ${seed}`, config, resolver: new TopicResolver(policyOf(config, true)) }
})

const rowOf = (config: Config, topic: string) => config.topic.find(({ filter }) => matches(filter, topic))

it('topics are routed, limited for offline sessions and replicated as released', async () => {
  const old = { ...(await released('messaging/directory/shard-router')), ...(await released('engine/service/replica-counts')) }
  const store = { logOf: () => 0 }
  const answersOf = (router: ShardRouter, counts: ReplicaCounts) => {
    router.forceDurable('reader', ['b/#'])
    const routes = TOPICS.map((topic) => [
      // Release 0.2.0 has no ordering keys.
      { isOrdered: false, ...(router.policyOf(topic) as object) },
      router.offlineLimit(topic),
      router.schemaOf(topic),
      router.maxQosOf(`${topic}/#`),
    ])
    return [routes, TOPICS.map((topic) => [counts.ofTopic(topic), counts.ofTopic(topic, 1)])]
  }
  for (const { what, config, resolver } of CASES) {
    const { engine, mqttOfflineMessage: offline, topic } = config
    const defaults = { storage: engine.defaultStorage, model: engine.defaultModel, offline: offline.enable, storeQos0: offline.storeQos0 }
    const expected = answersOf(
      new old.ShardRouter(store, defaults, topic),
      new old.ReplicaCounts(engine.defaultReplicas, topic, engine.defaultCopies),
    )
    assert.deepEqual(answersOf(new ShardRouter(store, resolver), new ReplicaCounts(resolver)), expected, what)
  }
})

it('Kafka views keep their ids and stripes', async () => {
  const old = await released('protocol/kafka/topic/view')
  const hashing = new NodeHashing(1)
  const layoutOf = ({ id, stripes }: { id: string; stripes: Stripes }) => ({ id, uid: undefined, sources: [`${setNameOf(stripes)}0`] })
  for (const { what, config, resolver } of CASES)
    for (const isCluster of [false, true])
      assert.deepEqual(
        config.kafka.topic.map((view) =>
          firstLayoutOf(hashing, { ...view, protocol: 'kafka' }, releasedStripesOf(resolver.resolve(view.filter), isCluster), 1),
        ),
        old.viewsOf(hashing, config, config.topic, isCluster).map(layoutOf),
        what,
      )
})

it('shared and independent logs have the released limits, except that a max_age above the default is honoured', async () => {
  const old = {
    ...(await released('engine/service/maintenance/retention-plan')),
    ...(await released('engine/service/maintenance/maintenance')),
  }
  const metricsOf = () => ({}) as StripeMetrics
  const machineOf = (log: number) => ({ log, storage: 'segment', stored: {} }) as StripeMachine
  for (const { what, config, resolver } of CASES) {
    const { maxAge, maxBytes } = config.engine.retention
    const [was, is] = [new old.RetentionPlan({ maxAgeMs: maxAge, maxBytes }, metricsOf), new RetentionPlan(0, { metricsOf } as never)]
    was.setTopics(old.topicLimits(config.topic))
    is.setTopics(resolver)
    assert.deepEqual(is.limitsOf(machineOf(0)), was.limitsOf(machineOf(0)), what)
    for (const topic of TOPICS) {
      for (const plan of [was, is]) plan.add(machineOf(1), topic, undefined)
      assert.deepEqual(is.limitsOf(machineOf(1)), was.limitsOf(machineOf(1)), what)
      const own = was.topics.first(topic)
      const ageMs = is.topics.maxAgeMs(topic)
      assert.equal(is.topics.agesMs.includes(ageMs), ageMs < maxAge, what)
      assert.deepEqual([ageMs, is.topics.maxBytes(topic)], [own?.maxAgeMs || maxAge, own?.maxBytes ?? 0], what)
    }
  }
})

it('archives keep their series and ages, and a pack goes sooner only if all its topics have expired', async () => {
  const old = await released('engine/archive/archive-plan')
  const answersOf = (plan: ArchivePlan) => [
    Array.from(plan.selections(undefined), ([name, { rules }]) => [name, rules, plan.externalFilters(name)]),
    TOPICS.map((topic) => {
      const passes = plan.localAgesMs.map((ageMs) => `${plan.removedAt(topic, ageMs, false)} ${ageMs}`)
      return [plan.maxAgeMs(topic), [...plan.selections(topic).keys()], passes.filter((pass) => !pass.startsWith('none')).sort()]
    }),
  ]
  let earlier: ReturnType<ArchivePlan['selections']> = new Map()
  for (const { what, config, resolver } of CASES) {
    const archives = new Map(archivesOf(config).map((archive) => [archive.name, archive]))
    const [was, is] = [new old.ArchivePlan(config.topic, archives), new ArchivePlan(resolver)]
    assert.deepEqual(answersOf(is), answersOf(was), what)
    for (const [name, selection] of [...is.selections(undefined), ...earlier])
      for (const topic of TOPICS.filter((one) => selection.includes(one))) {
        const { maxAge, archive = name } = rowOf(config, topic) ?? {}
        const limitMs = Math.min(was.longestAgeMs(selection, name), maxAge ?? archives.get(archive)?.maxAgeMs ?? NEVER)
        assert.ok(is.longestAgeMs(selection, name) >= limitMs, `${what}: ${topic}`)
      }
    earlier = is.selections(undefined)
  }
})

it('Kafka retention differs only where max_age beats the default or joins retention.ms, and an upgrade shortens none', async () => {
  const old = await released('protocol/kafka/topic/setting/topic-settings')
  const overrides = [{}, { 'retention.ms': '86400000' }, { 'retention.ms': '-1', 'retention.bytes': '0' }]
  const topics = ['a', 'b'].flatMap((name) => overrides.map((settings) => ({ name, settings: settings as Record<string, string> })))
  for (const { what, config, resolver } of CASES)
    for (const topic of topics) {
      const { maxAge, archive, storage } = rowOf(config, topic.name) ?? {}
      const was = old.retentionOf(topic.settings, config)
      const wasMs = was.maxAgeMs || NEVER
      const isExternal = storage === 'external'
      const ownMs = isExternal ? (maxAge ?? config.archive.find(({ name }) => name === archive)?.maxAge) : archive ? undefined : maxAge
      const newMs = 'retention.ms' in topic.settings ? Math.min(wasMs, ownMs ?? NEVER) : (ownMs ?? wasMs)
      const withAge = (ageMs: number) => ({ ...was, maxAgeMs: ageMs === NEVER ? 0 : ageMs })
      assert.deepEqual(retentionOf(topic, config, new TopicResolver(policyOf(config))), withAge(newMs), what)
      // In the release, an external topic's max_age acted too, through its archive.
      assert.deepEqual(retentionOf(topic, config, resolver), withAge(isExternal ? newMs : Math.max(wasMs, newMs)), what)
      const compacted = { ...topic.settings, 'cleanup.policy': 'compact' }
      assert.deepEqual(retentionOf({ ...topic, settings: compacted }, config, resolver), old.retentionOf(compacted, config), what)
    }
})
