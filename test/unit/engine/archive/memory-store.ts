// SPDX-License-Identifier: Apache-2.0
// An in-memory archive that counts requests and simulates realistic failures.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ByteRange, PackStore, PutOptions, StoredObject } from '#contract/client/pack-store'

type Call = 'put' | 'read' | 'list' | 'remove'

const unreachable = (what: string): PlatformError => new PlatformError(ERROR_CODES.unreachable, `the archive in memory ${what}`)

export class MemoryStore implements PackStore {
  readonly objects = new Map<string, Buffer>()
  /** Every range that was asked for: each is a request to S3. */
  reads: (ByteRange & { readonly name: string })[] = []
  /** The current and peak number of calls in flight. */
  inFlight = 0
  inFlightMax = 0
  /** Every call is refused. */
  isDown = false
  /** The number of upcoming puts and removals that succeed but report failure. */
  answersToLose = 0
  /** The number of upcoming puts that report failure, and take effect on `deliverLatePuts`. */
  putsToDelay = 0
  /** Each call waits for this first: a slow archive. */
  delay: ((call: Call) => Promise<void>) | undefined
  /** Each put then waits for this, and fails with it. */
  transmit: ((bytes: number, options: PutOptions) => Promise<void>) | undefined
  /** A larger put is refused; 0 is a full store. */
  putBytesMax = Number.POSITIVE_INFINITY
  /** Objects in one answer of `list`. */
  listedMax = 1000
  #late: (() => void)[] = []

  get packs(): readonly string[] {
    return [...this.objects.keys()].filter((name) => name.endsWith('.pack'))
  }

  get bytesRead(): number {
    return this.reads.reduce((sum, { length }) => sum + length, 0)
  }

  /** Calls hang from now on, until the returned function is called. */
  hang(): () => void {
    let release = (): void => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    this.delay = () => released
    return () => {
      this.delay = undefined
      release()
    }
  }

  deliverLatePuts(): void {
    for (const deliver of this.#late.splice(0)) deliver()
  }

  async put(name: string, parts: readonly Buffer[], options: PutOptions = {}): Promise<void> {
    const bytes = Buffer.concat(parts)
    await this.#arrive('put')
    if (this.transmit !== undefined) await this.transmit(bytes.length, options)
    if (bytes.length > this.putBytesMax) throw unreachable('does not take an object of this size')
    if (this.putsToDelay > 0) {
      this.putsToDelay--
      this.#late.push(() => this.objects.set(name, bytes))
      throw unreachable('has not answered in time')
    }
    this.objects.set(name, bytes)
    this.#answer()
  }

  async read(name: string, ranges: readonly ByteRange[]): Promise<readonly Buffer[]> {
    for (const { offset, length } of ranges) this.reads.push({ name, offset, length })
    await this.#arrive('read')
    const bytes = this.objects.get(name)
    if (bytes === undefined) throw new PlatformError(ERROR_CODES.notFound, `the archive in memory has no object ${name}`)
    return ranges.map(({ offset, length }) => {
      if (offset + length > bytes.length) throw new PlatformError(ERROR_CODES.dataDamaged, `the object ${name} ends too early`)
      return Buffer.from(bytes.subarray(offset, offset + length))
    })
  }

  async list(prefix: string, after = ''): Promise<readonly StoredObject[]> {
    await this.#arrive('list')
    return [...this.objects]
      .filter(([name]) => name.startsWith(prefix) && name > after)
      .map(([name, bytes]) => ({ name, bytes: bytes.length }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .slice(0, this.listedMax)
  }

  async remove(names: readonly string[]): Promise<void> {
    await this.#arrive('remove')
    for (const name of names) this.objects.delete(name)
    this.#answer()
  }

  async #arrive(call: Call): Promise<void> {
    this.inFlightMax = Math.max(this.inFlightMax, ++this.inFlight)
    try {
      await this.delay?.(call)
    } finally {
      this.inFlight--
    }
    if (this.isDown) throw unreachable('is down')
  }

  #answer(): void {
    if (this.answersToLose === 0) return
    this.answersToLose--
    throw unreachable('has lost its answer')
  }
}
