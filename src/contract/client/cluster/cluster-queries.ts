// SPDX-License-Identifier: Apache-2.0
// Scatter-gather admin queries across all nodes. Requests and responses travel as JSON.

/**
 * The names of all queryable services. A node that knows a name but does not run the service contributes nothing; one that does not
 * know the name runs another version. Rename a service whenever its requests or responses change.
 */
export const QUERY_SERVICES = Object.freeze([
  'reports',
  'routes',
  'stats',
  'history',
  'backlogs',
  'logs',
  'clients',
  'connections',
  'sessions',
  'memorySessions',
  'memoryContents',
  'subscriptions',
  'sharedGroups',
  'sharedGroupDeletion',
  'sharedReaders',
  'newReaders',
  'slowDeliveries',
  'topicTraffic',
  'topicTree',
  'events',
  'trace',
  'alarms',
  'groupLoad',
  'settings',
  'clock',
  'placement',
  'replicas',
  'diskUsage',
  'unread',
  'moveRate',
  'upgrade',
  'splits',
  'stripeSplits',
  'handovers',
  'latency',
  'deliveryFacts',
  'deferredPermissions',
  'topics',
  'connectors',
  'connectorReaders',
  'links',
  'sites',
  'moves',
  'amqpTopology',
  'amqpSettings',
  'amqpForwarders',
  'amqpConsumers',
  'amqpExclusive',
  'amqpQueues',
  'amqpRates',
  'amqpBrokers',
  'kafkaBrokers',
  'kafkaConnections',
  'kafkaExports',
  'kafkaGroups',
  'kafkaGroupRecords',
  'kafkaHomes',
  'kafkaMirrors',
  'kafkaOperatorBatches',
  'kafkaReaders',
  'kafkaShareGroups',
  'kafkaShareSessions',
  'kafkaPartitions',
  'kafkaStagedOffsets',
  'kafkaTransactions',
  'kafkaTransactionBarrier',
  'kafkaViews',
  'viewFilters',
  'rocketmqConsumers',
  'rocketmqTagFilters',
  'tenants',
  'tenantQuotas',
  'tenantUsage',
  'tenantCapacity',
  'queueBarrier',
  'archives',
  'archiveChecks',
  'archiveClaims',
  'archiveSeries',
  'groupCommits',
  'backupReplicas',
  'backupWriter',
  'configEffects',
  'accessBarrier',
  'encryptionKeys',
] as const)
export type QueryServiceName = (typeof QUERY_SERVICES)[number]

/** A parameter or a whole response may be undefined, but not null. */
export type QueryHandlers = Readonly<Record<string, (...parameters: never[]) => Promise<unknown>>>

type ResponseOf<Q extends QueryHandlers, N extends keyof Q> = Awaited<ReturnType<Q[N]>>

export interface NodeResponses<T> {
  /** The local node's response comes first. */
  readonly answers: readonly { readonly node: number; readonly value: T }[]
  /** Nodes that timed out or run an incompatible version. */
  readonly missing: readonly number[]
}

export interface NodeQueryOptions {
  /** Queries only this node. Rejects with invalid if it is not a member. */
  readonly node?: number | undefined
  /** For frequent queries: skips the nodes that have said within the last ten seconds that they do not run the service. */
  readonly skipsAbsent?: boolean
  /** Nodes that are not queried, and not reported as missing. */
  readonly except?: readonly number[] | undefined
  /** Timeout per node; one second by default. */
  readonly withinMs?: number
}

/** A client for one service on all nodes. */
export interface ClusterQueryClient<Q extends QueryHandlers> {
  /** Queries all nodes concurrently. Rejects if any responds with an error. */
  all<N extends keyof Q & string>(
    method: N,
    parameters: Parameters<Q[N]>,
    options?: NodeQueryOptions,
  ): Promise<NodeResponses<ResponseOf<Q, N>>>
  /**
   * Queries one node; undefined if it does not run the service. Rejects with the node's error, or with unreachable, outcomeUnknown or
   * notReady.
   */
  at<N extends keyof Q & string>(
    node: number,
    method: N,
    parameters: Parameters<Q[N]>,
    withinMs?: number,
  ): Promise<ResponseOf<Q, N> | undefined>
}

/** A node's live event stream. */
export interface Feed<R, T> {
  /** Rejects if there are too many subscribers. */
  open(request: R): Promise<AsyncIterableIterator<T>>
  /** Creates the marker for `count` events dropped because the reader was slow. */
  lost(count: number): T
  /** Creates the marker for an unresponsive node, whose events are missing until a retry succeeds. */
  silent(node: number): T
}

/** Merges the feeds of all nodes, or opens only that of `node`. Ends with the local or the named feed. */
export type ClusterFeed<R, T> = (request: R, node: number | undefined) => Promise<AsyncIterableIterator<T>>

export interface ClusterQueries {
  /** This node. */
  readonly self: number
  /** Registers a local service, once per name. */
  share<Q extends QueryHandlers>(service: QueryServiceName, handlers: Q): ClusterQueryClient<Q>
  shareFeed<R, T>(service: QueryServiceName, feed: Feed<R, T>): ClusterFeed<R, T>
}
