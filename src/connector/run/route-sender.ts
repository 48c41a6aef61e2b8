// SPDX-License-Identifier: Apache-2.0
// Sends a link's routes of one priority. They share a `SinkRun`, so they keep the order of the logs, and no backlog of another priority
// delays them. Each route keeps its own offsets and origins, because an edit can regroup the routes (D-2210).

import { must } from '#base/assert'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { lifetimeBase } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import { LOST_LOG, type RetainedValue } from '#contract/client/meta-client'
import type { SinkDefinition } from '../definition/definition.ts'
import { BatchBuilder, payloadsStart } from '../link/batch-codec.ts'
import { BatchCompression } from '../link/batch-compression.ts'
import { type Offsets, PassedRecords, passedBeyond } from '../link/cursor.ts'
import type { LinkConnection } from '../link/link-connection.ts'
import type { RouteState } from '../link/link-state.ts'
import { LINK } from '../link/link-type.ts'
import { type Route, renamed } from '../link/routes.ts'
import { hasPassed } from '../sink/loop-detection.ts'
import { RecordError } from '../sink/record-error.ts'
import type { Refusal, Sink, SinkRecord, WriteOutcome } from '../sink/sink.ts'
import { parseTemplate } from '../sink/template.ts'
import { mayHold, type ReadStore } from './log-reader.ts'
import { retainedBefore } from './retained-before.ts'
import { RetainedInGaps } from './retained-in-gaps.ts'
import { type RunServices, SinkRun } from './sink-run.ts'
import { type Origin, StoredRecord } from './stored-record.ts'

const BATCH_BYTES = 2 * 1024 * 1024
/** The receiver lists the marks of retained messages one by one, so those beyond this number have none. */
const MARKED_RETAINED_MAX = 100_000
const RETRY_MS = 1_000
const UNTIL_WOKEN_MS = 3_600_000
/** One key keeps the records in one lane, and so in order. */
const ONE_KEY = parseTemplate('')

/** A connection that is ready for batches. */
export interface Session {
  readonly connection: LinkConnection
  /** The id of the receiving cluster. */
  readonly peer: string
}

export interface SenderOptions {
  /** Names the dead-letter topic. */
  readonly name: string
  readonly routes: readonly Route[]
  /** How long routes of priority 0 collect messages. */
  readonly batchMs: number
  readonly redact: SinkDefinition['redact']
  /** Whether the receiver is allowed to read the record. */
  readonly mayRead?: (record: StoredRecord) => boolean
  readonly session: () => Session | undefined
  /** The receiver has acknowledged a batch, or the retained messages are complete. */
  readonly progressed: () => void
}

/** One of the retained messages with which a route begins, or which fill a gap that retention has left. */
class InitialRecord extends StoredRecord {}

/** A route as it was when the sender began. */
interface SentRoute {
  readonly initial: RouteState
  readonly places: ReadonlyMap<LogId, Position>
  /** The reader starts where the slowest route is, so the others skip what they have sent. */
  readonly sent: PassedRecords
}

export class RouteSender implements Sink {
  readonly run: SinkRun
  readonly #index: number
  readonly #options: SenderOptions
  readonly #services: RunServices
  readonly #routes: readonly SentRoute[]
  readonly #sleeper: Sleeper
  readonly #compressions = new WeakMap<LinkConnection, BatchCompression>()
  /** By log: the start of the first gap whose retained messages are unacknowledged. Neither offsets nor floors may pass it. */
  readonly #openGaps = new Map<LogId, Position>()
  #needsRetained: boolean
  #unfinishedRetained = 0
  #isStopped = false

  /** `index` is that of the first route in `options.routes`, under which all batches are sent. */
  constructor(index: number, states: readonly RouteState[], options: SenderOptions, services: RunServices) {
    const { name, routes, batchMs, redact, mayRead } = options
    this.#index = index
    this.#options = options
    this.#services = services
    this.#routes = states.map((initial) => ({
      initial,
      places: new Map(initial.places),
      sent: new PassedRecords([initial, ...(initial.passed ?? [])]),
    }))
    this.#needsRetained = states.some(({ needsRetained }) => needsRetained)
    this.#sleeper = new Sleeper(services.ports.clock)
    const definition: SinkDefinition = {
      ...{
        name,
        redact,
        filters: states.map(({ filter }) => filter),
        settings: undefined,
        defects: [],
        decode: undefined,
        compute: undefined,
      },
      ...{ elementsOf: undefined, key: ONE_KEY, start: 'latest', rate: Number.POSITIVE_INFINITY },
      sink: { ...LINK, open: () => this },
      batch: { ...LINK.batch(undefined), bytes: BATCH_BYTES, waitMs: routes[index]?.priority === 0 ? batchMs : 0 },
      accepts: (record) =>
        record.publisher !== services.publisher && !this.#wasSent(record as StoredRecord) && mayRead?.(record as StoredRecord) !== false,
    }
    const readStore = this.#withGapsFilled(services.readStore ?? services.store)
    this.run = new SinkRun(definition, this.#startOffsets(), { ...services, readStore, catchUp: undefined })
  }

  get states(): readonly RouteState[] {
    const offsets = this.run.offsets()
    return this.#routes.map((route) => {
      const { initial } = route
      const places: Offsets = offsets
        .filter(([log]) => this.#reads(route, log))
        .map(([log, next]) => [log, Math.max(this.#beforeOpenGap(log, next), route.places.get(log) ?? 0)])
      return {
        ...initial,
        places,
        passed: passedBeyond(places, initial.passed),
        needsRetained: initial.needsRetained && this.#needsRetained,
      }
    })
  }

  start(): void {
    if (this.#needsRetained) void this.#sendRetained()
    else this.run.start()
  }

  /** Called when a session has begun. */
  wake(): void {
    this.#sleeper.wake()
    this.run.wake()
  }

  /** The connection must have ended, or be without a batch of this route. */
  stop(): Promise<void> {
    this.#isStopped = true
    this.#sleeper.wake()
    return this.run.stop()
  }

  // ---- Sink

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const refused: Refusal[] = []
    let count = 0
    const retry = (reason: string): WriteOutcome => ({ kind: 'retry', reason, ...(count > 0 && { taken: { count, refused } }) })
    while (count < records.length) {
      // A hub stops its senders with each connection. The acknowledged batches must reach the offsets, or they would be sent again.
      if (this.#isStopped) return count === 0 ? { kind: 'stopped' } : retry('the connection has ended')
      const session = this.#options.session()
      const round = session && (await this.#transfer(session, records, count))
      if (session === undefined) await this.#sleeper.sleep(UNTIL_WOKEN_MS)
      else if (typeof round === 'string') return retry(`the other side cannot store messages: ${round}`)
      else if (round !== undefined) {
        // A denied topic says nothing about the route's other topics, so refusals must not block it.
        for (const refusal of round.refused) refused.push({ ...refusal, isUnsent: true })
        count = round.end
        this.#options.progressed()
      }
    }
    return { kind: 'done', refused }
  }

  async close(): Promise<void> {}

  /** Queues the retained messages that a page lacks ahead of its records, which keeps each topic in order. */
  #withGapsFilled(store: ReadStore): ReadStore {
    const gaps = new RetainedInGaps({ ...this.#services, clock: this.#services.ports.clock })
    const read: ReadStore['read'] = async (request) => {
      const { log, from } = request
      const page = await store.read(request)
      let count = 0
      for await (const values of gaps.missingFrom(request, page)) {
        if (this.#isStopped) break
        for (const value of values.filter(({ position, topic }) => !this.#routeOf(topic).sent.has(log, position, topic)))
          void this.run.take(this.#recordOf(value, count++ < MARKED_RETAINED_MAX))
        if (count > 0 && this.#unfinishedRetained > 0) this.#openGaps.set(log, this.#beforeOpenGap(log, from))
        await this.#endRetainedPage()
      }
      return page
    }
    return {
      read,
      lineage: store.lineage,
      ...(store.idlePollMs !== undefined && { idlePollMs: store.idlePollMs }),
      logs: () => store.logs(),
      describe: (log) => store.describe(log),
      extent: (log) => store.extent(log),
      heldBack: (log) => store.heldBack?.(log) ?? 0,
      onceGrown: (listener) => store.onceGrown?.(listener),
    }
  }

  #beforeOpenGap(log: LogId, position: Position): Position {
    return Math.min(position, this.#openGaps.get(log) ?? position)
  }

  #startOffsets(): Offsets {
    const logs = new Set(this.#routes.flatMap(({ places }) => [...places.keys()]))
    const startIn = (log: LogId): Position =>
      Math.min(...this.#routes.filter((route) => this.#reads(route, log)).map(({ places }) => places.get(log) ?? 0))
    return Array.from(logs, (log) => [log, startIn(log)])
  }

  #reads({ initial, places }: SentRoute, log: LogId): boolean {
    const description = this.#services.store.describe(log)
    return places.has(log) || description === undefined || mayHold(description, [initial.filter])
  }

  /** Only a replayed dead letter can be of another sender's route, and it has no offset or origin. */
  #routeOf(topic: string): SentRoute {
    const routes = this.#routes
    return must(
      routes.length === 1 ? routes[0] : routes.find(({ initial }) => matches(initial.filter, topic)),
      'a record was read for a route',
    )
  }

  #wasSent(record: StoredRecord): boolean {
    const { topic, origin, position } = record
    return !(record instanceof InitialRecord) && this.#routeOf(topic).sent.has(origin.log, position, topic)
  }

  /** Sends one batch, beginning at `start`. Resolves with undefined if the connection ended, and with the receiver's reason for a retry. */
  async #transfer({ connection, peer }: Session, records: readonly SinkRecord[], start: number) {
    const { ports } = this.#services
    const compression = this.#compressions.get(connection) ?? new BatchCompression(ports.compression)
    this.#compressions.set(connection, compression)
    const builder = new BatchBuilder()
    const refused: Refusal[] = []
    const sent: number[] = []
    let end = start
    for (; end < records.length && builder.takes((records[end] as SinkRecord).payload); end++) {
      try {
        if (this.#add(builder, records[end] as StoredRecord, peer)) sent.push(end)
      } catch (error) {
        if (!(error instanceof RecordError)) throw error
        refused.push({ index: end, reason: error.message })
      }
    }
    const priority = this.#options.routes[this.#index]?.priority ?? 0
    if (sent.length === 0) return { end, refused }
    const content = builder.build()
    const batch = await compression.deflateResumable(content, payloadsStart(content), ports.hashing)
    const ack = await connection.transfer(this.#index, priority, batch)
    if (ack === undefined || ack.retry !== undefined) return ack?.retry
    for (const [at, reason] of new Map(ack.refused)) if (at < sent.length) refused.push({ index: sent[at] as number, reason })
    return { end, refused }
  }

  /** Skips a message that has expired, or that came through the receiver. */
  #add(builder: BatchBuilder, record: StoredRecord, peer: string): boolean {
    const { payload, properties, qos, retain, timeMs, expiryMs = 0 } = record
    const nowMs = lifetimeBase(this.#services.ports.clock, expiryMs)
    if ((expiryMs !== 0 && expiryMs <= nowMs) || hasPassed(properties, peer)) return false
    // A replay bypasses `accepts`, and the permission may have been revoked since.
    if (record.origin.isReplay === true && this.#options.mayRead?.(record) === false)
      throw new RecordError('the ACL rules do not let the site read the topic')
    const input = record.input && { ...record.input, source: `${record.input.source}/${this.#routeOf(record.topic).initial.id}` }
    if (input !== undefined) input.floor = this.#beforeOpenGap(record.origin.log, input.floor)
    const topic = renamed(this.#options.routes, record.topic)
    const lifetimeMs = expiryMs === 0 ? 0 : Math.ceil(expiryMs - nowMs)
    builder.add({
      input,
      topic,
      payload,
      properties,
      qos,
      retain,
      isInitial: record instanceof InitialRecord,
      timeMs: Math.floor(timeMs),
      lifetimeMs,
    })
    return true
  }

  /** The logs are read once the last retained message is queued, which keeps each topic in order. */
  async #sendRetained(): Promise<void> {
    for (const route of this.#routes.filter(({ initial }) => initial.needsRetained))
      while (!this.#isStopped && !(await this.#enqueueRetained(route))) await this.#sleeper.sleep(RETRY_MS)
    if (!this.#isStopped) this.run.start()
    while (!this.#isStopped && this.#unfinishedRetained > 0) await this.#sleeper.sleep(UNTIL_WOKEN_MS)
    if (this.#isStopped) return
    this.#needsRetained = false
    this.#options.progressed()
  }

  /** False if it must be repeated. */
  async #enqueueRetained({ initial: { filter }, places }: SentRoute): Promise<boolean> {
    const { ports, store, retained } = this.#services
    let count = 0
    try {
      for await (const values of retainedBefore({ clock: ports.clock, store, retained }, [filter], places)) {
        for (const value of values) void this.run.take(this.#recordOf(value, count++ < MARKED_RETAINED_MAX))
        await this.#endRetainedPage()
        if (this.#isStopped) break
      }
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return false
    }
  }

  /** Waits while the buffer is full. */
  async #endRetainedPage(): Promise<void> {
    this.run.endPage()
    while (!this.#isStopped && this.run.freeBytes <= 0 && this.#unfinishedRetained > 0) await this.#sleeper.sleep(UNTIL_WOKEN_MS)
  }

  #recordOf(value: RetainedValue, isMarked: boolean): StoredRecord {
    const { log, position, topic, payload, headers, storedAtMs: timeMs } = value
    // A recovery gives the retained messages of all lost logs one log id, in which positions are not unique.
    const isUnique = log !== LOST_LOG
    const origin: Origin = {
      log,
      ...(isMarked && isUnique && { finishedUpTo: 0 }),
      start: () => void this.#unfinishedRetained++,
      finish: () => {
        if (--this.#unfinishedRetained > 0) return
        this.#openGaps.clear()
        this.#sleeper.wake()
      },
    }
    return new InitialRecord(this.#services.frame, origin, position, topic, payload, headers, { ...value, timeMs, retain: true })
  }
}
