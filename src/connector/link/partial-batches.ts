// SPDX-License-Identifier: Apache-2.0
// Keeps the payloads that had arrived when a link's connection broke, so that the next connection sends only the rest (D-2883). They are
// named by the digest of the whole, because the sender builds the batch anew, possibly in another process.
import type { Clock } from '#base/port/clock'
import { BATCH_BYTES_MAX } from './batch-compression.ts'
import { ROUTES_MAX } from './routes.ts'

const BYTES_MAX = 2 * BATCH_BYTES_MAX
const COUNT_MAX = 1024
const AGE_MS_MAX = 3_600_000

/** The partial batches of one link. */
export interface KeptPayloads {
  list(): [digest: string, length: number][]
  take(digest: string): Buffer | undefined
  keep(digest: string, bytes: Buffer): void
}

interface Entry {
  readonly link: string
  readonly digest: string
  readonly bytes: Buffer
  readonly atMs: number
}

export class PartialBatches {
  readonly #clock: Pick<Clock, 'monotonic'>
  /** Oldest first. */
  #entries: Entry[] = []

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  of(link: string): KeptPayloads {
    const take = (digest: string): Buffer | undefined => {
      const at = this.#entries.findIndex((entry) => entry.link === link && entry.digest === digest)
      return at < 0 ? undefined : this.#entries.splice(at, 1)[0]?.bytes
    }
    return {
      take,
      list: () => {
        this.#evict()
        const own = this.#entries.filter((entry) => entry.link === link)
        return own.slice(-ROUTES_MAX).map(({ digest, bytes }) => [digest, bytes.length])
      },
      keep: (digest, bytes) => {
        take(digest)
        this.#entries.push({ link, digest, bytes, atMs: this.#clock.monotonic() })
        this.#evict()
      },
    }
  }

  #evict(): void {
    const oldestMs = this.#clock.monotonic() - AGE_MS_MAX
    this.#entries = this.#entries.filter(({ atMs }) => atMs >= oldestMs).slice(-COUNT_MAX)
    let total = this.#entries.reduce((sum, { bytes }) => sum + bytes.length, 0)
    while (total > BYTES_MAX) total -= this.#entries.shift()?.bytes.length ?? 0
  }
}
