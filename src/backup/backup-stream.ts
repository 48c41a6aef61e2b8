// SPDX-License-Identifier: Apache-2.0
// Streams a backup. An open backup pins the node's files, so it closes when the reader disconnects or is idle for a minute.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'

const IDLE_MS_MAX = 60_000

export class BackupStream implements AsyncIterableIterator<Buffer> {
  readonly #clock: Clock
  readonly #chunks: AsyncGenerator<Buffer, void>
  #close: (() => Promise<void>) | undefined
  #timer: Timer | undefined

  /** `close` is called once, at the end. */
  constructor(clock: Clock, chunks: AsyncGenerator<Buffer, void>, close: () => Promise<void>) {
    this.#clock = clock
    this.#chunks = chunks
    this.#close = close
    this.#arm()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async next(): Promise<IteratorResult<Buffer, undefined>> {
    this.#timer?.cancel()
    if (this.#close === undefined)
      throw new PlatformError(ERROR_CODES.stopping, 'the backup was aborted because its reader was idle for a minute')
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
    await this.#chunks.return()
    await this.#end()
    return { value: undefined, done: true }
  }

  #arm(): void {
    if (this.#close !== undefined) this.#timer = this.#clock.after(IDLE_MS_MAX, () => void this.return())
  }

  async #end(): Promise<void> {
    this.#timer?.cancel()
    const close = this.#close
    this.#close = undefined
    await close?.()
  }
}
