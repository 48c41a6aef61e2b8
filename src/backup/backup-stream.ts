// SPDX-License-Identifier: Apache-2.0
// Streams a backup. An open backup pins the node's files, so it closes when the reader disconnects or stops reading.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'

/** Socket buffers hide the progress of a slow reader for minutes (D-2924). */
const IDLE_MS_MAX = 600_000
const STALLED_MS = 60_000

export class BackupStream implements AsyncIterableIterator<Buffer> {
  readonly #clock: Clock
  readonly #chunks: AsyncGenerator<Buffer, void>
  #close: (() => Promise<void>) | undefined
  #timer: Timer | undefined
  /** Monotonic. Undefined while the reader waits for a chunk. */
  #idleSinceMs: number | undefined
  #isAborted = false

  /** `close` is called once, at the end. */
  constructor(clock: Clock, chunks: AsyncGenerator<Buffer, void>, close: () => Promise<void>) {
    this.#clock = clock
    this.#chunks = chunks
    this.#close = close
    this.#arm()
  }

  /** Whether the reader may be gone, so that another backup can take its place. */
  get isStalled(): boolean {
    return this.#idleSinceMs !== undefined && this.#clock.monotonic() - this.#idleSinceMs >= STALLED_MS
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async next(): Promise<IteratorResult<Buffer, undefined>> {
    this.#timer?.cancel()
    this.#idleSinceMs = undefined
    if (this.#isAborted || this.#close === undefined)
      throw new PlatformError(ERROR_CODES.stopping, 'the backup was aborted because its reader made no progress')
    const { value, done } = await this.#chunks.next().catch(async (error: unknown) => {
      await this.#end()
      throw error
    })
    if (done === true) {
      await this.#end()
      return { value: undefined, done }
    }
    this.#arm()
    return { value: value as Buffer, done: false }
  }

  async return(): Promise<IteratorResult<Buffer, undefined>> {
    this.#isAborted = true
    await this.#chunks.return()
    await this.#end()
    return { value: undefined, done: true }
  }

  #arm(): void {
    this.#idleSinceMs = this.#clock.monotonic()
    if (this.#close !== undefined) this.#timer = this.#clock.after(IDLE_MS_MAX, () => void this.return())
  }

  async #end(): Promise<void> {
    this.#timer?.cancel()
    const close = this.#close
    this.#close = undefined
    await close?.()
  }
}
