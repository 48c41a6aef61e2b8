// SPDX-License-Identifier: Apache-2.0
// Server-side assignors of the consumer protocol. Each partition goes to exactly one subscriber of its topic.
import { must } from '#base/assert'
import { type PartitionSet, partitionKey } from './partition-set.ts'

export interface Subscriber {
  /** Stays the same over the restarts of a static member. */
  readonly name: string
  readonly topicIds: readonly string[]
  /** The previous target assignment. */
  readonly target: PartitionSet
}

/** `partitionCounts`: by the id of each topic that has a subscriber. The result is aligned with `subscribers`. */
export type Assignor = (subscribers: readonly Subscriber[], partitionCounts: ReadonlyMap<string, number>) => readonly PartitionSet[]

export const DEFAULT_ASSIGNOR = 'uniform'

export const ASSIGNORS: ReadonlyMap<string, Assignor> = new Map([
  [DEFAULT_ASSIGNOR, assignUniformly],
  ['range', assignRanges],
])

/** A subscriber's assignment under construction. */
interface Share {
  readonly subscriber: Subscriber
  /** By topic; no list is empty. */
  readonly partitions: Map<string, string[]>
  count: number
}

/** Range assignor: co-partitions topics that have the same subscribers and partition count. */
function assignRanges(subscribers: readonly Subscriber[], partitionCounts: ReadonlyMap<string, number>): readonly PartitionSet[] {
  const shares = subscribers.map(emptyShare)
  const byName = shares.toSorted((one, other) => (one.subscriber.name < other.subscriber.name ? -1 : 1))
  for (const [topicId, takers] of takersByTopic(byName)) {
    const count = partitionCounts.get(topicId) ?? 0
    let partition = 0
    for (const [at, share] of takers.entries()) {
      const end = partition + Math.ceil((count - partition) / (takers.length - at))
      while (partition < end) give(share, topicId, partitionKey(topicId, partition++))
    }
  }
  return shares.map(setOf)
}

/** Sticky assignor: moves a partition only when its owner has at least two more than another eligible member. */
function assignUniformly(subscribers: readonly Subscriber[], partitionCounts: ReadonlyMap<string, number>): readonly PartitionSet[] {
  const shares = subscribers.map(emptyShare)
  const takers = takersByTopic(shares)
  const former = new Map<string, Share>()
  for (const share of shares) for (const key of share.subscriber.target) former.set(key, share)
  const free: { readonly topicId: string; readonly key: string; readonly candidates: readonly Share[] }[] = []
  for (const [topicId, candidates] of takers) {
    const subscribed = new Set(candidates)
    for (let partition = 0; partition < (partitionCounts.get(topicId) ?? 0); partition++) {
      const key = partitionKey(topicId, partition)
      const owner = former.get(key)
      if (owner !== undefined && subscribed.has(owner)) give(owner, topicId, key)
      else free.push({ topicId, key, candidates })
    }
  }
  // Partitions with few candidates first: the others can make up for them.
  free.sort((one, other) => one.candidates.length - other.candidates.length)
  for (const { topicId, key, candidates } of free) give(poorest(candidates), topicId, key)
  for (let hasMoved = true; hasMoved; ) hasMoved = level(shares, takers)
  return shares.map(setOf)
}

/**
 * Moves partitions off the most loaded members and returns whether any moved. Terminates because each move lowers the sum of squared
 * counts.
 */
function level(shares: readonly Share[], takers: ReadonlyMap<string, readonly Share[]>): boolean {
  const givers = new Set(shares)
  let hasMoved = false
  while (givers.size > 0) {
    const giver = [...givers].reduce((richest, share) => (share.count > richest.count ? share : richest))
    if (giver.count - poorest(shares).count < 2) break
    if (giveAway(giver, takers)) hasMoved = true
    else givers.delete(giver)
  }
  return hasMoved
}

function giveAway(giver: Share, takers: ReadonlyMap<string, readonly Share[]>): boolean {
  for (const [topicId, keys] of giver.partitions) {
    const taker = poorest(must(takers.get(topicId), 'an assigned topic has subscribers'))
    if (giver.count - taker.count < 2) continue
    give(taker, topicId, must(keys.pop(), 'no list is empty'))
    giver.count--
    // The next partition is of another topic, so that a busy topic is spread too.
    giver.partitions.delete(topicId)
    if (keys.length > 0) giver.partitions.set(topicId, keys)
    return true
  }
  return false
}

function takersByTopic(shares: readonly Share[]): ReadonlyMap<string, readonly Share[]> {
  const takers = new Map<string, Share[]>()
  for (const share of shares) for (const topicId of share.subscriber.topicIds) append(takers, topicId, share)
  return takers
}

function give(share: Share, topicId: string, key: string): void {
  append(share.partitions, topicId, key)
  share.count++
}

function append<T>(lists: Map<string, T[]>, key: string, value: T): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [value])
  else list.push(value)
}

const emptyShare = (subscriber: Subscriber): Share => ({ subscriber, partitions: new Map(), count: 0 })

const poorest = (shares: readonly Share[]): Share => shares.reduce((least, share) => (share.count < least.count ? share : least))

const setOf = ({ partitions }: Share): PartitionSet => new Set([...partitions.values()].flat())
