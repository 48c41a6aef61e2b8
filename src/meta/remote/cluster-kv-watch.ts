// SPDX-License-Identifier: Apache-2.0
// A watch that survives node failures by resuming on another node after the last revision it received.

import { Sleeper } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { KvRevision, KvWatch, KvWatchMessage, KvWatchRequest } from '#contract/client/kv-client'

const RETRY_DELAY_MS = 50

export class ClusterKvWatch implements KvWatch {
  readonly #request: KvWatchRequest
  readonly #open: (request: KvWatchRequest) => KvWatch
  readonly #failOver: () => void
  readonly #sleeper: Sleeper
  /** The last revision received; undefined until the starting revision is known. */
  #lastRevision: KvRevision | undefined
  #watch: KvWatch | undefined
  #closed = false

  constructor(request: KvWatchRequest, open: (request: KvWatchRequest) => KvWatch, failOver: () => void, clock: Clock) {
    this.#request = request
    this.#lastRevision = request.fromRevision === undefined ? undefined : request.fromRevision - 1
    this.#open = open
    this.#failOver = failOver
    this.#sleeper = new Sleeper(clock)
  }

  async next(): Promise<KvWatchMessage | undefined> {
    while (!this.#closed) {
      try {
        this.#watch ??= this.#open(
          this.#lastRevision === undefined ? this.#request : { ...this.#request, fromRevision: this.#lastRevision + 1 },
        )
        const message = await this.#watch.next()
        if (message === undefined || message.kind === 'compacted') {
          this.close()
          return message
        }
        this.#lastRevision = message.revision
        return message
      } catch (error) {
        if (!isPlatformError(error) || !FAILOVER_CODES.includes(error.code)) throw error
      }
      this.#watch?.close()
      this.#watch = undefined
      this.#failOver()
      if (!this.#closed) await this.#sleeper.sleep(RETRY_DELAY_MS)
    }
    return undefined
  }

  close(): void {
    this.#closed = true
    this.#watch?.close()
    this.#sleeper.wake()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<KvWatchMessage> {
    try {
      for (let message = await this.next(); message !== undefined; message = await this.next()) yield message
    } finally {
      this.close()
    }
  }
}

/** Errors that mean that the serving node is unavailable. */
const FAILOVER_CODES: readonly unknown[] = [
  ERROR_CODES.unreachable,
  ERROR_CODES.stopping,
  ERROR_CODES.notReady,
  ERROR_CODES.notLeader,
  ERROR_CODES.outcomeUnknown,
  ERROR_CODES.quotaExceeded,
]
