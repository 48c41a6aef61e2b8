// SPDX-License-Identifier: Apache-2.0
// Publishes and reads messages for the admin API, on the clients' logs but without a session.

import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isValidTopic } from '#base/topic-filter'
import { requireKnown } from '#contract/client/confirmation'
import type { AppendOutcome, LogId, Position } from '#contract/client/engine-client'
import type { MessageClient, MessagePage, NewMessage, ReadStart } from '#contract/client/message-client'
import { readLimit } from '#contract/client/stripe-lineage'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { type OutgoingMessage, type ShardStore, SYSTEM_UID } from '#messaging'
import { type ClientScope, NOT_RETAINED } from '../client/client-scope.ts'
import { byStoredTime, decodePositions, type Entry, encodePositions, entryOf, fittingCount, type Positions } from './message-page.ts'

/** Maximum bytes read per log for one page. */
const READ_BYTES_MAX = 1024 * 1024
/** The number of trailing records searched first for the newest messages. It grows eightfold per attempt. */
const NEWEST_SPAN = 256

/** Bounds the messages that wait behind a lookup, whose callers may have left. It has room for the largest bulk publish. */
const WAITING_BYTES_MAX = 40 * 1024 * 1024
/** What a waiting message counts besides its content, so that empty ones are bounded too. */
const WAITER_BYTES = 1024

const AUTHOR = Object.freeze({ clientId: undefined, address: 'admin API' })

interface PageRequest {
  readonly filter: string
  readonly limit: number
  readonly payloadBytesMax: number
}

interface Reading {
  readonly messages: readonly Entry[]
  readonly next: Position
}

export class OperatorMessages implements MessageClient {
  readonly #scope: ClientScope
  readonly #store: ShardStore
  readonly #clock: Clock
  readonly #share: LoopShare
  readonly #levelsMax: () => number
  #lastTurn: Promise<unknown> | undefined
  #waitingBytes = 0

  constructor(scope: ClientScope, store: ShardStore, clock: Clock, levelsMax: () => number) {
    this.#scope = scope
    this.#store = store
    this.#clock = clock
    this.#share = new LoopShare(clock)
    this.#levelsMax = levelsMax
  }

  async publish(message: NewMessage): Promise<void> {
    const { topic, retain, payload } = message
    const problem = this.#validateTopic(topic)
    if (problem !== undefined) throw new PlatformError(ERROR_CODES.invalid, problem)
    // Deleting a retained message frees space, so an alarm does not prevent it.
    const refusal =
      retain && payload.length === 0 ? undefined : (this.#scope.refusal() ?? (retain ? this.#scope.metadataRefusal() : undefined))
    if (refusal !== undefined) throw new PlatformError(ERROR_CODES.quotaExceeded, `the message was not stored: ${refusal}; try again`)
    if (this.#waitingBytes >= WAITING_BYTES_MAX)
      throw new PlatformError(
        ERROR_CODES.quotaExceeded,
        'the message was not stored: too many wait for the quota of retained messages to be checked; try again',
      )
    const outgoing = this.#outgoing(message)
    const bytes = payload.length + outgoing.headers.length
    this.#scope.charge(1, payload.length, bytes)
    const lookup = retain && payload.length > 0 ? this.#scope.prepareRetained(this.#scope.target(topic), payload.length) : undefined
    if (lookup !== undefined || this.#lastTurn !== undefined) await this.#takeTurn(lookup, WAITER_BYTES + topic.length + bytes)
    const outcome = await new Promise<AppendOutcome>((resolve) => {
      this.#scope.submit(outgoing, { published: (_tag, how) => resolve(how) }, 0)
    })
    if (outcome === NOT_RETAINED)
      throw new PlatformError(
        ERROR_CODES.quotaExceeded,
        "the message was not stored: a limit on retained messages is reached (mqtt.retained_max_…, or the tenant's quota retained)",
      )
    if (outcome.kind === 'rejected' && outcome.reason === 'invalid') throw new PlatformError(ERROR_CODES.invalid, outcome.problem)
    if (outcome.kind === 'rejected')
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the message was not stored: ${outcome.problem ?? outcome.reason}; try again`)
    if (outcome.kind === 'unknown') throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the message may or may not be stored')
  }

  /** Keeps the order of submissions while one of them waits for a lookup. Lookups overlap, so their timeouts do not add up. */
  async #takeTurn(lookup: Promise<void> | undefined, bytes: number): Promise<void> {
    // A turn has no value, which would keep those of all earlier turns in memory.
    const turn = Promise.allSettled([this.#lastTurn, lookup]).then(() => {})
    this.#lastTurn = turn
    this.#waitingBytes += bytes
    await turn
    this.#waitingBytes -= bytes
    if (this.#lastTurn === turn) this.#lastTurn = undefined
  }

  isStored({ topic, qos, retain }: NewMessage): boolean {
    const target = this.#scope.target(topic)
    return retain || target.logFor(Math.min(qos, target.maxQos)) !== target.transient
  }

  validate(message: NewMessage): string | undefined {
    return this.#validateTopic(message.topic) ?? this.#scope.precheck(this.#outgoing(message))
  }

  #outgoing({ topic, qos, retain, payload, expirySeconds, properties, publisher = SYSTEM_UID }: NewMessage): OutgoingMessage {
    const expiryMs = expirySeconds === undefined ? 0 : this.#clock.realtime() + expirySeconds * 1000
    const headers = encodeMessageProperties(properties)
    const sender = { publisher, sequence: -1, author: AUTHOR }
    return { topic, qos, qosFloor: 0, retain, mustRetain: retain, expiryMs, headers, payload, ...sender }
  }

  #validateTopic(topic: string): string | undefined {
    return topic.startsWith('$') || !isValidTopic(topic, this.#levelsMax()) ? `'${topic}' is no topic that can be published to` : undefined
  }

  async read(filter: string, start: ReadStart, limit: number, payloadBytesMax: number): Promise<MessagePage> {
    const page = { filter, limit, payloadBytesMax }
    const logs = this.#store.logsOf(filter).map(({ id }) => id)
    await requireKnown(this.#store, logs)
    const positions: Positions = new Map()
    if (start.kind !== 'newest') for (const log of logs) positions.set(log, await this.#placeOf(log, filter, start))
    const messages = start.kind === 'newest' ? await this.#readAllNewest(logs, positions, page) : await this.#readInOrder(positions, page)
    return { messages, next: encodePositions(positions) }
  }

  async #readAllNewest(logs: readonly LogId[], positions: Positions, page: PageRequest): Promise<Entry[]> {
    const found: Entry[] = []
    for (const log of logs) {
      const { messages, next } = await this.#readNewest(log, page)
      found.push(...messages)
      positions.set(log, next)
      keepNewest(found.sort(byStoredTime), page.limit)
      await this.#share.enter()
    }
    return found
  }

  /** Advances `positions`. Each round reads the logs whose barriers the previous one has lifted, and its messages follow that one's. */
  async #readInOrder(positions: Positions, page: PageRequest): Promise<Entry[]> {
    const reader = { position: (log: LogId) => positions.get(log) ?? Number.POSITIVE_INFINITY, filters: () => [page.filter] }
    const limits = new Map<LogId, Position>()
    const lifted = () =>
      [...positions]
        .map(([log, from]) => ({ log, from, until: readLimit(this.#store.lineage, log, reader) }))
        .filter(({ log, from, until }) => from < until && from >= (limits.get(log) ?? 0))
    const found: Entry[] = []
    for (let round = lifted(); round.length > 0; round = lifted()) {
      const earlier = found.length
      for (const { log, from, until } of round) {
        const { messages, next } = await this.#readFrom(log, from, page)
        limits.set(log, until)
        positions.set(log, Math.min(next, until))
        found.push(...[...found.splice(earlier), ...messages.filter(({ offset }) => offset < until)].sort(byStoredTime))
        for (const left of found.splice(fittingCount(found, page.limit)).reverse()) positions.set(left.log, left.offset)
        await this.#share.enter()
      }
    }
    return found
  }

  async #placeOf(log: LogId, filter: string, start: Exclude<ReadStart, { readonly kind: 'newest' }>): Promise<Position> {
    switch (start.kind) {
      case 'earliest':
        return 0
      case 'offset':
        return start.offset
      case 'time':
        return await this.#store.positionAt(log, start.timeMs, filter)
      case 'after':
        return decodePositions(start.cursor).get(log) ?? 0
    }
  }

  async #readFrom(log: LogId, from: Position, { filter, limit, payloadBytesMax }: PageRequest): Promise<Reading> {
    const request = { log, from, filters: [filter], bytesMax: READ_BYTES_MAX, recordsMax: limit, withHistory: true }
    const { batches, next } = await this.#store.read(request)
    const messages = await this.#entriesOf(log, batches, payloadBytesMax)
    const beyond = messages[limit]
    return { messages: messages.slice(0, limit), next: beyond?.offset ?? next }
  }

  /** The last messages of a log: looks further and further back until there are enough. */
  async #readNewest(log: LogId, { filter, limit, payloadBytesMax }: PageRequest): Promise<Reading> {
    const { first, end } = this.#store.extent(log)
    for (let span = Math.max(NEWEST_SPAN, limit); ; span *= 8) {
      const from = Math.max(first, end - span)
      let messages: Entry[] = []
      let isFull = false
      let next = from
      while (next < end) {
        const reading = await this.#store.read({ log, from: next, filters: [filter], bytesMax: READ_BYTES_MAX, withHistory: true })
        messages = messages.concat(await this.#entriesOf(log, reading.batches, payloadBytesMax))
        if (keepNewest(messages, limit)) isFull = true
        next = reading.next
        if (reading.atEnd) break
      }
      if (isFull || messages.length >= limit || from === first) return { messages, next }
    }
  }

  async #entriesOf(log: LogId, batches: readonly RecordBatch[], payloadBytesMax: number): Promise<readonly Entry[]> {
    const cursor = new RecordCursor()
    const entries: Entry[] = []
    const described = this.#store.describe(log) ?? { id: log }
    for (const batch of batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        entries.push(entryOf(described, batch, cursor, payloadBytesMax))
        await this.#share.enter()
      }
    }
    return entries
  }
}

/** Drops the oldest entries until the rest fit on a page. True when it dropped any. */
const keepNewest = (entries: Entry[], limit: number): boolean =>
  entries.splice(0, entries.length - fittingCount(entries.toReversed(), limit)).length > 0
