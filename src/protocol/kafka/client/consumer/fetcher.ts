// SPDX-License-Identifier: Apache-2.0
// Fetches the partitions of one assignment. Each leader has at most one fetch in flight, so an idle or dead broker delays no other.
import { Sleeper } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { BrokerAddress } from '#contract/client/kafka-gateway'
import { NO_UUID } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { isBlocking, kafkaErrorOf, responseError } from '../client-error.ts'
import { type FetchedPartition, fetchCommitted } from '../fetch-committed.ts'
import type { KafkaClient, TopicMetadata } from '../kafka-client.ts'
import { listOffsets, type TopicPartition } from '../offsets.ts'

const LIMITS = { waitMs: 500, bytesMax: 4 * 1024 * 1024, partitionBytesMax: 1024 * 1024 } as const
const RETRY_MS = 250
/** A shorter failure is an ordinary change of leader. */
const TROUBLE_MS = 2_000
/** The offset of a cursor that starts at the partition's earliest record. */
export const EARLIEST = -1

/** The state of one assigned partition. */
export class Cursor implements TopicPartition {
  readonly topic: string
  readonly partition: number
  topicId = NO_UUID
  /** The next record to deliver. The consumer advances it. */
  offset: number
  committed: number
  highWatermark = 0
  /** From the start of a fetch until the consumer has processed its result. */
  isBusy = false
  failure: { readonly error: unknown; readonly sinceMs: number; readonly retryAtMs: number } | undefined

  constructor({ topic, partition }: TopicPartition, offset: number) {
    this.topic = topic
    this.partition = partition
    this.offset = this.committed = offset
  }
}

export class Fetcher {
  readonly cursors: readonly Cursor[]
  readonly #client: KafkaClient
  readonly #clock: Clock
  readonly #sleeper: Sleeper
  readonly #busyLeaders = new Set<BrokerAddress>()
  /** The fetches that have ended since the last poll. */
  readonly #completed: { readonly leader: BrokerAddress; readonly fetched: readonly FetchedPartition<Cursor>[] }[] = []
  /** What the last poll has returned. */
  #polled: readonly FetchedPartition<Cursor>[] = []
  /** Brokers fill a response in request order, so the partitions that have just had records go last. */
  readonly #order: Set<Cursor>
  #hasFetched = false

  constructor(client: KafkaClient, clock: Clock, cursors: readonly Cursor[]) {
    this.cursors = cursors
    this.#client = client
    this.#clock = clock
    this.#sleeper = new Sleeper(clock)
    this.#order = new Set(cursors)
  }

  /** Undefined until a broker has answered. */
  get lag(): number | undefined {
    if (!this.#hasFetched && this.cursors.length > 0) return undefined
    return this.cursors.reduce((sum, { offset, highWatermark }) => sum + (offset === EARLIEST ? 0 : Math.max(0, highWatermark - offset)), 0)
  }

  /** Why a partition has been unreadable for some time. */
  get trouble(): string | undefined {
    const beforeMs = this.#clock.monotonic() - TROUBLE_MS
    const failure = this.cursors.find((cursor) => cursor.failure !== undefined && cursor.failure.sinceMs <= beforeMs)?.failure
    return failure && messageOf(failure.error)
  }

  /** Waits briefly for results. The caller advances their cursors before it polls again. Rejects only with a blocking error or a bug. */
  async poll(): Promise<readonly FetchedPartition<Cursor>[]> {
    for (const { position } of this.#polled) position.isBusy = false
    await this.#startFetches()
    if (this.#completed.length === 0) await this.#sleeper.sleep(RETRY_MS)
    const fatal = this.cursors.find(({ failure }) => failure && (isBlocking(failure.error) || !isPlatformError(failure.error)))
    if (fatal !== undefined) throw fatal.failure?.error
    const completed = this.#completed.splice(0)
    for (const { leader } of completed) this.#busyLeaders.delete(leader)
    this.#polled = completed.flatMap(({ fetched }) => fetched)
    return this.#polled
  }

  async #startFetches(): Promise<void> {
    const nowMs = this.#clock.monotonic()
    const due = [...this.#order].filter(({ isBusy, failure }) => !isBusy && (failure?.retryAtMs ?? nowMs) <= nowMs)
    let topics: ReadonlyMap<string, TopicMetadata>
    try {
      topics = new Map((await this.#client.topics([...new Set(due.map(({ topic }) => topic))])).map((topic) => [topic.name, topic]))
    } catch (error) {
      for (const cursor of due) this.#fail(cursor, error)
      return
    }
    for (const [leader, cursors] of groupBy(due, (cursor) => this.#locate(cursor, topics.get(cursor.topic) as TopicMetadata)))
      if (leader !== undefined && !this.#busyLeaders.has(leader)) void this.#fetchFrom(leader, cursors)
  }

  /** Updates the cursor from its topic's metadata, and returns its leader. */
  #locate(cursor: Cursor, { id, error, partitions }: TopicMetadata): BrokerAddress | undefined {
    const leader = partitions[cursor.partition]?.leader
    if (leader === undefined) {
      this.#fail(cursor, responseError(error || KAFKA_ERROR.leaderNotAvailable, `reading ${cursor.topic}-${cursor.partition}`))
      return undefined
    }
    const isRecreated = id !== cursor.topicId && id !== NO_UUID && cursor.topicId !== NO_UUID
    if (isRecreated) cursor.offset = cursor.committed = EARLIEST
    cursor.topicId = id
    return leader
  }

  async #fetchFrom(leader: BrokerAddress, cursors: readonly Cursor[]): Promise<void> {
    this.#busyLeaders.add(leader)
    for (const cursor of cursors) cursor.isBusy = true
    const fetched: FetchedPartition<Cursor>[] = []
    try {
      const unpositioned = cursors.filter(({ offset }) => offset === EARLIEST)
      for (const [cursor, offset] of await listOffsets(this.#client, unpositioned, 'earliest')) cursor.offset = offset
      for (const result of await fetchCommitted(this.#client, leader, cursors, LIMITS)) {
        if (result.kind === 'fetched') fetched.push(result)
        else this.#fail(result.position, result.error)
      }
    } catch (error) {
      for (const cursor of cursors) this.#fail(cursor, error)
    }
    for (const result of fetched) this.#succeed(result)
    this.#completed.push({ leader, fetched })
    this.#sleeper.wake()
  }

  #succeed({ position: cursor, highWatermark, batches }: FetchedPartition<Cursor>): void {
    this.#hasFetched = true
    cursor.failure = undefined
    cursor.highWatermark = highWatermark
    if (batches.length === 0) return
    this.#order.delete(cursor)
    this.#order.add(cursor)
  }

  #fail(cursor: Cursor, error: unknown): void {
    const nowMs = this.#clock.monotonic()
    if (kafkaErrorOf(error) === KAFKA_ERROR.offsetOutOfRange) cursor.offset = EARLIEST
    cursor.isBusy = false
    cursor.failure = { error, sinceMs: cursor.failure?.sinceMs ?? nowMs, retryAtMs: nowMs + RETRY_MS }
  }
}
