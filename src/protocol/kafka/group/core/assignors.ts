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
interface Allocation {
  readonly subscriber: Subscriber
  /** By topic; no list is empty. */
  readonly partitions: Map<string, string[]>
  count: number
}

/** Range assignor: co-partitions topics that have the same subscribers and partition count. */
function assignRanges(subscribers: readonly Subscriber[], partitionCounts: ReadonlyMap<string, number>): readonly PartitionSet[] {
  const shares = subscribers.map(emptyShare)
  const byName = shares.toSorted((one, other) => (one.subscriber.name < other.subscriber.name ? -1 : 1))
  for (const [topicId, eligible] of eligibleByTopic(byName)) {
    const count = partitionCounts.get(topicId) ?? 0
    let partition = 0
    for (const [at, share] of eligible.entries()) {
      const end = partition + Math.ceil((count - partition) / (eligible.length - at))
      while (partition < end) assign(share, topicId, partitionKey(topicId, partition++))
    }
  }
  return shares.map(setOf)
}

/** Sticky assignor: moves a partition only when its owner has at least two more than another eligible member. */
function assignUniformly(subscribers: readonly Subscriber[], partitionCounts: ReadonlyMap<string, number>): readonly PartitionSet[] {
  const shares = subscribers.map(emptyShare)
  const eligible = eligibleByTopic(shares)
  const former = new Map<string, Allocation>()
  for (const share of shares) for (const key of share.subscriber.target) former.set(key, share)
  const free: { readonly topicId: string; readonly key: string; readonly candidates: readonly Allocation[] }[] = []
  for (const [topicId, candidates] of eligible) {
    const subscribed = new Set(candidates)
    for (let partition = 0; partition < (partitionCounts.get(topicId) ?? 0); partition++) {
      const key = partitionKey(topicId, partition)
      const owner = former.get(key)
      if (owner !== undefined && subscribed.has(owner)) assign(owner, topicId, key)
      else free.push({ topicId, key, candidates })
    }
  }
  // Partitions with few candidates first: the others can make up for them.
  free.sort((one, other) => one.candidates.length - other.candidates.length)
  for (const { topicId, key, candidates } of free) assign(leastLoaded(candidates), topicId, key)
  for (let hasMoved = true; hasMoved; ) hasMoved = balance(shares, eligible)
  return shares.map(setOf)
}

/**
 * Moves partitions off the most loaded members and returns whether any moved. Terminates because each move lowers the sum of squared
 * counts.
 */
function balance(shares: readonly Allocation[], eligible: ReadonlyMap<string, readonly Allocation[]>): boolean {
  const donors = new Set(shares)
  let hasMoved = false
  while (donors.size > 0) {
    const donor = [...donors].reduce((mostLoaded, share) => (share.count > mostLoaded.count ? share : mostLoaded))
    if (donor.count - leastLoaded(shares).count < 2) break
    if (moveOne(donor, eligible)) hasMoved = true
    else donors.delete(donor)
  }
  return hasMoved
}

function moveOne(donor: Allocation, eligible: ReadonlyMap<string, readonly Allocation[]>): boolean {
  for (const [topicId, keys] of donor.partitions) {
    const recipient = leastLoaded(must(eligible.get(topicId), 'an assigned topic has subscribers'))
    if (donor.count - recipient.count < 2) continue
    assign(recipient, topicId, must(keys.pop(), 'no list is empty'))
    donor.count--
    // The next partition is of another topic, so that a busy topic is spread too.
    donor.partitions.delete(topicId)
    if (keys.length > 0) donor.partitions.set(topicId, keys)
    return true
  }
  return false
}

function eligibleByTopic(shares: readonly Allocation[]): ReadonlyMap<string, readonly Allocation[]> {
  const eligible = new Map<string, Allocation[]>()
  for (const share of shares) for (const topicId of share.subscriber.topicIds) append(eligible, topicId, share)
  return eligible
}

function assign(share: Allocation, topicId: string, key: string): void {
  append(share.partitions, topicId, key)
  share.count++
}

function append<T>(lists: Map<string, T[]>, key: string, value: T): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [value])
  else list.push(value)
}

const emptyShare = (subscriber: Subscriber): Allocation => ({ subscriber, partitions: new Map(), count: 0 })

const leastLoaded = (shares: readonly Allocation[]): Allocation =>
  shares.reduce((least, share) => (share.count < least.count ? share : least))

const setOf = ({ partitions }: Allocation): PartitionSet => new Set([...partitions.values()].flat())
