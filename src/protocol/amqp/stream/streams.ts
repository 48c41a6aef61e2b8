// SPDX-License-Identifier: Apache-2.0
// Queues of the type 'stream'. Each is a partition log under an internal topic, so its positions are dense offsets and it has its own
// retention. The log is created before the stream's row and removed after it; a sweep removes what a crash leaves between.

import { LoopShare } from '#base/async/loop-share'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import type { LogFields } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'
import { INTERNAL_TOPIC_PREFIX } from '#base/topic-filter'
import { currentExtent } from '#contract/client/confirmation'
import type { LogId, PartitionName, Position } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import type { BrowseCursor, BrowsePage, ConsumerListener, QueueConsumer, QueueId, QueueMessage } from '#contract/client/queue-client'
import { AmqpError } from '../codec/amqp-error.ts'
import type { FieldTable } from '../codec/field-table.ts'
import { type AmqpContext, PROTOCOL_NAME, warn } from '../context.ts'
import type { Router } from '../routing/router.ts'
import { effectiveArguments } from '../topology/arguments.ts'
import type { Queue, QueueDeclaration, TopologyObject } from '../topology/model.ts'
import { MultiMap } from '../topology/multi-map.ts'
import type { QueueCounts, StreamStorage } from '../topology/queue-lifecycle.ts'
import type { Topology } from '../topology/topology.ts'
import { notFound } from '../topology/validation.ts'
import { filterOf, replicasOf, retentionOf, type StreamStart, startOf } from './stream-arguments.ts'
import { StreamConsumer } from './stream-consumer.ts'
import { StreamWriter } from './stream-writer.ts'

/** Per cluster. Each stream is a Raft group. */
const STREAMS_MAX = 2_000
/** Far longer than a declaration can take. */
const SWEEP_MS = 300_000
const TOPIC_PREFIX = `${INTERNAL_TOPIC_PREFIX}amqp-stream/`

const BROWSED_RECORDS_MAX = 5000

const topicOf = ({ vhost, name }: QueueDeclaration): string => TOPIC_PREFIX + [vhost, name].map(encodeURIComponent).join('/')
const isStream = ({ topic }: PartitionName): boolean => topic.startsWith(TOPIC_PREFIX)

export class Streams implements Component, StreamStorage {
  readonly name = 'amqp streams'
  readonly #context: AmqpContext
  readonly #topology: Topology
  readonly #share: LoopShare
  readonly #sweeps: PeriodicTask
  readonly #lost: Counter
  readonly #writers = new WeakMap<Queue, StreamWriter>()
  readonly #consumers = new MultiMap<LogId, StreamConsumer>()
  readonly #total = { pendingBytes: 0 }
  /** The topic ids of the logs that had no stream at the previous sweep. */
  #suspects: ReadonlySet<string> = new Set()
  #isWatching = false

  constructor(context: AmqpContext, topology: Topology, router: Router) {
    const { clock, metrics } = context.ports
    this.#lost = metrics.counter(
      'robustmq_amqp_stream_lost_total',
      'Messages that retention removed from a stream before a consumer got them.',
    )
    this.#context = context
    this.#topology = topology
    this.#share = new LoopShare(clock)
    this.#sweeps = new PeriodicTask(clock, SWEEP_MS, () => this.#sweep().catch(ignoreFailure))
    topology.setStreams(this)
    topology.catalog.watch({ onAdded: () => undefined, onRemoved: (object) => this.#onRemoved(object) })
    router.extend({ stream: (queue) => this.#writerOf(queue) })
  }

  /** Bytes appended and not yet answered, for backpressure. */
  get pendingBytes(): number {
    return this.#total.pendingBytes
  }

  async start(): Promise<void> {
    this.#context.engine.partitions.setRetentionLookup((partition) => {
      const queue = this.#queueOf(partition)
      return queue && retentionOf(effectiveArguments(queue))
    }, PROTOCOL_NAME)
    this.#sweeps.start()
  }

  async stop(): Promise<void> {
    this.#sweeps.stop()
  }

  async create(uid: number, declaration: QueueDeclaration): Promise<QueueId> {
    if (this.#partitions().length >= STREAMS_MAX)
      throw new AmqpError('PRECONDITION_FAILED', `cannot declare queue: stream limit in cluster (${STREAMS_MAX}) is reached`)
    const partition = { topic: topicOf(declaration), topicId: uid.toString(16).padStart(32, '0'), index: 0 }
    return { uid, log: await this.#context.engine.partitions.create(partition, replicasOf(effectiveArguments(declaration))) }
  }

  async delete({ id }: Pick<Queue, 'id'>): Promise<void> {
    const { engine } = this.#context
    const partition = engine.describe(id.log)?.partition
    if (partition !== undefined) await engine.partitions.remove(partition)
  }

  /** As in RabbitMQ, the consumers of a stream are not counted. */
  async stats({ id }: Queue): Promise<QueueCounts> {
    const { first, end } = await currentExtent(this.#context.engine, id.log)
    return { ready: end - first, consumers: 0 }
  }

  /** `table` has the arguments of basic.consume. */
  async consume(queue: Queue, table: FieldTable, listener: ConsumerListener): Promise<QueueConsumer> {
    const { engine, ports } = this.#context
    const { log } = queue.id
    const start = startOf(queue, table, ports.clock.realtime())
    const accepts = filterOf(table)
    const from = await this.#positionOf(log, start)
    if (!this.#topology.catalog.has(queue)) throw notFound('queue', queue.vhost, queue.name)
    if (!this.#isWatching) engine.partitions.watch((grown) => this.#onGrown(grown))
    this.#isWatching = true
    const report = (what: string, fields: LogFields): void =>
      warn(this.#context, what, { vhost: queue.vhost, queue: queue.name, ...fields }, String(log))
    const consumer: StreamConsumer = new StreamConsumer(this.#context, this.#share, {
      log,
      topic: topicOf(queue),
      from,
      // A time in the future means the next message.
      sinceMs: start.kind === 'time' ? Math.min(start.timeMs, Math.floor(ports.clock.realtime())) : 0,
      accepts,
      listener,
      onReadFailure: (offset, reason) => report('cannot read a stream for its consumer, retrying', { offset, reason }),
      onLost: (offset, count) => {
        this.#lost.add(count)
        report('a stream consumer missed messages that retention removed', { offset, count })
      },
      onClosed: () => this.#consumers.delete(log, consumer),
    })
    this.#consumers.add(log, consumer)
    return consumer
  }

  async #positionOf(log: LogId, start: StreamStart): Promise<Position> {
    const { first, end } = await currentExtent(this.#context.engine, log)
    if (start.kind === 'time') return await this.#context.engine.positionAt(log, start.timeMs)
    const wanted = start.kind === 'offset' ? start.offset : { first, last: end - 1, next: end }[start.kind]
    return Math.min(Math.max(wanted, first), end)
  }

  #writerOf(queue: Queue): StreamWriter {
    let writer = this.#writers.get(queue)
    if (writer === undefined) {
      writer = new StreamWriter(this.#context, queue.id.log, topicOf(queue), this.#total)
      this.#writers.set(queue, writer)
    }
    return writer
  }

  #onGrown(log: LogId): void {
    for (const consumer of this.#consumers.get(log)) consumer.wake()
  }

  #onRemoved(object: TopologyObject): void {
    if (object.kind === 'queue') for (const consumer of [...this.#consumers.get(object.id.log)]) consumer.onDeleted()
  }

  #partitions(): readonly PartitionName[] {
    return this.#context.engine.logs().flatMap(({ partition }) => (partition !== undefined && isStream(partition) ? partition : []))
  }

  #queueOf(partition: PartitionName): Queue | undefined {
    return isStream(partition) ? this.#topology.catalog.queueById(Number.parseInt(partition.topicId, 16)) : undefined
  }

  async #sweep(): Promise<void> {
    const isOrphan = (partition: PartitionName): boolean => this.#topology.isComplete && this.#queueOf(partition) === undefined
    const orphans = this.#partitions().filter(isOrphan)
    const confirmed = orphans.filter(({ topicId }) => this.#suspects.has(topicId))
    this.#suspects = new Set(orphans.map(({ topicId }) => topicId))
    if (confirmed.length > 0) await this.#topology.upToDate()
    for (const partition of confirmed.filter(isOrphan)) await this.#context.engine.partitions.remove(partition)
  }
}

/** Like `QueueClient.browse`. */
export async function browseStream(
  engine: AmqpContext['engine'],
  queue: Queue,
  from: BrowseCursor | undefined,
  bytesMax: number,
): Promise<BrowsePage> {
  const { log } = queue.id
  const extent = await currentExtent(engine, log)
  const { position: start, end } = from ?? { position: extent.first, end: extent.end }
  const page = await engine.read({ log, from: start, filters: [topicOf(queue)], bytesMax, recordsMax: BROWSED_RECORDS_MAX })
  const messages: QueueMessage[] = []
  for (const reader = new PageReader(page.batches); reader.next(start) && reader.record.position < end; ) {
    const { bytes, appendTimeMs: storedMs } = reader.batch
    const { position, headersStart, headersEnd, payloadStart } = reader.record
    const [headers, payload] = [bytes.subarray(headersStart, headersEnd), bytes.subarray(payloadStart, reader.record.end)]
    messages.push({ position, attempt: 1, failures: 0, storedMs, headers, payload })
  }
  return { messages, next: page.next < Math.min(end, extent.end) ? { priority: 0, position: page.next, end } : undefined }
}
