// SPDX-License-Identifier: Apache-2.0
// An export that another node is reading. It keeps its current page, so that a read whose reply was lost can be repeated.
import { ProgressTimeout } from '#base/async/progress-timeout'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'

const IDLE_MS_MAX = 60_000
const EMPTY: Buffer = Buffer.alloc(0)

export class OpenExport {
  readonly #pages: AsyncGenerator<Buffer, void>
  readonly #timeout: ProgressTimeout
  #page = Promise.resolve({ start: 0, bytes: EMPTY })

  /** No page is empty. `onIdle` must close the export. */
  constructor(clock: Clock, pages: AsyncGenerator<Buffer, void>, onIdle: () => void) {
    this.#pages = pages
    this.#timeout = new ProgressTimeout(clock, IDLE_MS_MAX, onIdle)
  }

  /** The bytes from `offset` to the end of their page. Empty at the end. */
  async read(offset: number): Promise<Buffer> {
    this.#timeout.progressed()
    this.#page = this.#page.then(async (page) => {
      const end = page.start + page.bytes.length
      return offset === end ? { start: end, bytes: (await this.#pages.next()).value ?? EMPTY } : page
    })
    const { start, bytes } = await this.#page
    const at = offset - start
    if (at < 0 || at > bytes.length) throw new PlatformError(ERROR_CODES.invalid, 'a group export was read out of order')
    return bytes.subarray(at)
  }

  async close(): Promise<void> {
    this.#timeout.cancel()
    await this.#pages.return()
  }
}
