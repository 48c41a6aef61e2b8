// SPDX-License-Identifier: Apache-2.0
// A view: a Kafka topic that shows the stored MQTT messages of a filter. Its partitions are the stripes that such messages go to (D-822).

import type { Config } from '#base/config/schema'
import type { Hashing } from '#base/port/hashing'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { LogDescription, LogId, StorageType } from '#contract/client/engine-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import { STRIPE_REPLICAS, stripeSetKeyOf } from '#contract/client/stripe-set'
import type { ResolvedTopic } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'

/** One set of stripes. */
export interface Stripes {
  readonly storage: StorageType
  /** Undefined for the initial stripes. */
  readonly set: string | undefined
  /** Undefined for the default of a standalone node or of the initial stripes. */
  readonly replicas: number | undefined
}

export interface View {
  readonly name: string
  readonly filter: string
  /** Changes with the filter or the stripes, which invalidates committed offsets. */
  readonly id: string
  readonly stripes: Stripes
  /** Describes matching topics that the view omits. */
  readonly warnings: readonly string[]
}

export function viewsOf(hashing: Pick<Hashing, 'hash'>, config: Config, topics: TopicResolver, isCluster: boolean): readonly View[] {
  const stripesOf = (settings: ResolvedTopic): Stripes => {
    const { replicas, copies } = settings.redundancy(isCluster ? undefined : STRIPE_REPLICAS)
    // What a view shows is stored durably, whatever is set.
    return {
      storage: settings.logStorage(true),
      set: stripeSetKeyOf({ replicas, copies, archive: settings.externalArchive }),
      replicas: replicas === STRIPE_REPLICAS ? undefined : replicas,
    }
  }
  return config.kafka.topic.map(({ name, filter }) => {
    const stripes = stripesOf(topics.resolve(filter))
    const exclusions = (topics.regionsWithin([filter]) ?? [filter]).flatMap((region) => {
      const settings = topics.resolve(region)
      const [row] = settings.rows
      const problem = exclusionReason(stripes, stripesOf(settings), settings.value('model') === 'independent')
      const excluded = row === undefined ? 'topics without settings of their own' : `topics that match '${row.filter}'`
      return problem === undefined ? [] : [`the Kafka view '${name}' lacks the messages of ${excluded}: ${problem}`]
    })
    const warnings = [...new Set(exclusions)]
    // Released ids have a bare replica count as a number.
    const set = Number(stripes.set ?? STRIPE_REPLICAS) || stripes.set
    const identity = Buffer.from(JSON.stringify([name, filter, stripes.storage, set]))
    return { name, filter, id: hashing.hash('sha256', identity).toString('hex', 0, 16), stripes, warnings }
  })
}

/** Indexed by partition. Lazily created stripes may be missing. */
export function logsOf(
  { storage, set }: Pick<Stripes, 'storage' | 'set'>,
  logs: readonly LogDescription[],
): readonly (LogId | undefined)[] {
  const found: LogId[] = []
  for (const log of logs) {
    if (log.model === 'shared' && log.storage === storage && log.set === set && !log.holdsPartitions)
      found[log.index ?? found.length] = log.id
  }
  return found
}

function exclusionReason(shown: Stripes, theirs: Stripes, hasOwnLogs: boolean): string | undefined {
  if (hasOwnLogs) return 'each has a log of its own (model "independent")'
  if (theirs.storage !== shown.storage) return `they are stored in "${theirs.storage}", and it shows "${shown.storage}"`
  if (theirs.replicas !== shown.replicas) return 'they have another number of replicas'
  return theirs.set === shown.set ? undefined : 'they have another number of copies or another external store'
}

/** As in a partition, all messages of a view count as unread (D-812). An engine's file may lack the brokers' views. */
export function viewHolds(nodes: ClusterQueries, config: () => Config): RetentionHoldSource {
  const views = nodes.share('kafkaViews', { filters: async () => config().kafka.topic.map(({ filter }) => filter) })
  const known = new Map<number, readonly string[]>()
  return async (sink) => {
    const { answers, missing } = await views.all('filters', [])
    for (const node of known.keys()) if (!missing.includes(node)) known.delete(node)
    for (const { node, value } of answers) known.set(node, value)
    for (const filter of new Set([...known.values()].flat())) sink.offline(filter, new Map())
  }
}
