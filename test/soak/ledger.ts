// SPDX-License-Identifier: Apache-2.0
// The soak's accounting: what each producer was told about each message, and what each consumer received.
import { createHash } from 'node:crypto'

/** An `unknown` message was refused or never answered, and was not resent: it may be stored, but only once. */
export type Outcome = 'pending' | 'acknowledged' | 'unknown' | 'aborted'

/** The number of messages that each series had at one moment. */
export type Mark = ReadonlyMap<Series, number>

const PADDING_BYTES = 600
/** The consecutive messages that show that a memory topic is being delivered. */
const VOLATILE_RUN = 10

/** The consecutive messages of a compacted series that have the same key. */
const MESSAGES_PER_KEY = 25

/** How acknowledged messages may disappear: in a failure, as with `storage = "memory"`, or when a later one has the same key. */
export type Loss = 'volatile' | 'compacted'

/** The numbered messages of one producer to one topic, partition or queue. */
export class Series {
  readonly name: string
  readonly isVolatile: boolean
  readonly isCompacted: boolean
  readonly outcomes: Outcome[] = []

  constructor(name: string, loss?: Loss) {
    this.name = name
    this.isVolatile = loss === 'volatile'
    this.isCompacted = loss === 'compacted'
  }

  next(): Message {
    const sequence = this.outcomes.push('pending') - 1
    const settle = (outcome: Outcome): void => {
      this.outcomes[sequence] = outcome
    }
    return { key: String(this.keyOf(sequence)), payload: this.payloadOf(sequence), settle }
  }

  keyOf(sequence: number): number {
    return this.isCompacted ? Math.floor(sequence / MESSAGES_PER_KEY) : sequence
  }

  /** JSON that changes if anything rounds its integer or re-encodes its text. */
  payloadOf(sequence: number): string {
    const padding = createHash('shake128', { outputLength: PADDING_BYTES }).update(`${this.name} ${sequence}`).digest('base64')
    return `{"series":"${this.name}","sequence":${sequence},"id":9007199254740993,"text":"Größe 温度","padding":"${padding}"}`
  }
}

export interface Message {
  readonly key: string
  readonly payload: string
  settle(outcome: Outcome): void
}

/** A series under the topic or queue name by which a client knows it. */
export interface Route {
  readonly topic: string
  readonly series: Series
}

export interface Delivery {
  readonly topic: string
  readonly payload: string
  /** Identifies the stored record, such as by its offset. The same record may be delivered again. */
  readonly record?: string
  /** Whether the protocol permits this delivery to repeat an earlier one. */
  readonly mayRepeat?: boolean
}

interface Account extends Route {
  /** The record of each received sequence, in the order of first arrival. */
  readonly received: Map<number, string | undefined>
  /** No message below this sequence is owed. */
  owedFrom: number
}

/** What one consumer has received. */
export class Ledger {
  readonly name: string
  readonly #isOrdered: boolean
  readonly #accounts: ReadonlyMap<string, Account>
  readonly #violations: string[] = []
  readonly #ends = new Map<Series, number>()
  redeliveries = 0

  /** Messages before `from` are not owed, but are checked if they arrive. */
  constructor(name: string, routes: readonly Route[], { isOrdered, from }: { readonly isOrdered: boolean; readonly from?: Mark }) {
    this.name = name
    this.#isOrdered = isOrdered
    this.#accounts = new Map(
      routes.map(({ topic, series }) => [
        `${series.name} on ${topic}`,
        { topic, series, received: new Map(), owedFrom: from?.get(series) ?? 0 },
      ]),
    )
  }

  get deliveries(): number {
    return [...this.#accounts.values()].reduce((sum, { received }) => sum + received.size, 0)
  }

  /** The sequence after the highest that has arrived, for each series. */
  ends(): Mark {
    return new Map(this.#ends)
  }

  copy(name: string): Ledger {
    const copy = new Ledger(name, [...this.#accounts.values()], { isOrdered: this.#isOrdered })
    for (const [key, { received, owedFrom }] of this.#accounts)
      Object.assign(copy.#accounts.get(key) as Account, { received: new Map(received), owedFrom })
    return copy
  }

  receive({ topic, payload, record, mayRepeat = false }: Delivery): void {
    const [, name, number] = /^\{"series":"([^"]+)","sequence":(\d+)/.exec(payload) ?? []
    const key = `${name} on ${topic}`
    const account = this.#accounts.get(key)
    const sequence = Number(number)
    if (account?.series.outcomes[sequence] === undefined) this.report(`a foreign message on ${topic}: ${payload.slice(0, 80)}`)
    else if (payload !== account.series.payloadOf(sequence)) this.report(`${key}: ${sequence} was altered to ${payload}`)
    else if (!account.received.has(sequence)) {
      account.received.set(sequence, record)
      this.#ends.set(account.series, Math.max(sequence + 1, this.#ends.get(account.series) ?? 0))
    } else if (mayRepeat || (record !== undefined && record === account.received.get(sequence))) this.redeliveries++
    else this.report(`${key}: ${sequence} is duplicated`)
  }

  report(violation: string): void {
    this.#violations.push(`${violation} (${new Date().toISOString()})`)
  }

  /** Describes the messages before `mark` that are still owed. A volatile series owes an unbroken run after `mark` instead. */
  missing(mark: Mark): readonly string[] {
    return [...this.#accounts].flatMap(([key, account]) => {
      const { series, received } = account
      const end = mark.get(series) ?? 0
      if (series.isVolatile) return !mark.has(series) || hasRunFrom(account, end) ? [] : `${this.name}: ${key} has gaps since ${end}`
      const isOwed = (sequence: number): boolean =>
        !received.has(sequence) &&
        !isReplaced(account, sequence) &&
        ['pending', 'acknowledged'].includes(series.outcomes[sequence] as Outcome)
      while (account.owedFrom < end && !isOwed(account.owedFrom)) account.owedFrom++
      const owed = Array.from({ length: end - account.owedFrom }, (_, at) => account.owedFrom + at).filter(isOwed)
      return owed.length === 0 ? [] : `${this.name}: ${key} lacks ${owed.length} of ${end}, from ${owed[0]} to ${owed.at(-1)}`
    })
  }

  /** Names the series of which a message has arrived that was sent after `mark`. */
  receivedAfter(mark: Mark): readonly string[] {
    return [...this.#ends].flatMap(([series, end]) => (end > (mark.get(series) ?? 0) ? series.name : []))
  }

  /** Counts the received messages that compaction should have removed, if it has passed `mark`. */
  replacedBefore(mark: Mark): number {
    return [...this.#accounts.values()].flatMap((account) =>
      [...account.received.keys()].filter((sequence) => isReplaced(account, sequence, mark.get(account.series) ?? 0)),
    ).length
  }

  /** Everything that waiting cannot correct. */
  violations(): readonly string[] {
    const found = [...this.#violations]
    for (const [key, { series, received }] of this.#accounts) {
      let previous = -1
      for (const sequence of received.keys()) {
        const outcome = series.outcomes[sequence]
        if (outcome === 'aborted') found.push(`${key}: ${sequence} was aborted`)
        if (outcome !== 'acknowledged' || !this.#isOrdered) continue
        if (sequence < previous) found.push(`${key}: ${sequence} arrived after ${previous}`)
        previous = sequence
      }
    }
    return found.map((violation) => `${this.name}: ${violation}`)
  }
}

/** Whether a later message with the same key, and before `end`, was received. */
function isReplaced({ series, received }: Account, sequence: number, end = series.outcomes.length): boolean {
  for (let later = sequence + 1; later < end && series.keyOf(later) === series.keyOf(sequence); later++)
    if (received.has(later)) return true
  return false
}

function hasRunFrom({ series, received }: Account, start: number): boolean {
  let run = 0
  for (let sequence = start; sequence < series.outcomes.length && run < VOLATILE_RUN; sequence++) run = received.has(sequence) ? run + 1 : 0
  return run === VOLATILE_RUN
}
