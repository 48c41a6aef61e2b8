// SPDX-License-Identifier: Apache-2.0
// What the sweeper has yet to do in one archive: its deletion candidates, and the progress of its listing.
//
// After a restart, a small archive is simply listed again. Once a listing takes several steps, the state is kept in this node's store
// instead, under keys that no backup carries:
//
//   'sweep/' archive 0            -> JSON of SavedListing
//   'sweep/' archive 0 candidate  -> empty
import { prefixEnd } from '#base/binary/bytes'
import { scanPages } from '#base/collection/kv-pages'
import type { Clock } from '#base/port/clock'
import { type Kv, type KvOperation, LOCAL_PREFIX } from '#base/port/kv'

/** The next listing finds any overflow. */
const CANDIDATES_MAX = 100_000
const EMPTY = Buffer.alloc(0)

interface SavedListing {
  readonly after?: string | undefined
  /** In milliseconds since 1970. */
  readonly dueMs: number
}

export class SweepState {
  /** The last object of the listing in progress. */
  after: string | undefined
  /** When the listing begins or continues, monotonic. Undefined until it is scheduled. */
  dueMs: number | undefined
  readonly #kv: Kv
  readonly #clock: Clock
  readonly #prefix: Buffer
  /** Oldest first, with the monotonic time at which they were added. */
  readonly #candidates = new Map<string, number>()
  #isSaved = false

  constructor(kv: Kv, clock: Clock, archive: string) {
    this.#kv = kv
    this.#clock = clock
    this.#prefix = Buffer.concat([LOCAL_PREFIX, Buffer.from(`sweep/${archive}\0`)])
  }

  get candidates(): ReadonlyMap<string, number> {
    return this.#candidates
  }

  /** Call first. The delay of a saved candidate starts again. */
  async load(): Promise<void> {
    for await (const page of scanPages(this.#kv, { gte: this.#prefix, lt: prefixEnd(this.#prefix) }))
      for (const { key, value } of page) {
        if (key.length > this.#prefix.length) this.#candidates.set(key.toString('utf8', this.#prefix.length), this.#clock.monotonic())
        else this.#resume(JSON.parse(value.toString()))
      }
  }

  /** The delay of an existing candidate starts again. */
  async add(names: readonly string[]): Promise<void> {
    this.postpone(names)
    const added = names.filter((name) => !this.#candidates.has(name)).slice(0, CANDIDATES_MAX - this.#candidates.size)
    for (const name of added) this.#candidates.set(name, this.#clock.monotonic())
    await this.#write(added.map((name) => this.#rowOf(name, EMPTY)))
  }

  async remove(names: readonly string[]): Promise<void> {
    for (const name of names) this.#candidates.delete(name)
    await this.#write(names.map((name) => this.#rowOf(name, undefined)))
  }

  /** Moves candidates to the end, and starts their delay again. */
  postpone(names: readonly string[]): void {
    for (const name of names) if (this.#candidates.delete(name)) this.#candidates.set(name, this.#clock.monotonic())
  }

  /** Schedules the next step of a listing. A listing that continues `after` an object is stored from now on. */
  async schedule(after: string | undefined, delayMs: number): Promise<void> {
    const startsSaving = after !== undefined
    this.after = after
    this.dueMs = this.#clock.monotonic() + delayMs
    const unsaved = startsSaving && !this.#isSaved ? Array.from(this.#candidates.keys(), (name) => this.#rowOf(name, EMPTY)) : []
    this.#isSaved ||= startsSaving
    const listing: SavedListing = { after, dueMs: this.#clock.realtime() + delayMs }
    await this.#write([...unsaved, this.#rowOf('', Buffer.from(JSON.stringify(listing)))])
  }

  #resume({ after, dueMs }: SavedListing): void {
    this.#isSaved = true
    this.after = after
    this.dueMs = this.#clock.monotonic() + dueMs - this.#clock.realtime()
  }

  #rowOf(name: string, value: Buffer | undefined): KvOperation {
    return { key: Buffer.concat([this.#prefix, Buffer.from(name)]), value }
  }

  async #write(operations: readonly KvOperation[]): Promise<void> {
    if (this.#isSaved && operations.length > 0) await this.#kv.write(operations, { sync: false })
  }
}
