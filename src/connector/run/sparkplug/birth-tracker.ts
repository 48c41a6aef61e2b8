// SPDX-License-Identifier: Apache-2.0
// The Sparkplug births of a running connector: an index that follows the logs and is saved in the background. Decoding never waits for a
// save, because the next owner reads whatever follows the checkpoint from the logs again.
import { CoalescedCall } from '#base/async/coalesced-call'
import { messageOf } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { RateLimitedLog } from '#base/rate-limited-log'
import { matches } from '#base/topic-filter'
import type { KvClient } from '#contract/client/kv-client'
import { birthFiltersOf } from '#schema'
import { type Birth, BirthIndex, type BirthIndexDeps, type IsBirthCovered } from '#search'
import { isDurable } from '../log-reader.ts'
import type { StoredRecord } from '../stored-record.ts'
import { BirthStore, type SavedBirth } from './birth-store.ts'

export interface BirthTrackerDeps {
  readonly ports: { readonly clock: Clock }
  readonly logger: Logger
  readonly store: BirthIndexDeps['store']
  readonly isBirthCovered: IsBirthCovered
  readonly kv: KvClient
  readonly frame: { readonly cluster: string }
  readonly publisher: number
  readonly mayWrite: () => boolean
}

/** A birth must be read before it expires, even if no data follows it. */
const POLL_MS = 5_000
/** How often cursors are saved while no birth changes. */
const CHECKPOINT_MS = 60_000

export class BirthTracker {
  readonly #name: string
  readonly #deps: BirthTrackerDeps
  readonly #filters: readonly string[]
  readonly #index: BirthIndex
  readonly #store: BirthStore
  readonly #failures: RateLimitedLog
  readonly #loads = new CoalescedCall(() => this.#load())
  readonly #saves = new CoalescedCall(() => this.#save())
  /** The stored form of each birth. Undefined until loaded. */
  #saved: Map<Birth, SavedBirth> | undefined
  #lastSave = { revision: -1, cursors: '', atMs: 0 }
  #timer: Timer | undefined
  #isStopped = false

  constructor(name: string, filters: readonly string[], deps: BirthTrackerDeps) {
    const { store, logger, isBirthCovered } = deps
    const { clock } = deps.ports
    const durable: BirthIndexDeps['store'] = {
      logsOf: (filter) => store.logsOf(filter).filter(isDurable),
      confirm: (logs) => store.confirm(logs),
      extent: (log) => store.extent(log),
      read: (request) => store.read(request),
    }
    this.#name = name
    this.#deps = deps
    this.#filters = [...new Set(filters.flatMap(birthFiltersOf))]
    const isStopped = (): boolean => this.#isStopped
    this.#index = new BirthIndex({ clock, store: durable, isBirthCovered, isCoverageLasting: true, isStopped }, this.#filters)
    this.#store = new BirthStore(deps.kv, deps.publisher)
    this.#failures = new RateLimitedLog({ clock, logger }, 'warn', 'a connector cannot read or save Sparkplug births', CHECKPOINT_MS)
  }

  /** Polls the logs whenever `isNeeded` holds. */
  start(isNeeded: () => boolean): void {
    if (this.#isStopped) return
    this.#timer = this.#deps.ports.clock.after(POLL_MS, () => {
      if (isNeeded())
        void this.#poll()
          .catch(this.#report)
          .then(() => this.start(isNeeded))
      else this.start(isNeeded)
    })
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#saves.join().catch(this.#report)
  }

  /** Rejects while the metadata or a log is unavailable. */
  async definitionsAt({
    topic,
    origin,
    position,
    timeMs,
    publisher,
  }: Pick<StoredRecord, 'topic' | 'origin' | 'position' | 'timeMs' | 'publisher'>): Promise<string | undefined> {
    if (this.#saved === undefined) await this.#loads.join()
    // A dead letter's position may no longer exist.
    await (origin.isReplay === true ? this.#index.catchUp() : this.#index.cover(origin.log, position + 1))
    return await this.#index.lookUp({ topic, log: origin.log, position, timeMs, publisher })
  }

  readonly #report = (error: unknown): void => this.#failures.log({ connector: this.#name, reason: messageOf(error) })

  async #poll(): Promise<void> {
    await this.#loads.join()
    await this.#index.catchUp()
    const { revision, atMs } = this.#lastSave
    if (revision !== this.#index.revision || this.#deps.ports.clock.monotonic() - atMs >= CHECKPOINT_MS) await this.#saves.join()
  }

  async #load(): Promise<void> {
    if (this.#saved !== undefined) return
    const { births, checkpoint } = await this.#store.load()
    const { cluster } = this.#deps.frame
    this.#saved = new Map()
    // The index drops a repeat of the preceding birth, so each log's births must be added in order.
    const isCurrent = (birth: SavedBirth): boolean => birth.cluster === cluster
    const restored = births.filter((birth) => !isCurrent(birth)).sort((a, b) => a.timeMs - b.timeMs || a.position - b.position)
    for (const saved of [...restored, ...births.filter(isCurrent).sort((a, b) => a.position - b.position)]) {
      const birth = isCurrent(saved) ? saved : { ...saved, log: undefined }
      this.#saved.set(birth, saved)
      if (this.#filters.some((filter) => matches(filter, birth.topic))) this.#index.add(birth)
    }
    if (checkpoint?.cluster !== cluster || !this.#filters.every((filter) => checkpoint.filters.includes(filter))) return
    for (const [log, position] of checkpoint.cursors) this.#index.cursors.set(log, position)
  }

  async #save(): Promise<void> {
    const before = this.#saved
    if (before === undefined || !this.#deps.mayWrite()) return
    const { cluster } = this.#deps.frame
    const [revision, cursors] = [this.#index.revision, [...this.#index.cursors]]
    if (revision === this.#lastSave.revision && String(cursors) === this.#lastSave.cursors) return
    const after = new Map(this.#index.births.map((birth) => [birth, before.get(birth) ?? { ...birth, cluster }]))
    await this.#store.save(onlyIn(after, before), onlyIn(before, after), { cluster, filters: this.#filters, cursors })
    this.#saved = after
    this.#lastSave = { revision, cursors: String(cursors), atMs: this.#deps.ports.clock.monotonic() }
  }
}

const onlyIn = (these: ReadonlyMap<Birth, SavedBirth>, others: ReadonlyMap<Birth, SavedBirth>): readonly SavedBirth[] =>
  [...these].flatMap(([birth, saved]) => (others.has(birth) ? [] : saved))
