// SPDX-License-Identifier: Apache-2.0
// Reads the intake objects of one archive. Limits are per archive, so a hung store blocks no other.
//
// An object holds the batches of many logs, whose readers ask for it at about the same time. Each object therefore has one request in
// flight, and the ranges that are wanted meanwhile form the next.
import { Semaphore } from '#base/async/semaphore'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ByteRange } from '#contract/client/pack-store'
import { coalesce, type Extents, mergeExtents, sliceOf } from './extents.ts'

const REQUESTS_MAX = 16

export interface IntakeSource {
  cached(name: string): Extents
  /** Reads the ranges from the store, and caches them. */
  fetch(name: string, ranges: readonly ByteRange[]): Promise<Extents>
}

interface Request {
  /** Undefined once the request has started. */
  wanted: (readonly ByteRange[])[] | undefined
  readonly extents: Promise<Extents>
}

export class IntakeReader {
  readonly #clock: Clock
  readonly #source: IntakeSource
  readonly #slots = new Semaphore(REQUESTS_MAX)
  /** The newest request for each object. */
  readonly #requests = new Map<string, Request>()

  constructor(clock: Clock, source: IntakeSource) {
    this.#clock = clock
    this.#source = source
  }

  /** Resolves with extents that include the ranges. Rejects as `PackStore.read` does. */
  read(name: string, ranges: readonly ByteRange[]): Promise<Extents> {
    const previous = this.#requests.get(name)
    if (previous?.wanted !== undefined) {
      previous.wanted.push(ranges)
      return previous.extents
    }
    const wanted = [ranges]
    const start = (known: Extents): Promise<Extents> => {
      request.wanted = undefined
      return this.#fetchMissing(name, wanted.flat(), known)
    }
    const turn = previous?.extents ?? new Promise<Extents>((resolve) => this.#clock.endOfTurn(() => resolve([])))
    const extents = turn
      .then((known) => this.#slots.run(() => start(known)))
      .finally(() => {
        if (this.#requests.get(name) === request) this.#requests.delete(name)
      })
    const request: Request = { wanted, extents }
    this.#requests.set(name, request)
    return extents
  }

  async #fetchMissing(name: string, ranges: readonly ByteRange[], previous: Extents): Promise<Extents> {
    const known = mergeExtents(previous, this.#source.cached(name))
    const missing = ranges.filter((range) => sliceOf(known, range) === undefined)
    try {
      return missing.length === 0 ? known : mergeExtents(known, await this.#source.fetch(name, coalesce(missing)))
    } catch (error) {
      // Fail fast, or each queued request would wait out the store's timeout in turn.
      if (isPlatformError(error, ERROR_CODES.unreachable)) this.#slots.refuseWaiting(error)
      throw error
    }
  }
}
