// SPDX-License-Identifier: Apache-2.0
// Where the settings put a topic's stored messages. Writers route by a plan and not by the settings themselves, because a topic changes
// its log only in a handover (D-2850).
import { isInternalTopic } from '#base/topic-filter'
import type { StorageModel, StorageType } from '../client/engine-client.ts'
import { STRIPE_REPLICAS, type StripeSet } from '../client/stripe-set.ts'
import { SPARKPLUG } from './order-key.ts'
import type { PolicyRow, TopicDefaults } from './policy-inputs.ts'
import { TopicPolicy } from './topic-policy.ts'

export interface Placement {
  /** A memory topic that must be durable goes to a segment log. */
  readonly storage: StorageType
  readonly model: StorageModel
  /** An independent topic uses it once `engine.independent_logs_max` is reached. */
  readonly set: StripeSet
}

/** What decides placements beside the topic settings. */
export interface PlacementFacts {
  /** A standalone node ignores `replicas` and `copies`. */
  readonly isCluster: boolean
  /** As in `PlacementPlan`. */
  readonly movesSparkplug: boolean
}

/** All that placements depend on. It is stored as JSON. */
export interface PlacementPlan {
  /** In match order. */
  readonly rows: readonly PolicyRow[]
  readonly defaults: Pick<TopicDefaults, 'storage' | 'model' | 'replicas' | 'copies'>
  /** Sparkplug topics without `order_by` have stripes of their own, because the others of an upgraded installation may hash whole names. */
  readonly movesSparkplug?: true
}

const STANDALONE_KEYS = ['storage', 'archive', 'model', 'orderBy'] as const
const CLUSTER_KEYS = [...STANDALONE_KEYS, 'replicas', 'copies'] as const
type PlacementKey = (typeof CLUSTER_KEYS)[number]
const STANDALONE_REDUNDANCY = { replicas: STRIPE_REPLICAS, copies: STRIPE_REPLICAS }
const OTHER_DEFAULTS = { offline: true, storeQos0: false, maxAge: 0, maxBytes: 0, offlineAge: 0, offlineMessages: 0 }

export function planOf(policy: TopicPolicy, { isCluster, movesSparkplug }: PlacementFacts): PlacementPlan {
  const plan = planWith(policy, isCluster, placementKeys(isCluster))
  // The row only marks the region. It cannot carry the default, which an earlier row would hide.
  return movesSparkplug ? { ...plan, rows: [...plan.rows, { filter: SPARKPLUG.filter, inherit: true }], movesSparkplug } : plan
}

/** Where the messages are while no plan is stored. An installation that moves Sparkplug topics wrote them without ordering keys. */
export function firstPlanOf(policy: TopicPolicy, { isCluster, movesSparkplug }: PlacementFacts): PlacementPlan {
  const keys = placementKeys(isCluster).filter((key) => key !== 'orderBy' || !movesSparkplug)
  return planWith(policy, isCluster, keys)
}

const placementKeys = (isCluster: boolean): readonly PlacementKey[] => (isCluster ? CLUSTER_KEYS : STANDALONE_KEYS)

/** A row without placement keys is kept only if it can hide a later one that has some. */
function planWith({ inputs: { rows, defaults } }: TopicPolicy, isCluster: boolean, keys: readonly PlacementKey[]): PlacementPlan {
  const keysOf = (row: PolicyRow) => keys.filter((key) => row[key] !== undefined)
  const places = (row: PolicyRow): boolean => keysOf(row).length > 0
  const { replicas, copies } = isCluster ? defaults : STANDALONE_REDUNDANCY
  return {
    rows: rows
      .slice(0, rows.findLastIndex(places) + 1)
      .filter((row) => row.inherit !== true || places(row))
      .map((row) => ({
        filter: row.filter,
        ...(row.inherit === true && { inherit: true }),
        ...Object.fromEntries(keysOf(row).map((key) => [key, row[key]])),
      })),
    defaults: { storage: defaults.storage, model: defaults.model, replicas, copies },
  }
}

export class Placements {
  readonly plan: PlacementPlan
  readonly policy: TopicPolicy

  constructor(plan: PlacementPlan) {
    this.plan = plan
    this.policy = new TopicPolicy({ rows: plan.rows, defaults: { ...OTHER_DEFAULTS, ...plan.defaults }, unset: [], archives: [] })
  }

  /** The placement of a topic, or of a region (see `regionsOf`). Internal topics, such as AMQP streams, never have one copy. */
  of(topic: string): Placement {
    const settings = this.policy.resolve(topic)
    const { replicas, copies } = settings.redundancy()
    return {
      storage: settings.logStorage(false),
      model: settings.value('model'),
      set: {
        replicas,
        copies: isInternalTopic(topic) ? undefined : copies,
        orderBy: this.plan.movesSparkplug ? this.policy.orderOf(topic, settings) : settings.ownOrder,
        archive: settings.externalArchive,
      },
    }
  }
}
