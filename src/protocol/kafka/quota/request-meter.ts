// SPDX-License-Identifier: Apache-2.0
// Charges one request to its client's quotas, and throttles the connection when a quota is exceeded.
import type { Caller, RequestQuota } from '../service.ts'
import type { ClientQuotas, Limits, QuotaKind } from './client-quotas.ts'

const PRODUCE_KEY = 0
/** Fetch and ShareFetch. */
const FETCH_KEYS: readonly number[] = [1, 78]
/** One percent of a second. */
const PERCENT_MS = 10

export class RequestMeter implements RequestQuota {
  readonly #quotas: ClientQuotas
  readonly #limits: Limits
  readonly #connection: Pick<Caller, 'throttle'>
  readonly #apiKey: number
  #throttleMs = 0

  constructor(quotas: ClientQuotas, limits: Limits, connection: Pick<Caller, 'throttle'>, apiKey: number) {
    this.#quotas = quotas
    this.#limits = limits
    this.#connection = connection
    this.#apiKey = apiKey
  }

  /** The longest pause that this request has caused. */
  get throttleMs(): number {
    return this.#throttleMs
  }

  get fetchBytesMax(): number {
    return this.#limits.get('consumer_byte_rate')?.perSecond ?? Number.POSITIVE_INFINITY
  }

  /** `busyMs` is how long the request has held the event loop. */
  chargeRequest(bytes: number, busyMs: number): void {
    if (this.#apiKey === PRODUCE_KEY) this.#charge('producer_byte_rate', bytes)
    this.#charge('request_percentage', busyMs / PERCENT_MS)
  }

  chargeResponse(pieces: readonly Buffer[]): void {
    if (!FETCH_KEYS.includes(this.#apiKey)) return
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0)
    this.#charge('consumer_byte_rate', bytes)
  }

  admitsMutation(): boolean {
    return this.#charge('controller_mutation_rate', 0) === 0
  }

  chargeMutation(partitions: number): void {
    this.#charge('controller_mutation_rate', partitions)
  }

  #charge(kind: QuotaKind, amount: number): number {
    const limit = this.#limits.get(kind)
    const pauseMs = limit === undefined ? 0 : this.#connection.throttle(this.#quotas.charge(limit, amount))
    this.#throttleMs = Math.max(this.#throttleMs, pauseMs)
    return pauseMs
  }
}
