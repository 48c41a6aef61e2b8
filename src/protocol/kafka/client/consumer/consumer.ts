// SPDX-License-Identifier: Apache-2.0
// A read_committed member of a consumer group. An offset is committed once the listener has stored its record and all earlier ones.
import { waitAtMost } from '#base/async/deadline'
import { Sleeper } from '#base/async/sleep'
import type { Slicer } from '#base/async/slicer'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Compression } from '#base/port/compression'
import type { Obstacle } from '#contract/client/amqp-gateway'
import type { ConsumerListener, GroupConsumer, GroupSubscription, RemoteRecord } from '#contract/client/kafka-gateway'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { obstacleOf, outage, throwIfError } from '../client-error.ts'
import type { FetchedPartition } from '../fetch-committed.ts'
import type { KafkaClient, TopicMetadata } from '../kafka-client.ts'
import { listOffsets, type TopicPartition } from '../offsets.ts'
import { decodeRecords } from './decode-records.ts'
import { Cursor, EARLIEST, Fetcher } from './fetcher.ts'
import { GroupMember, type PartitionOffset, requiresRejoin } from './group-member.ts'

const HEARTBEAT_MS = 3_000
/** Timeout for the final commit and for leaving the group. */
const LEAVE_MS = 2_000
/** Limits on one call of `store`. */
const WINDOW = { records: 500, bytes: 8 * 1024 * 1024 } as const

interface ConsumerDeps {
  readonly client: KafkaClient
  readonly clock: Clock
  readonly compression: Compression
  readonly slicer: Slicer
}

/** The time between two rebalances. */
interface Generation {
  readonly fetcher: Fetcher
  isOver: boolean
}

/** Records on their way to the listener, and the offsets that follow them. */
class Window {
  readonly records: RemoteRecord[] = []
  readonly nextOffsets = new Map<Cursor, number>()
  bytes = 0

  get isFull(): boolean {
    return this.records.length >= WINDOW.records || this.bytes >= WINDOW.bytes
  }

  add(cursor: Cursor, record: RemoteRecord): void {
    const { key, value, headers, offset } = record
    this.records.push(record)
    this.bytes += headers.reduce((sum, [, bytes]) => sum + (bytes?.length ?? 0), (key?.length ?? 0) + (value?.length ?? 0))
    this.nextOffsets.set(cursor, offset + 1)
  }
}

export class Consumer implements GroupConsumer {
  readonly ended: Promise<Obstacle>
  readonly #deps: ConsumerDeps
  readonly #subscription: GroupSubscription
  readonly #listener: ConsumerListener
  readonly #member: GroupMember
  readonly #heartbeatSleeper: Sleeper
  #generation: Generation | undefined
  #resolveCause: (cause: Obstacle) => void = () => {}
  #isEnded = false

  constructor(deps: ConsumerDeps, subscription: GroupSubscription, listener: ConsumerListener) {
    this.#deps = deps
    this.#subscription = subscription
    this.#listener = listener
    this.#member = new GroupMember(deps.client, deps.clock, subscription.group)
    this.#heartbeatSleeper = new Sleeper(deps.clock)
    const cause = new Promise<Obstacle>((resolve) => {
      this.#resolveCause = resolve
    })
    this.ended = cause.then(async (obstacle) => {
      await waitAtMost(deps.clock, LEAVE_MS, this.#leave())
      return obstacle
    })
    this.#run().catch((error: unknown) => this.#end(obstacleOf(error)))
  }

  close(): void {
    this.#end({ kind: 'retry', reason: 'the connector has stopped' })
  }

  #end(cause: Obstacle): void {
    this.#isEnded = true
    if (this.#generation !== undefined) this.#generation.isOver = true
    this.#member.stopRetrying()
    this.#heartbeatSleeper.wake()
    this.#resolveCause(cause)
  }

  async #leave(): Promise<void> {
    await this.#commit().catch(ignoreFailure)
    await this.#member.leave()
  }

  async #run(): Promise<void> {
    while (!this.#isEnded) {
      try {
        await this.#checkTopics()
        if (this.#isEnded) return
        this.#generation = undefined
        const assigned = await this.#member.join(this.#subscription.topics)
        await this.#consume(await this.#cursorsOf(assigned))
      } catch (error) {
        if (!requiresRejoin(error)) throw error
      }
    }
  }

  async #checkTopics(): Promise<void> {
    for (const { name, error } of await this.#deps.client.topics(this.#subscription.topics)) {
      if (error === KAFKA_ERROR.unknownTopicOrPartition) throw outage(`the cluster has no topic ${name}`)
      throwIfError(error, `reading ${name}`)
    }
  }

  async #cursorsOf(assigned: readonly TopicPartition[]): Promise<readonly Cursor[]> {
    // The cache may lack partitions that the group's leader has assigned.
    const { topics } = await this.#deps.client.metadata(this.#subscription.topics)
    const committed = await this.#member.committed(topics)
    const unread = topics.filter(({ name }) => !committed.some(({ topic }) => topic === name))
    const skipped = this.#subscription.start === 'latest' ? await this.#commitEnds(unread) : []
    const offsets = new Map([...committed, ...skipped].map(({ topic, partition, offset }) => [`${topic}-${partition}`, offset]))
    return assigned.map((each) => new Cursor(each, offsets.get(`${each.topic}-${each.partition}`) ?? EARLIEST))
  }

  /** Commits before the first fetch, so that a later run misses nothing that is produced in between. */
  async #commitEnds(topics: readonly TopicMetadata[]): Promise<readonly PartitionOffset[]> {
    const partitions = topics.flatMap(({ name, partitions }) => partitions.map(({ index }) => ({ topic: name, partition: index })))
    const ends = [...(await listOffsets(this.#deps.client, partitions, 'stable'))].map(([partition, offset]) => ({ ...partition, offset }))
    await this.#member.commit(ends)
    return ends
  }

  /** Resolves when the group must rebalance, or the consumer has ended. */
  async #consume(cursors: readonly Cursor[]): Promise<void> {
    const generation = { fetcher: new Fetcher(this.#deps.client, this.#deps.clock, cursors), isOver: this.#isEnded }
    this.#generation = generation
    void this.#sendHeartbeats(generation)
    try {
      while (!generation.isOver) {
        await this.#deliver(generation, await generation.fetcher.poll())
        if (this.#isEnded) return
        await this.#commit()
        if (await this.#member.isAssignmentStale().catch(ignoreFailure)) return
      }
    } finally {
      generation.isOver = true
      this.#heartbeatSleeper.wake()
    }
  }

  async #sendHeartbeats(generation: Generation): Promise<void> {
    try {
      while (!generation.isOver) {
        await this.#heartbeatSleeper.sleep(HEARTBEAT_MS)
        if (!generation.isOver) await this.#member.heartbeat()
      }
    } catch (error) {
      if (!generation.isOver && !requiresRejoin(error)) this.#end(obstacleOf(error))
      generation.isOver = true
    }
  }

  async #deliver(generation: Generation, fetched: readonly FetchedPartition<Cursor>[]): Promise<void> {
    const { compression, slicer } = this.#deps
    let window = new Window()
    for (const { position: cursor, batches, nextOffset } of fetched) {
      for (const batch of batches) {
        for (const record of await slicer.run(decodeRecords(compression, batch, cursor))) {
          if (record.offset < cursor.offset) continue
          window.add(cursor, record)
          if (!window.isFull) continue
          if (!(await this.#store(generation, window))) return
          window = new Window()
        }
      }
      window.nextOffsets.set(cursor, nextOffset)
    }
    await this.#store(generation, window)
  }

  /** Resolves with false if the records were not stored, and so the generation is over. */
  async #store(generation: Generation, { records, nextOffsets }: Window): Promise<boolean> {
    if (generation.isOver) return false
    if (records.length > 0) {
      this.#report(generation)
      if (!(await this.#listener.store(records))) {
        this.#end({ kind: 'retry', reason: 'messages could not be stored here, and are read again' })
        return false
      }
    }
    for (const [cursor, offset] of nextOffsets) cursor.offset = offset
    this.#report(generation)
    return true
  }

  #report({ fetcher: { lag, trouble }, isOver }: Generation): void {
    if (!isOver && (lag !== undefined || trouble !== undefined)) this.#listener.onProgress(lag, trouble)
  }

  async #commit(): Promise<void> {
    const advanced = (this.#generation?.fetcher.cursors ?? [])
      .filter(({ offset, committed }) => offset !== committed && offset !== EARLIEST)
      .map((cursor) => ({ cursor, topic: cursor.topic, partition: cursor.partition, offset: cursor.offset }))
    await this.#member.commit(advanced)
    for (const { cursor, offset } of advanced) cursor.committed = offset
  }
}
