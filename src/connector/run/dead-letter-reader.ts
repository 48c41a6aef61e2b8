// SPDX-License-Identifier: Apache-2.0
// Reads a connector's current dead letters: the newest entry per record id, unless the record has since been replayed. `dead-letters`
// describes the format.

import { requireKnown } from '#contract/client/confirmation'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MessageProperties } from '#contract/client/message-client'
import { PageReader } from '#contract/client/page-reader'
import { authorOf, type RecordAuthor } from '#contract/record/record-author'
import type { ShardStore } from '#messaging'
import { DLQ_PROPERTY, deadLetterTopic } from './dead-letters.ts'
import { isDurable } from './log-reader.ts'

export interface DeadLetter {
  /** The original record's id. */
  readonly id: string
  readonly topic: string
  readonly reason: string
  readonly refusedMs: number
  readonly payload: Buffer
  /** Includes the dlq-* properties, which `recordProperties` removes. */
  readonly headers: Buffer
  /** When the record was stored, ms since 1970. */
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
  readonly author?: RecordAuthor | undefined
}

type LetterStore = Pick<ShardStore, 'confirm' | 'extent' | 'logsOf' | 'read'>

export interface RecordLocation {
  readonly log: LogId
  readonly position: Position
}

export interface DeadLetterQuery {
  readonly limit: number
  /** Lists only the dead letters that were stored before this one. */
  readonly after?: RecordLocation | undefined
}

export interface DeadLetterPage<T> {
  readonly letters: readonly T[]
  readonly total: number
  /** The `after` of the next page; undefined on the last. */
  readonly next: RecordLocation | undefined
}

const byLocation = (a: RecordLocation, b: RecordLocation): number => a.log - b.log || a.position - b.position

/** Only the newest dead letters are indexed. Older ones appear as these are replayed. */
const LETTERS_MAX = 100_000
const PAGE_BYTES_MAX = 256 * 1024

export class DeadLetterReader {
  readonly #store: LetterStore
  readonly #decode: (headers: Buffer) => MessageProperties
  readonly #topic: string

  constructor(store: LetterStore, decode: (headers: Buffer) => MessageProperties, connector: string) {
    this.#store = store
    this.#decode = decode
    this.#topic = deadLetterTopic(connector)
  }

  /** The location of each dead letter by id, oldest first. */
  async locations(): Promise<ReadonlyMap<string, RecordLocation>> {
    const locations = new Map<string, RecordLocation>()
    await this.scan(new Map(), (letter, log, position) => {
      locations.delete(letter.id)
      if (!letter.isCarried) locations.set(letter.id, { log, position })
      if (locations.size > LETTERS_MAX) locations.delete(locations.keys().next().value as string)
    })
    return locations
  }

  /** Visits the dead letters and replay markers from `starts` on, in order. Resolves with the ends of the logs. */
  async scan(
    starts: ReadonlyMap<LogId, Position>,
    visit: (entry: { readonly id: string; readonly isCarried: boolean }, log: LogId, position: Position) => void,
  ): Promise<ReadonlyMap<LogId, Position>> {
    const logs = this.#store
      .logsOf(this.#topic)
      .filter(isDurable)
      .map(({ id }) => id)
    await requireKnown(this.#store, logs)
    const ends = new Map<LogId, Position>()
    for (const log of logs) {
      const { first, end } = this.#store.extent(log)
      ends.set(log, end)
      await this.#read(log, Math.max(first, starts.get(log) ?? 0), end, (letter, position) => {
        visit(letter, log, position)
        return true
      })
    }
    return ends
  }

  /** The newest first. They are read one at a time, because a thousand whole payloads may not fit in memory. */
  async page<T>({ limit, after }: DeadLetterQuery, excerptOf: (letter: DeadLetter) => T): Promise<DeadLetterPage<T>> {
    const all = [...(await this.locations()).values()].sort(byLocation)
    const rest = after === undefined ? all : all.filter((location) => byLocation(location, after) < 0)
    const shown = rest.slice(-limit).reverse()
    const letters: T[] = []
    for (const location of shown) {
      const letter = await this.letterAt(location)
      if (letter !== undefined) letters.push(excerptOf(letter))
    }
    return { letters, total: all.length, next: rest.length > limit ? shown.at(-1) : undefined }
  }

  /** Undefined when retention has removed it meanwhile. */
  async letterAt({ log, position: wanted }: RecordLocation): Promise<DeadLetter | undefined> {
    let found: DeadLetter | undefined
    await this.#read(log, wanted, wanted + 1, (letter, position) => {
      if (position === wanted) found = letter
      return false
    })
    return found
  }

  /** `visit` returns false when it has seen enough. */
  async #read(
    log: LogId,
    from: Position,
    end: Position,
    visit: (letter: DeadLetter & { readonly isCarried: boolean }, position: Position) => boolean,
  ): Promise<void> {
    for (let next = from; next < end; ) {
      const page = await this.#store.read({ log, from: next, filters: [this.#topic], bytesMax: PAGE_BYTES_MAX })
      const reader = new PageReader(page.batches)
      while (reader.next(next) && reader.record.position < end) {
        const { batch, topic, record } = reader
        if (topic !== this.#topic) continue
        const headers = Buffer.from(batch.bytes.subarray(record.headersStart, record.headersEnd))
        const payload = Buffer.from(batch.bytes.subarray(record.payloadStart, record.end))
        const letter = { ...readHeaders(this.#decode(headers), batch.appendTimeMs), payload, headers, author: authorOf(batch, record) }
        if (!visit(letter, record.position)) return
      }
      next = page.next
    }
  }
}

/** Our dlq-* properties come last; a record that was dead-lettered elsewhere has earlier ones. */
const ownIndex = ({ userProperties = [] }: MessageProperties): number =>
  userProperties.findLastIndex(([name]) => name === DLQ_PROPERTY.reason)

/** The original record's properties, without those added by dead-lettering. */
export function recordProperties({ userProperties = [], ...others }: MessageProperties): MessageProperties {
  const before = userProperties.slice(0, Math.max(0, ownIndex({ userProperties })))
  return { ...others, ...(before.length > 0 && { userProperties: before }) }
}

function readHeaders(
  properties: MessageProperties,
  refusedMs: number,
): Omit<DeadLetter, 'payload' | 'headers'> & { readonly isCarried: boolean } {
  const own = ownIndex(properties)
  const written = new Map(properties.userProperties?.slice(Math.max(0, own)))
  return {
    id: written.get(DLQ_PROPERTY.id) ?? '',
    topic: written.get(DLQ_PROPERTY.topic) ?? '',
    reason: written.get(DLQ_PROPERTY.reason) ?? '',
    refusedMs,
    timeMs: Number(written.get(DLQ_PROPERTY.timeMs) ?? refusedMs),
    qos: Number(written.get(DLQ_PROPERTY.qos) ?? 1),
    retain: written.get(DLQ_PROPERTY.retain) === 'true',
    isCarried: own === -1 && written.has(DLQ_PROPERTY.carried),
  }
}
