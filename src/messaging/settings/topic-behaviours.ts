// SPDX-License-Identifier: Apache-2.0
// The former behaviours that apply to a tenant's topics. The resolver is asked with and without each of them.
import type { Compatibility } from '#base/compatibility/compatibility'
import { filterLevels, overlaps } from '#base/filter-relation'
import type { Effect } from '#contract/change/effect'
import type { KeptBehaviour } from '#contract/change/kept-behaviour'
import { formatLimit } from '#contract/topic/limit'
import { SPARKPLUG } from '#contract/topic/order-key'
import { merge, partitionLosses } from '#contract/topic/topic-effects'
import type { PartitionedTopic } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { VIEW_NOUNS, type View } from '../view/view-registry.ts'
import type { LossEstimator } from './loss-estimator.ts'
import type { OrderRollout } from './order-rollout.ts'

export interface TopicState {
  readonly resolver: TopicResolver
  readonly partitioned: readonly PartitionedTopic[]
  readonly views: readonly View[]
  readonly rollout: Pick<OrderRollout, 'keys' | 'isDeclined'>
  readonly compatibility: Compatibility
  readonly isCluster: boolean
  readonly estimator: Pick<LossEstimator, 'describe'>
}

export const topicBehaviours = (state: TopicState): readonly KeptBehaviour[] => [
  kafkaMaxAge(state),
  archiveMaxAge(state),
  ...sparkplugOrder(state),
  ...storageChanges(state),
]

const nameOfView = ({ protocol, name }: View): string => `${VIEW_NOUNS[protocol]} '${name}'`

function kafkaMaxAge({ resolver, partitioned, estimator }: TopicState): KeptBehaviour {
  const behaviour = 'kafkaIgnoresShortMaxAge'
  const adopted = resolver.without(behaviour)
  const losses = partitioned.flatMap((topic) => partitionLosses(topic, resolver, adopted))
  return {
    behaviour,
    objects: losses.map(({ filter }) => `Kafka topic '${filter}'`),
    effects: (isDryRun) => estimator.describe(merge(losses), isDryRun),
  }
}

/** Only the packs know which topics have left an archive, so this names the archives in which such a topic would lose messages. */
function archiveMaxAge({ resolver }: TopicState): KeptBehaviour {
  const behaviour = 'packedRecordsOutliveTopic'
  const adopted = resolver.without(behaviour)
  const { archives } = resolver.policy.inputs
  const regions = archives.length === 0 ? [] : resolver.regionsWithin(['#'])
  const shortens = (archive: string): boolean =>
    regions?.some((region) => adopted.packedRecordAge(region, archive).value < resolver.packedRecordAge(region, archive).value) ?? true
  const affected = archives.flatMap(({ name, maxAge }) => (maxAge && shortens(name) ? { name, age: formatLimit(maxAge, 'ms') } : []))
  const effects = affected.map(
    ({ name, age }): Effect => ({
      kind: 'data-loss',
      message: `any topics that have left the archive '${name}' and have no max_age lose their messages there that are older than ${age}`,
    }),
  )
  return { behaviour, objects: affected.map(({ name }) => `archive '${name}'`), effects: async () => effects }
}

/** Without a view, Sparkplug topics get their key as soon as the upgrade is finalized. */
function sparkplugOrder({ resolver, views, rollout }: TopicState): readonly KeptBehaviour[] {
  const settings = resolver.resolve(SPARKPLUG.filter)
  if (rollout.keys === 'all' || settings.own('orderBy') !== undefined || settings.value('model') === 'independent') return []
  const covering = views.filter(({ filter }) => overlaps(filterLevels(filter), filterLevels(SPARKPLUG.filter))).map(nameOfView)
  if (covering.length === 0 && !rollout.isDeclined) return []
  return [{ behaviour: 'sparkplugInSharedStripes', objects: covering.length > 0 ? covering : [`topics '${SPARKPLUG.filter}'`] }]
}

function storageChanges({ compatibility, isCluster, views }: TopicState): readonly KeptBehaviour[] {
  const objects = compatibility.allows('viewLayouts') ? [] : views.filter(({ protocol }) => protocol === 'kafka').map(nameOfView)
  const applies = objects.length > 0 || (isCluster && !compatibility.allows('coordinatedHandovers'))
  return applies ? [{ behaviour: 'uncoordinatedStorageChanges', objects }] : []
}
