// SPDX-License-Identifier: Apache-2.0
// A view: a Kafka topic that shows the stored MQTT messages of a filter. Its partitions are the stripes that such messages go to (D-822).
import type { Config } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import { covers, filterLevels, overlaps } from '#base/filter-relation'
import type { Hashing } from '#base/port/hashing'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { LogDescription, LogId, StorageType } from '#contract/client/engine-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import { copiesFor, externalArchiveOf, STRIPE_REPLICAS, stripeSetKeyOf } from '#contract/client/stripe-set'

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

/** `rows`: the settings of MQTT topics, of which the first that matches a topic decides. */
export function viewsOf(hashing: Pick<Hashing, 'hash'>, config: Config, rows: readonly TopicRow[], isCluster: boolean): readonly View[] {
  const { defaultStorage, defaultModel, defaultReplicas, defaultCopies } = config.engine
  const stripesOf = (row: TopicRow | undefined): Stripes => {
    const storage = row?.storage ?? defaultStorage
    const replicas = isCluster ? (row?.replicas ?? defaultReplicas) : STRIPE_REPLICAS
    // What a view shows is stored durably, whatever is set.
    return {
      storage: storage === 'memory' || storage === 'external' ? 'segment' : storage,
      set: stripeSetKeyOf({ replicas, copies: copiesFor(replicas, row?.copies ?? defaultCopies), archive: externalArchiveOf(row) }),
      replicas: replicas === STRIPE_REPLICAS ? undefined : replicas,
    }
  }
  return config.kafka.topic.map(({ name, filter }) => {
    const levels = filterLevels(filter)
    const touching = rows.filter((row) => overlaps(filterLevels(row.filter), levels))
    const covering = touching.find((row) => covers(filterLevels(row.filter), levels))
    const exceptions = covering === undefined ? touching : touching.slice(0, touching.indexOf(covering))
    const stripes = stripesOf(covering)
    const warnings = [...exceptions, covering].flatMap((row) => {
      const problem = exclusionReason(stripes, stripesOf(row), (row?.model ?? defaultModel) === 'independent')
      const topics = row === undefined ? 'topics without settings of their own' : `topics that match '${row.filter}'`
      return problem === undefined ? [] : [`the Kafka view '${name}' lacks the messages of ${topics}: ${problem}`]
    })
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
