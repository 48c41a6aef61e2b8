// SPDX-License-Identifier: Apache-2.0
// Collects replayable batches in memory and stores them in bulk (D-3600). The Raft log already holds them durably, and one write to the
// store costs about as much as a hundred rows.
//
// Readers cannot tell: every read merges the rows that the store may lack. Any other write takes the collected rows along, so the store
// still holds a prefix of all batches, and a synced write still makes all earlier ones durable.

import { must } from '#base/assert'
import { poll } from '#base/async/poller'
import type { Component } from '#base/component'
import type { Timer } from '#base/port/clock'
import { ForwardingKv } from '#base/port/forwarding-kv'
import type { Kv, KvIterator, KvOperation, KvPair, KvRange, KvWriteOptions, SalvageIterator } from '#base/port/kv'
import type { Ports } from '#base/port/ports'

const LINGER_MS = 200
/** The budget of the rows that the store lacks. Every scan of the prefix visits them all. */
const BYTES_MAX = 512 * 1024
const ROW_OVERHEAD_BYTES = 256
const SCAN_LIMIT = 1000
const UNSYNCED = { sync: false } as const

/** The rows of one write to the store, by key in Latin-1, which sorts as the bytes do. */
class Layer {
  readonly rows = new Map<string, KvOperation>()
  bytes = 0
  next: Layer | undefined
}

export class WriteBehindKv extends ForwardingKv implements Component {
  readonly name = 'write-behind'
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #prefix: number
  /** The layer that collects rows. */
  #open = new Layer()
  /** The first layer that the store may lack. A read keeps the chain from here on, and so sees what is written while it runs. */
  #oldest = this.#open
  #bytes = 0
  /** The write of the last closed layer. Later writes wait for it, because the store may apply concurrent ones in any order. */
  #storing: Promise<void> | undefined
  #timer: Timer | undefined
  #isRunning = false

  /** `replayable` covers all keys with one first byte, among them those of all replayable batches. Other keys bypass the layers. */
  constructor(kv: Kv, ports: Pick<Ports, 'clock' | 'crash'>, replayable: KvRange) {
    super(kv)
    this.#ports = ports
    this.#prefix = replayable.gte.readUInt8(0)
  }

  async start(): Promise<void> {
    this.#isRunning = true
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    if (this.#bytes > 0) await this.write([], UNSYNCED)
  }

  override write(batch: readonly KvOperation[], options: KvWriteOptions): Promise<void> {
    if (options.isReplayable === true && this.#isRunning && this.#bytes < BYTES_MAX) {
      this.#add(batch)
      this.#timer ??= poll(this.#ports.clock, LINGER_MS, () => this.write([], UNSYNCED).catch(this.#ports.crash))
      return Promise.resolve()
    }
    if (this.#bytes === 0) return super.write(batch, options)
    const layer = this.#open
    const collected = [...layer.rows.values()]
    // These rows must hide older ones in the layers.
    this.#add(batch)
    const write = (): Promise<void> => super.write(collected.concat(batch), options)
    const written = this.#storing === undefined ? write() : this.#storing.then(write)
    if (layer.rows.size === 0) return written
    this.#timer?.cancel()
    this.#timer = undefined
    this.#open = layer.next = new Layer()
    this.#storing = written
    written.then(() => this.#onStored(layer), this.#ports.crash)
    return written
  }

  override async get(key: Buffer): Promise<Buffer | undefined> {
    return key[0] === this.#prefix ? (await this.getMany([key]))[0] : await super.get(key)
  }

  override async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    if (this.#bytes === 0 || !keys.some((key) => key[0] === this.#prefix)) return await super.getMany(keys)
    const oldest = this.#oldest
    const names = keys.map(nameOf)
    const isMissing = names.map((name) => rowOf(oldest, name) === undefined)
    const missing = keys.filter((_, at) => isMissing[at])
    const stored = missing.length === 0 ? [] : await super.getMany(missing)
    let next = 0
    return names.map((name, at) => {
      const value = isMissing[at] ? stored[next++] : undefined
      const row = rowOf(oldest, name)
      return row === undefined ? value : row.value
    })
  }

  override async scan(range: KvRange): Promise<readonly KvPair[]> {
    if (!this.#mayHaveRowsIn(range)) return await super.scan(range)
    const { limit = SCAN_LIMIT, reverse = false } = range
    const oldest = this.#oldest
    // Deleted rows can leave a page short, which callers would take for the end of the range.
    for (let count = limit; ; ) {
      const stored = await super.scan({ ...range, limit: count })
      const rows = rowsIn(oldest, range)
      const deleted = rows.filter(({ value }) => value === undefined).length
      const isEnd = stored.length < count
      const pairs = merge(stored, isEnd ? rows : takeUpTo(rows, stored, reverse), reverse)
      if (isEnd || pairs.length >= limit) return pairs.slice(0, limit)
      count = limit + deleted
    }
  }

  override iterate(range: KvRange): KvIterator {
    return this.#withRows(range, (all) => super.iterate(all))
  }

  override salvage(range: KvRange): SalvageIterator {
    let source: SalvageIterator | undefined
    const merged = this.#withRows(range, (all) => (source = super.salvage(all)))
    return {
      next: (count) => merged.next(count),
      close: () => merged.close(),
      get losses() {
        return source?.losses ?? []
      },
    }
  }

  #withRows(range: KvRange, open: (range: KvRange) => KvIterator): KvIterator {
    const rows = this.#mayHaveRowsIn(range) ? rowsIn(this.#oldest, range) : []
    if (rows.length === 0) return open(range)
    const { limit = Number.POSITIVE_INFINITY, ...all } = range
    return new MergingIterator(open(all), rows, range.reverse === true, limit)
  }

  #mayHaveRowsIn({ gte, lt }: KvRange): boolean {
    return this.#bytes > 0 && (gte[0] ?? 0) <= this.#prefix && this.#prefix <= (lt[0] ?? 0)
  }

  #add(batch: readonly KvOperation[]): void {
    const layer = this.#open
    for (const row of batch) {
      if (row.key[0] !== this.#prefix) continue
      const bytes = ROW_OVERHEAD_BYTES + row.key.length + (row.value?.length ?? 0)
      layer.rows.set(nameOf(row.key), row)
      layer.bytes += bytes
      this.#bytes += bytes
    }
  }

  #onStored(layer: Layer): void {
    this.#bytes -= layer.bytes
    this.#oldest = must(layer.next, 'only a closed layer is written')
    if (this.#oldest === this.#open) this.#storing = undefined
  }
}

class MergingIterator implements KvIterator {
  readonly #source: KvIterator
  readonly #rows: KvOperation[]
  readonly #isReverse: boolean
  #left: number
  #ready: KvPair[] = []
  #isEnd = false

  constructor(source: KvIterator, rows: KvOperation[], isReverse: boolean, limit: number) {
    this.#source = source
    this.#rows = rows
    this.#isReverse = isReverse
    this.#left = limit
  }

  async next(count: number): Promise<readonly KvPair[]> {
    while (this.#ready.length === 0 && !this.#isEnd) {
      const stored = await this.#source.next(count)
      this.#isEnd = stored.length === 0
      this.#ready = merge(stored, this.#isEnd ? this.#rows : takeUpTo(this.#rows, stored, this.#isReverse), this.#isReverse)
    }
    const pairs = this.#ready.splice(0, Math.min(count, this.#left))
    this.#left -= pairs.length
    return pairs
  }

  close(): Promise<void> {
    return this.#source.close()
  }
}

const nameOf = (key: Buffer): string => key.toString('latin1')

const compare = (a: KvOperation, b: KvOperation, isReverse: boolean): number => (isReverse ? b.key.compare(a.key) : a.key.compare(b.key))

function rowOf(oldest: Layer, name: string): KvOperation | undefined {
  let newest: KvOperation | undefined
  for (let layer: Layer | undefined = oldest; layer !== undefined; layer = layer.next) newest = layer.rows.get(name) ?? newest
  return newest
}

/** The newest row of each key in the range, in its order. */
function rowsIn(oldest: Layer, { gte, lt, reverse = false }: KvRange): KvOperation[] {
  const [first, end] = [nameOf(gte), nameOf(lt)]
  const found = new Map<string, KvOperation>()
  for (let layer: Layer | undefined = oldest; layer !== undefined; layer = layer.next)
    layer.rows.forEach((row, name) => void (name >= first && name < end && found.set(name, row)))
  return [...found.values()].sort((a, b) => compare(a, b, reverse))
}

/** Removes and returns the rows that do not lie beyond the page. */
function takeUpTo(rows: KvOperation[], page: readonly KvPair[], isReverse: boolean): readonly KvOperation[] {
  const last = page.at(-1)
  const beyond = rows.findIndex((row) => last === undefined || compare(row, last, isReverse) > 0)
  return rows.splice(0, beyond < 0 ? rows.length : beyond)
}

/** Both lists are sorted. A row replaces or deletes the pair with its key. */
function merge(pairs: readonly KvPair[], rows: readonly KvOperation[], isReverse: boolean): KvPair[] {
  const merged: KvPair[] = []
  let at = 0
  for (const row of rows) {
    for (; at < pairs.length; at++) {
      const order = compare(pairs[at] as KvPair, row, isReverse)
      if (order > 0) break
      if (order < 0) merged.push(pairs[at] as KvPair)
    }
    if (row.value !== undefined) merged.push({ key: row.key, value: row.value })
  }
  return merged.concat(pairs.slice(at))
}
