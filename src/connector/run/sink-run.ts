// SPDX-License-Identifier: Apache-2.0
// A sink connector running on this node: reads the logs, dispatches records to lanes and tracks the delivered offsets.

import { waitAtMost } from '#base/async/deadline'
import { LoopShare } from '#base/async/loop-share'
import type { Semaphore } from '#base/async/semaphore'
import { Slicer } from '#base/async/slicer'
import { fnv1a } from '#base/binary/fnv'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import { matches } from '#base/topic-filter'
import type { Value } from '#base/value/value'
import type { AmqpGateway } from '#contract/client/amqp-gateway'
import type { LogId, Position, StorageType } from '#contract/client/engine-client'
import type { MirrorGateway } from '#contract/client/kafka-mirror'
import type { KvClient } from '#contract/client/kv-client'
import type { MessagePlace, ReaderState } from '#contract/client/message-readers'
import type { ShardSequences, ShardStore, SubmitMessage } from '#messaging'
import type { SchemaCatalog } from '#schema'
import type { IsBirthCovered } from '#search'
import type { SinkDefinition } from '../definition/definition.ts'
import { decodeRecord, outputsOf, schemasOf } from '../definition/transform.ts'
import type { Offsets } from '../link/cursor.ts'
import { RecordError } from '../sink/record-error.ts'
import type { MarkedScope, Sink } from '../sink/sink.ts'
import { fillTemplate, textOf } from '../sink/template.ts'
import { isDeletion } from '../sink/template-bytes.ts'
import type { SourceServices } from '../source/source.ts'
import { openAdaptive } from './adaptive-sink.ts'
import { BatchJournal, type JournalHost, type TableProgress } from './batch-journal.ts'
import { ConnectorStatus, type LastError } from './connector-status.ts'
import { DeadLetterReader } from './dead-letter-reader.ts'
import { type DeadLetterDeps, DeadLetters } from './dead-letters.ts'
import { Delivery } from './delivery.ts'
import { Lane } from './lane.ts'
import { LogReader, type ReaderOwner, type ReadStore } from './log-reader.ts'
import type { CatchUp } from './progress-store.ts'
import { Replay } from './replay.ts'
import type { RetainedStore } from './retained-before.ts'
import { RetryWaits } from './retry-waits.ts'
import type { Run, RunStats } from './run.ts'
import { BirthTracker } from './sparkplug/birth-tracker.ts'
import type { Origin, RecordContext, StoredRecord } from './stored-record.ts'

/** Maximum concurrent writes. */
const LANES = 4
/** How long stopping waits for in-flight writes. Records of a slower write are redelivered. */
const STOP_MS_MAX = 5_000
/** Shorter than the ownership lease, which is not renewed meanwhile. */
const DRAIN_MS_MAX = 3_000
const CLOSE_MS_MAX = 1_000
/** A backlog older than this fraction of the retention period is at risk. */
const AT_RISK = 0.8
/** The lowest max_age. A connector that keeps up need not look up its topics' limits. */
const RETENTION_MS_MIN = 1_000
/** How often a connector looks for its missing schema. */
const SCHEMA_RETRY_MS = 1_000
/** How often a repeated batch is checked for being complete. */
const REPEAT_POLL_MS = 50

export interface RunCounters {
  readonly written: Counter
  readonly deadLetters: Counter
  readonly whereErrors: Counter
  readonly lost: Pick<Counter, 'add'>
}

/** How a source's messages enter the broker: the part of a `ClientScope` that sources use. */
export interface SourceScope extends MarkedScope {
  readonly submit: SubmitMessage
  /** Why the topic's schema refuses messages for now. */
  obstacleTo(topic: string): string | undefined
  /** Whether the partitions of a Kafka topic may store nothing more for now. */
  refusesPartitions(topic: string): boolean
  /** Why the payload is too large, if it is. */
  checkSize(payloadBytes: number, topic: string): string | undefined
}

export interface RunServices {
  readonly ports: Pick<Ports, 'clock' | 'random' | 'hashing' | 'disk' | 'sources' | 'backends' | 'compression'>
  readonly logger: Logger
  readonly store: Pick<
    ShardStore,
    | 'logs'
    | 'logsOf'
    | 'confirm'
    | 'describe'
    | 'extent'
    | 'heldBack'
    | 'read'
    | 'logOf'
    | 'append'
    | 'lineage'
    | 'onceGrown'
    | keyof ShardSequences
  >
  /** Other systems know the cluster by its `identity`, which is its id prefix unless it has taken over from another. */
  readonly frame: RecordContext & DeadLetterDeps['frame'] & { readonly identity: string }
  /** Where dead letters are stored. */
  readonly storage: StorageType
  readonly mayWrite: () => boolean
  /** The connector's publisher id. */
  readonly publisher: number
  readonly catchUp?: CatchUp | undefined
  /** Set for a connector that writes a table. */
  readonly journal?: JournalHost | undefined
  readonly schemas: SchemaCatalog
  readonly isBirthCovered: IsBirthCovered
  readonly kv: KvClient
  /** Replaces `store` for reading the connector's topics. */
  readonly readStore?: ReadStore | undefined
  /** Clients can read dead letters, so a refused record blocks the connector instead of becoming one. */
  readonly isConfidential?: boolean
  readonly retained: RetainedStore
  /** Bounds the memory of the batches that links receive. */
  readonly inflatedBatches: Semaphore
  /** The age at which retention takes the first of the matching messages in a log, although it is unread. */
  readonly retentionIn: (log: LogId, filters: readonly string[]) => number
  readonly counters: RunCounters
  /** Memory for records that each connector may have now. */
  readonly bufferBytes: () => number
  readonly fileAppends: Semaphore
  readonly scopes: Readonly<Record<'http' | 'connector', SourceScope>>
  readonly quota: DeadLetterDeps['quota']
  readonly connectionsOf: SourceServices['connectionsOf']
  readonly kafka: SourceServices['kafka']
  readonly kafkaClusterId: SourceServices['kafkaClusterId']
  readonly amqp: AmqpGateway | undefined
  readonly mirrors: () => MirrorGateway
  /** A larger message can't be stored. */
  readonly messageBytesMax: number
}

export class SinkRun implements Run, ReaderOwner {
  readonly #definition: SinkDefinition
  readonly #services: RunServices
  readonly #status: ConnectorStatus
  readonly #deadLetters: DeadLetters
  readonly #delivery: Delivery
  /** The last one is an extra lane for records with a `failure`. */
  readonly #lanes: readonly Lane[]
  readonly #reader: LogReader
  readonly #replay: Replay
  readonly #sink: Sink
  readonly #share: LoopShare
  readonly #slicer: Slicer
  readonly #schemaWaits: RetryWaits
  readonly #journal: BatchJournal | undefined
  /** The run reads and writes only the batch that the journal has open. */
  readonly #isRepeat: boolean
  #births: BirthTracker | undefined
  /** Why `decode` cannot proceed. */
  #schemaProblem: LastError | undefined
  /** Resolves after the first successful connection check or the first write. */
  #connecting: Promise<void> | undefined
  #buffered = 0
  #bufferedBytes = 0
  #written = 0
  #lost = 0
  #deadLettersInARow = 0

  /** `offsets`: where to resume in each log. */
  constructor(definition: SinkDefinition, offsets: Iterable<readonly [LogId, Position]>, services: RunServices) {
    const { ports, logger, store, frame, mayWrite } = services
    const { name, filters, rate, batch } = definition
    const { clock } = ports
    this.#definition = definition
    this.#services = services
    const journal = services.journal && new BatchJournal(services.journal, ports.random.stream('connectors'), () => this.#batchEnds())
    this.#journal = journal
    this.#isRepeat = journal?.batch !== undefined
    const sink = openSink(definition, services, journal)
    this.#sink = sink
    this.#share = new LoopShare(clock)
    this.#slicer = new Slicer(this.#share)
    this.#schemaWaits = new RetryWaits(clock, ports.random.stream('connectors'))
    this.#status = new ConnectorStatus(name, clock, logger, sink.reach && 'starting', definition.redact)
    this.#deadLetters = new DeadLetters(services, name, this.#status)
    this.#delivery = new Delivery({
      clock,
      random: ports.random.stream('connectors'),
      sink,
      deadLetters: services.isConfidential === true ? { add: async (_, reason) => this.#block(reason) } : this.#deadLetters,
      status: this.#status,
      mayWrite,
      rate,
      scope: services.scopes.connector,
      finished: (records) => this.#finished(records),
    })
    const limits = { ...batch, keepsInputsWhole: journal !== undefined, ...(this.#isRepeat && { records: Number.POSITIVE_INFINITY }) }
    this.#lanes = [
      ...Array.from({ length: LANES }, () => new Lane(clock, this.#delivery, limits)),
      new Lane(clock, { deliver: (records) => this.#delivery.reject(records) }, { ...batch, waitMs: 0 }),
    ]
    this.#reader = new LogReader(
      services.readStore ?? store,
      { clock, logger },
      { name, filters, frame, catchUp: services.catchUp, ends: journal?.batch?.ends },
      offsets,
      this,
    )
    this.#replay = new Replay({
      clock,
      reader: new DeadLetterReader(store, frame.decode, name),
      deadLetters: this.#deadLetters,
      decode: frame.decode,
      freeBytes: () => this.freeBytes,
      pass: async (record) => {
        await this.take(record)
        this.endPage()
        return !this.#schemaWaits.isStopped
      },
    })
  }

  start(): void {
    const { name, filters, decode } = this.#definition
    if (decode === 'sparkplug') {
      this.#births = new BirthTracker(name, filters, this.#services)
      this.#births.start(() => this.#services.schemas.formatOf(decode) !== undefined)
    }
    this.#connecting = this.#delivery.reach()
    this.#reader.resume()
    if (this.#isRepeat) void this.#repeat()
  }

  /** Writes the open batch once all of it is read. */
  async #repeat(): Promise<void> {
    while (!this.#reader.hasReachedEnds && !this.#schemaWaits.isStopped) await this.#schemaWaits.sleep(REPEAT_POLL_MS)
    if (this.#schemaWaits.isStopped) return
    if (this.#buffered === 0) this.#journal?.close()
    else this.#lanes[0]?.flushIfDue(true)
  }

  /** The offsets that the batch in flight leads to, in the logs that it has inputs of. */
  #batchEnds(): Offsets {
    const { begun, waiting } = this.#lanes[0] as Lane
    const firstWaiting = new Map(waiting.toReversed().map(({ origin, position }) => [origin, position]))
    return this.#reader.progress.flatMap((progress) => {
      const last = begun.get(progress) ?? -1
      return last < progress.finishedUpTo ? [] : [[progress.log, firstWaiting.get(progress) ?? Math.max(progress.next, last + 1)] as const]
    })
  }

  get table(): TableProgress | undefined {
    return this.#journal?.progress
  }

  get isFinished(): boolean {
    return this.#isRepeat && this.#journal?.batch === undefined
  }

  wake(): void {
    this.#delivery.wake()
  }

  replay(id: string | undefined): Promise<number> {
    if (this.#isRepeat)
      return Promise.reject(new PlatformError(ERROR_CODES.conflict, 'the connector is finishing a batch: try again later'))
    // Whatever is in the dead-letter topic was put there by a client.
    return this.#services.isConfidential === true ? Promise.resolve(0) : this.#replay.start(id)
  }

  async stop(): Promise<void> {
    this.#reader.stop()
    this.#replay.stop()
    this.#schemaWaits.stop()
    const { clock } = this.#services.ports
    if (this.#definition.sink.isLocal === true) await waitAtMost(clock, DRAIN_MS_MAX, this.#drain())
    for (const lane of this.#lanes) lane.stop()
    this.#delivery.stop()
    await waitAtMost(
      clock,
      STOP_MS_MAX,
      Promise.all([this.#connecting, this.#births?.stop(), ...this.#lanes.map((lane) => lane.settled())]),
    )
    await waitAtMost(clock, CLOSE_MS_MAX, this.#sink.close())
  }

  /**
   * Finishes every input up to the last one that a lane has begun, so that no output lies beyond the offsets. Origin marks would not drop
   * its repeat if an edit changes its topic or its index.
   */
  async #drain(): Promise<void> {
    const begun = new Map<Origin, Position>()
    for (const [origin, position] of this.#lanes.flatMap((lane) => [...lane.begun]))
      begun.set(origin, Math.max(position, begun.get(origin) ?? 0))
    this.#delivery.liftRate()
    await Promise.all(this.#lanes.map((lane) => lane.drain(({ origin, position }) => position <= (begun.get(origin) ?? -1))))
  }

  offsets(): readonly (readonly [LogId, Position])[] {
    return this.#reader.progress.map((progress) => [progress.log, progress.finishedUpTo] as const)
  }

  stats(): RunStats {
    const { progress } = this.#reader
    const times = progress.flatMap(({ oldest, heldSinceMs }) => oldest?.timeMs ?? heldSinceMs ?? [])
    const oldestMs = times.length === 0 ? undefined : Math.min(...times)
    return {
      trouble: this.#schemaProblem === undefined ? this.#status.trouble : 'blocked',
      lastError: this.#schemaProblem ?? this.#status.lastError,
      written: this.#written,
      deadLetters: this.#deadLetters.count,
      deadLettersInARow: this.#deadLettersInARow,
      lost: this.#lost,
      buffered: this.#buffered,
      unread: this.#reader.unread,
      oldestMs,
      isHeld: oldestMs !== undefined && progress.some(({ heldSinceMs }) => heldSinceMs === oldestMs),
      isAtRisk: oldestMs !== undefined && this.#isExpiring(),
    }
  }

  #isExpiring(): boolean {
    const { ports, retentionIn } = this.#services
    const nowMs = ports.clock.realtime()
    return this.#reader.progress.some(({ log, oldest, heldSinceMs }) => {
      const ageMs = nowMs - (oldest?.timeMs ?? heldSinceMs ?? nowMs)
      return ageMs > RETENTION_MS_MIN * AT_RISK && ageMs > retentionIn(log, this.#definition.filters) * AT_RISK
    })
  }

  accounts() {
    return { inputs: this.#reader.inputs, whereErrors: this.#status.whereErrors }
  }

  stateOf({ log, position, topic }: MessagePlace): ReaderState | undefined {
    if (!this.#definition.filters.some((filter) => matches(filter, topic))) return undefined
    const progress = this.#reader.progress.find((read) => read.log === log)
    if (progress?.isOpen(position) === true) return this.#status.trouble === undefined ? 'in-flight' : 'waiting'
    return position < (progress?.next ?? 0) ? 'passed' : 'waiting'
  }

  // ---- ReaderOwner

  get freeBytes(): number {
    // The first owner's buffer may have been larger.
    return this.#services.bufferBytes() - (this.#isRepeat ? 0 : this.#bufferedBytes)
  }

  take(record: StoredRecord): Promise<void> | undefined {
    const { accepts, compute, decode, elementsOf, payloadType } = this.#definition
    record.payloadType = payloadType
    if (decode !== undefined || elementsOf !== undefined) return this.#takeOutputs(record)
    try {
      // With a payload type, a dead letter may be one that `where` could not decide.
      const isAccepted = record.origin.isReplay === true && payloadType === undefined
      if (!isAccepted && !accepts(record, undefined, this.#onWhereError)) {
        record.origin.skip?.(record)
        return undefined
      }
      if (compute !== undefined) record.fields = compute(record)
      this.#assignKey(record)
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      record.failure = error.message
    }
    this.#enqueue(record)
    return undefined
  }

  readonly #onWhereError = (reason: string): void => {
    this.#status.whereFailed(reason)
    this.#services.counters.whereErrors.add(1)
  }

  /** Enqueues all outputs of a message, or else the message as a dead letter. */
  async #takeOutputs(record: StoredRecord): Promise<void> {
    const { elementsOf } = this.#definition
    let outputs: readonly StoredRecord[] = [record]
    try {
      const decoded = await this.#decode(record)
      if (this.#schemaWaits.isStopped) return
      // A dead letter without an index may never have reached `where`.
      const options = { decoded, share: this.#share, only: record.index, onWhereError: this.#onWhereError }
      const derived = record.derive(await outputsOf(this.#definition, record, options))
      for (const output of derived) this.#assignKey(output)
      if (elementsOf !== undefined) this.#sink.checkTogether?.(derived)
      outputs = derived
    } catch (error) {
      if (!(error instanceof RecordError)) throw error
      record.failure = error.message
    }
    record.forgetJson()
    if (this.#schemaWaits.isStopped) return
    if (outputs.length === 0) record.origin.skip?.(record)
    for (const output of outputs) this.#enqueue(output)
  }

  /** Waits while the schema is missing. Throws a RecordError. */
  async #decode(record: StoredRecord): Promise<Value | undefined> {
    const { decode } = this.#definition
    const { schemas, ports } = this.#services
    try {
      while (decode !== undefined && !isDeletion(record) && !this.#schemaWaits.isStopped) {
        const decoded = await decodeRecord(schemas, decode, record, () => this.#births?.definitionsAt(record), this.#slicer)
        if (typeof decoded !== 'string') return decoded.value
        this.#schemaProblem = { message: `decode: ${decoded}`, atMs: ports.clock.realtime() }
        this.endPage()
        await this.#schemaWaits.sleep(SCHEMA_RETRY_MS)
      }
      return undefined
    } finally {
      this.#schemaProblem = undefined
    }
  }

  #block(reason: string): false {
    this.#status.failed('blocked', `an entry was refused; fix the cause, then pause and resume the connector: ${reason}`)
    return false
  }

  #assignKey(record: StoredRecord): void {
    const { key } = this.#definition
    record.keyHash = hashOf(key === undefined ? record.topic : fillTemplate(key, record, textOf))
  }

  #enqueue(record: StoredRecord): void {
    record.origin.start(record)
    this.#buffered++
    this.#bufferedBytes += record.sizeBytes
    record.forgetJson()
    const { key, sink } = this.#definition
    const lane = key === undefined && sink.keepsLogOrder === true ? 0 : record.keyHash % LANES
    this.#lanes[this.#journal !== undefined ? 0 : record.failure === undefined ? lane : LANES]?.push(record)
  }

  endPage(): void {
    if (this.#isRepeat) return
    const isBufferFull = this.freeBytes <= 0
    for (const lane of this.#lanes) lane.flushIfDue(isBufferFull)
  }

  lost(count: number, log: LogId): void {
    this.#lost += count
    this.#services.counters.lost.add(count)
    const { name } = this.#definition
    this.#services.logger.log('error', 'retention removed messages before a connector could forward them', { connector: name, log, count })
  }

  #finished(records: readonly StoredRecord[]): void {
    let written = 0
    for (const record of records) {
      record.origin.finish(record)
      if (!record.isRefused && !record.isSkipped) written++
      this.#deadLettersInARow = record.isRefused ? this.#deadLettersInARow + 1 : 0
      this.#bufferedBytes -= record.sizeBytes
    }
    this.#journal?.close()
    this.#buffered -= records.length
    this.#written += written
    this.#services.counters.written.add(written)
    if (this.freeBytes > this.#bufferedBytes) this.#reader.resume()
  }
}

function openSink(definition: SinkDefinition, services: RunServices, journal: BatchJournal | undefined): Sink {
  const { ports, logger, frame } = services
  return openAdaptive(definition.sink, definition.settings, {
    name: definition.name,
    cluster: frame.identity,
    kafka: services.kafka,
    kafkaClusterId: services.kafkaClusterId,
    clock: ports.clock,
    hashing: ports.hashing,
    logger,
    disk: ports.disk,
    fileAppends: services.fileAppends,
    backends: ports.backends,
    dialer: ports.sources.dialer,
    local: {
      scope: services.scopes.connector,
      publisher: services.publisher,
      messageBytesMax: services.messageBytesMax,
      encode: frame.encode,
    },
    table: journal && { journal, schemasOf: (record) => schemasOf(services.schemas, definition, record) },
    sql: (address, limits) => ports.sources.sqlWriter(address, limits),
    http: (limits) => ports.sources.http(limits),
  })
}

/** FNV-1a, cut to a small integer. */
function hashOf(key: string): number {
  const hash = fnv1a(key)
  return (hash ^ (hash >>> 15)) & 0x3fffffff
}
