// SPDX-License-Identifier: Apache-2.0
// The homes of memory partitions. A partition's home is the one broker that holds its records. The first broker that is asked for a
// partition without a home claims it, and keeps it until it stops or is fenced (D-4461).
//
// No offset names two records, even while a fenced home still serves: a home assigns only offsets that it has reserved in the partition's
// row, and a new home starts where the reservation ends. Reservations count from the first offset of the leader epoch, which a restore
// raises (D-4462).
//
//   table 'kafka-memory-partitions'   name := topic id '/' index   entry := {"reserved", "home": {"node", "bootEpoch", "leaderEpoch"}}

import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isCount, objectOf, optional } from '#base/text/json-shape'
import type { VersionedTable } from '#contract/client/cluster/cluster-table'
import type { LogId, PartitionName, Position } from '#contract/client/engine-client'
import { KV_LIMITS } from '#contract/client/kv-client'
import type { MemoryPartition, PartitionClient } from '#contract/client/partition-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { KafkaContext } from '../../context.ts'
import type { LeaderEpochs } from '../leader-epochs.ts'
import { type KafkaTopic, type KafkaTopics, partitionOf } from '../topic.ts'

interface Home extends BrokerIdentity {
  /** A restored cluster has other brokers under the same ids. */
  readonly leaderEpoch: number
}

interface Row {
  /** The number of offsets that the partition's homes may have used. */
  readonly reserved: number
  /** Absent once the home has stopped. */
  readonly home?: Home
}

/** A partition whose home is this process. */
interface Hosted {
  readonly partition: PartitionName
  readonly home: Home
  readonly memory: MemoryPartition
  readonly start: Position
  /** An upper bound on the log's end once the admitted batches are appended. */
  admittedEnd: Position
  /** Where the next reservation must end. */
  wantedEnd: Position
}

export interface HomesDeps extends Pick<KafkaContext, 'tables' | 'liveness'> {
  readonly ports: Pick<KafkaContext['ports'], 'clock' | 'probe'>
  readonly self: number
  /** False on a node that Kafka clients cannot reach. */
  readonly mayHost: boolean
  readonly topics: Pick<KafkaTopics, 'byId' | 'upToDate'> & { readonly isComplete: boolean }
  readonly epochs: Pick<LeaderEpochs, 'current' | 'hasEnded'>
  readonly open: PartitionClient['openInMemory']
}

/** The offsets that a leader epoch adds. Epochs count seconds, and the highest leaves all offsets below 2^53. */
const OFFSETS_PER_EPOCH = 2 ** 22
/** A home reserves as many offsets ahead as it has used, within these bounds, so that failovers use up few of an epoch's offsets. */
const RESERVATION = { min: 2 ** 20, max: 2 ** 24 } as const
/** Each row takes a compare and a write, and the table's head two more parts. */
const ROWS_PER_COMMIT = KV_LIMITS.transactionPartsMax / 2 - 1
const READ_DEADLINE_MS = 3_000
const RELEASE_MS_MAX = 1_000

const isRow = objectOf({ reserved: isCount, home: optional(objectOf({ node: isCount, bootEpoch: isCount, leaderEpoch: isCount })) })

export const firstOffsetOfEpoch = (leaderEpoch: number): Position => leaderEpoch * OFFSETS_PER_EPOCH

const keyOf = (topicId: string, index: number): string => `${topicId}/${index}`

export class PartitionHomes {
  readonly #deps: HomesDeps
  readonly #table: VersionedTable<Row>
  readonly #hosted = new Map<string, Hosted>()
  /** The partitions to claim, or to reserve more offsets for. */
  readonly #due = new Map<string, PartitionName>()
  readonly #reservations = new CoalescedCall(() => this.#reserveDue())
  readonly #reads = new CoalescedCall(() => this.#table.upToDate(READ_DEADLINE_MS))
  #isStopped = false

  constructor(deps: HomesDeps) {
    this.#deps = deps
    this.#table = deps.tables.versionedTable('kafka-memory-partitions', (value) => (isRow(value) ? (value as Row) : undefined))
  }

  async start(): Promise<void> {
    await this.#table.watch((changed) => this.closeLost(changed))
    this.#deps.liveness?.watch({ fenced: () => this.closeLost(), cutOff: () => {} })
  }

  /** Releases the partitions and their unused offsets, so that the next home need not wait for a fence, and continues without a gap. */
  async stop(): Promise<void> {
    this.#isStopped = true
    const closings = Array.from(this.#hosted, async ([key, { home, memory }]) => {
      const revision = this.#table.revisionOf(key)
      return { key, revision, row: { reserved: (await memory.close()) - firstOffsetOfEpoch(home.leaderEpoch) } }
    })
    this.#hosted.clear()
    if (closings.length === 0) return
    const releases = slicesOf(await Promise.all(closings), ROWS_PER_COMMIT)
    await waitAtMost(this.#deps.ports.clock, RELEASE_MS_MAX, Promise.all(Array.from(releases, (slice) => this.#commit(slice))))
  }

  /** The node that is the partition's home, as far as this node knows. */
  homeOf({ id }: KafkaTopic, index: number): number | undefined {
    return this.#homeIn(keyOf(id, index))?.node
  }

  /** Undefined unless this process is the partition's home. */
  logOf({ id }: KafkaTopic, index: number): LogId | undefined {
    return this.#hosted.get(keyOf(id, index))?.memory.log
  }

  /** The offset at which a new home would start. */
  nextStartOf({ id }: KafkaTopic, index: number): Position {
    return this.#reservedEnd(keyOf(id, index))
  }

  /** Resolves when this process has closed every partition that it lost before the call. Rejects with a retriable code. */
  upToDate(): Promise<void> {
    return this.#reads.join()
  }

  /** Claims the partitions that have no home. Undefined if there are none. Rejects with a retriable code. */
  claim(topic: KafkaTopic, indexes: readonly number[]): Promise<void> | undefined {
    const homeless = indexes.filter((index) => this.#mayClaim(keyOf(topic.id, index)))
    for (const index of homeless) this.#due.set(keyOf(topic.id, index), partitionOf(topic, index))
    return homeless.length === 0 ? undefined : this.#reservations.join()
  }

  /** Whether the offsets for a batch of `count` records are reserved. Call once before each append. Extends the reservation in time. */
  admit({ id }: KafkaTopic, index: number, count: number): boolean {
    const key = keyOf(id, index)
    const hosted = this.#hosted.get(key)
    if (hosted === undefined) return false
    const [end, limit] = [hosted.admittedEnd + count, this.#reservedEnd(key)]
    const ahead = this.#reservationAfter(end - hosted.start)
    if (end + ahead / 2 > limit && !this.#due.has(key)) {
      hosted.wantedEnd = end + ahead
      this.#due.set(key, hosted.partition)
      this.#reservations.join().catch(ignoreFailure)
    }
    if (end > limit) return false
    hosted.admittedEnd = end
    return true
  }

  /** Closes the partitions that are deleted, or whose home this process no longer is. */
  closeLost(keys: Iterable<string> = this.#hosted.keys()): void {
    for (const key of keys) {
      const [hosted, home] = [this.#hosted.get(key), this.#homeIn(key)]
      if (hosted === undefined) continue
      const isOwn = home?.node === hosted.home.node && home.bootEpoch === hosted.home.bootEpoch
      if (isOwn && !this.#isStopped && this.#deps.topics.byId(hosted.partition.topicId) !== undefined) continue
      this.#hosted.delete(key)
      void hosted.memory.close()
    }
  }

  /** Removes the rows of deleted topics. Rejects with a retriable code. */
  async sweep(): Promise<void> {
    const { topics } = this.#deps
    const isOrphan = (key: string): boolean => topics.isComplete && topics.byId(key.slice(0, key.indexOf('/'))) === undefined
    const suspects = [...this.#table.entries.keys()].filter(isOrphan)
    if (suspects.length === 0) return
    // This node may learn of a row before its topic.
    await topics.upToDate()
    for (const slice of slicesOf(suspects.filter(isOrphan), ROWS_PER_COMMIT))
      await this.#commit(slice.map((key) => ({ key, revision: this.#table.revisionOf(key), row: undefined })))
  }

  get #self(): Home {
    const { self, liveness, epochs } = this.#deps
    return { node: self, bootEpoch: liveness?.incarnation.bootEpoch ?? 0, leaderEpoch: epochs.current }
  }

  #homeIn(key: string): Home | undefined {
    const { liveness, epochs } = this.#deps
    const home = this.#table.entries.get(key)?.home
    return home?.leaderEpoch === epochs.current && liveness?.isFenced(home) !== true ? home : undefined
  }

  #reservedEnd(key: string): Position {
    return firstOffsetOfEpoch(this.#deps.epochs.current) + (this.#table.entries.get(key)?.reserved ?? 0)
  }

  #reservationAfter(used: number): number {
    return this.#deps.ports.probe.fault('kafka.memory.short-reservation') ? 4 : Math.min(Math.max(used, RESERVATION.min), RESERVATION.max)
  }

  /** A row that names this node is left from an earlier process, or from a claim whose outcome was unknown. */
  #mayClaim(key: string): boolean {
    const { mayHost, liveness, epochs } = this.#deps
    if (this.#hosted.has(key) || this.#isStopped || !mayHost || epochs.hasEnded) return false
    const [self, home] = [this.#self, this.#homeIn(key)]
    return liveness?.isFenced(self) !== true && (home === undefined || (home.node === self.node && home.bootEpoch <= self.bootEpoch))
  }

  async #reserveDue(): Promise<void> {
    const due = [...this.#due]
    try {
      // A deleted topic loses its rows, so a claim for it would start at the first offset again.
      await this.#deps.topics.upToDate()
      for (const slice of slicesOf(due, ROWS_PER_COMMIT)) await this.#reserve(slice)
    } finally {
      for (const [key] of due) this.#due.delete(key)
    }
  }

  async #reserve(partitions: readonly (readonly [string, PartitionName])[]): Promise<void> {
    // Each conflict means that another broker has claimed one of the partitions.
    for (let attempt = 0; attempt <= partitions.length; attempt++) {
      const writes = partitions.flatMap(([key, partition]) => this.#reservationOf(key, partition) ?? [])
      if (writes.length === 0) return
      if (!(await this.#commit(writes))) continue
      await Promise.all(writes.flatMap(({ key, claim }) => (claim === undefined ? [] : this.#host(key, claim))))
      return
    }
    throw new PlatformError(ERROR_CODES.proposalDropped, 'other brokers keep claiming the same partitions; try again')
  }

  /** The next row of a partition, if this process may claim it or needs more of its offsets. */
  #reservationOf(key: string, partition: PartitionName) {
    const hosted = this.#hosted.get(key)
    const start = this.#reservedEnd(key)
    const isDue = hosted === undefined ? this.#mayClaim(key) : hosted.wantedEnd > start
    if (!isDue || this.#deps.topics.byId(partition.topicId) === undefined) return undefined
    const home = hosted?.home ?? this.#self
    const end = hosted?.wantedEnd ?? start + this.#reservationAfter(0)
    const row = { reserved: end - firstOffsetOfEpoch(home.leaderEpoch), home }
    return { key, revision: this.#table.revisionOf(key), row, claim: hosted === undefined ? { partition, home, start } : undefined }
  }

  #commit(writes: readonly { readonly key: string; readonly revision: number; readonly row: Row | undefined }[]): Promise<boolean> {
    return this.#table.commitIf(
      new Map(writes.map(({ key, revision }) => [key, revision])),
      new Map(writes.map(({ key, row }) => [key, row])),
    )
  }

  async #host(key: string, claim: Pick<Hosted, 'partition' | 'home' | 'start'>): Promise<void> {
    const { partition, start } = claim
    const memory = await this.#deps.open(partition, start)
    this.#hosted.set(key, { ...claim, memory, admittedEnd: start, wantedEnd: start })
    this.#deps.ports.probe.reached('kafka.memory.claimed')
    this.closeLost([key])
  }
}
