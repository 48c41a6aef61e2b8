// SPDX-License-Identifier: Apache-2.0
// Parts of a node that those who operate the cluster can ask on every node at once. What is asked and answered goes between nodes as JSON.

/**
 * All parts that there are. A node that knows the name of a part and does not have it, such as one without a broker, has nothing to tell; one that does not know
 * the name is of another version. So whoever changes what a part takes or answers gives it another name.
 */
export const NODE_PARTS = Object.freeze([
  'reports',
  'routes',
  'stats',
  'logs',
  'clients',
  'connections',
  'sessions',
  'subscriptions',
  'sharedGroups',
  'slowDeliveries',
  'topicTraffic',
  'events',
  'trace',
  'alarms',
  'clock',
  'latency',
  'deliveryClues',
  'topics',
  'connectors',
  'kafkaBrokers',
  'kafkaConnections',
  'kafkaGroups',
  'kafkaPartitions',
  'archives',
] as const)
export type NodePart = (typeof NODE_PARTS)[number]

/** Undefined may be a parameter of its own, and the whole answer; null may be neither. */
export type Questions = Readonly<Record<string, (...parameters: never[]) => Promise<unknown>>>

type AnswerTo<Q extends Questions, N extends keyof Q> = Awaited<ReturnType<Q[N]>>

export interface Answers<T> {
  /** That of this node comes first. */
  readonly answers: readonly { readonly node: number; readonly value: T }[]
  /** Nodes that did not answer in time, or are of a version that cannot. */
  readonly missing: readonly number[]
}

export interface AskOptions {
  /** Only this node, which a request has named: rejects with invalid when the cluster has none of this number. */
  readonly node?: number | undefined
  /** A node that has not answered by then is missing. A second by default. */
  readonly withinMs?: number
}

/** One part on all nodes. */
export interface PartOfNodes<Q extends Questions> {
  /** Asks all nodes at once. Rejects when one of them answers with a failure. */
  all<N extends keyof Q & string>(question: N, parameters: Parameters<Q[N]>, options?: AskOptions): Promise<Answers<AnswerTo<Q, N>>>
  /** Asks one node. Undefined also when that node does not have the part. Rejects with what it answers, and with unreachable, outcomeUnknown or notReady when it does not. */
  at<N extends keyof Q & string>(
    node: number,
    question: N,
    parameters: Parameters<Q[N]>,
    withinMs?: number,
  ): Promise<AnswerTo<Q, N> | undefined>
}

/** What happens at a node, as it happens. */
export interface Feed<R, T> {
  /** Rejects when too many follow it already. */
  open(request: R): Promise<AsyncIterableIterator<T>>
  /** Told in place of so many values that came faster than they were read. */
  lost(count: number): T
  /** Told when a node does not answer any more, or never did: what happens there is missing. It is asked again until it answers. */
  silent(node: number): T
}

/** `node`: only what happens there. Ends when the feed of this node ends, or of the one that is named. */
export type FeedOfNodes<R, T> = (request: R, node: number | undefined) => Promise<AsyncIterableIterator<T>>

export interface EveryNode {
  /** This node. */
  readonly self: number
  /** Offers a part of this node to the others. Once for each part. */
  share<Q extends Questions>(part: NodePart, questions: Q): PartOfNodes<Q>
  shareFeed<R, T>(part: NodePart, feed: Feed<R, T>): FeedOfNodes<R, T>
}
