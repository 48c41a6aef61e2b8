// SPDX-License-Identifier: Apache-2.0
// The limits on the work for one store. Each store has its own, so that one that hangs holds up no other.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { Slots } from '#base/pace/slots'
import type { ByteRange, PackStore } from '#contract/client/pack-store'
import type { PackMetrics } from '../pack-metrics.ts'

const MIB = 1024 * 1024
/** Each session waits with one read at most. */
const READS_WAITING_MAX = 100_000
const EXPECTED_WAITING_MAX = 1024
/** Large windows that are fetched on a guess at a time. Requests that a reader waits for queue behind them, and a reader may want no more than its first page. */
const LARGE_GUESSES_MAX = 2
const LARGE_BYTES = 2 * MIB

export class StoreLane {
  readonly #store: PackStore
  readonly #metrics: PackMetrics
  readonly #requests = new Slots(24, { bytesMax: 24 * MIB })
  /** Apart from the others: local records wait for a confirmation before they make room. */
  readonly #confirmations = new Slots(4)
  /** Reads, by the bytes of the cells that they hold. */
  readonly #reads = new Slots(64, { bytesMax: 32 * MIB })
  /** Packs that are fetched before a reader comes to them. */
  readonly #expected = new Slots(16)
  #largeGuessCount = 0
  #closedBy: Error | undefined

  constructor(store: PackStore, metrics: PackMetrics) {
    this.#store = store
    this.#metrics = metrics
  }

  /** Readers wait for their turn, and nothing should be fetched on a guess. */
  get isBusy(): boolean {
    return this.#reads.waitingCount > 0 || this.#expected.waitingCount >= EXPECTED_WAITING_MAX
  }

  request(name: string, range: ByteRange): Promise<Buffer> {
    return this.#requests.run(() => this.#ask(name, range), { bytes: range.length })
  }

  requestUrgently(name: string, range: ByteRange): Promise<Buffer> {
    return this.#confirmations.run(() => this.#ask(name, range))
  }

  async admitRead<T>(bytes: number, read: () => Promise<T>): Promise<T> {
    if (this.#reads.waitingCount >= READS_WAITING_MAX)
      throw new PlatformError(ERROR_CODES.unreachable, `${READS_WAITING_MAX} reads wait for the archive already; try again later`)
    return await this.#reads.run(read, { bytes })
  }

  admitExpected(fetch: () => Promise<void>): Promise<void> {
    return this.#expected.run(fetch)
  }

  /** Fetches so many bytes on a guess. False, without fetching, when there is more urgent work. */
  async guess(bytes: number, fetch: () => Promise<void>): Promise<boolean> {
    const large = bytes >= LARGE_BYTES ? 1 : 0
    if (this.isBusy || this.#largeGuessCount + large > LARGE_GUESSES_MAX) return false
    this.#largeGuessCount += large
    await fetch().finally(() => {
      this.#largeGuessCount -= large
    })
    return true
  }

  /** What waits, and every later request, rejects with the error. */
  close(error: Error): void {
    this.#closedBy = error
    this.#refuseWaiting(error)
  }

  #refuseWaiting(error: Error): void {
    for (const slots of [this.#requests, this.#confirmations, this.#reads, this.#expected]) slots.refuseWaiting(error)
  }

  async #ask(name: string, { offset, length }: ByteRange): Promise<Buffer> {
    if (this.#closedBy !== undefined) throw this.#closedBy
    this.#metrics.requests.add(1)
    try {
      const [bytes] = await this.#store.read(name, [{ offset, length }])
      this.#metrics.bytes.add(length)
      return bytes as Buffer
    } catch (error) {
      this.#metrics.failures.add(1)
      // Otherwise a thousand readers would wait for the time limit of the store one after the other.
      if (isPlatformError(error, ERROR_CODES.unreachable)) this.#refuseWaiting(error)
      throw error
    }
  }
}
