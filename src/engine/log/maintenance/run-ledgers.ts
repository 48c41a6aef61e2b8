// SPDX-License-Identifier: Apache-2.0
// The sizes of the runs of topics that have a size limit: a cache over the index, shared by all logs of a node.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import type { StoredLog } from '../store/stored-log.ts'
import { sharesOfTopic } from '../topic/topic-share.ts'

/** The estimated heap of a ledger with a few runs. */
const LEDGER_BYTES = 512
/** Runs read in one step. They may hold the records themselves. */
const RUNS_STEP = 64

/** The ledgers of one log, by topic id. */
export class RunLedgers {
  readonly #cache: LedgerCache
  /** The highest id that has had a ledger, now and when the cache was last emptied. */
  #idMax = -1
  #evictedIdMax = -1

  constructor(cache: LedgerCache) {
    this.#cache = cache
  }

  /** Adds a topic's next run. Undefined if the topic's ledger may have been evicted, which calls for `rebuild`. */
  add(id: number, base: Position, sizeBytes: number): RunLedger | undefined {
    const ledger = this.#ledgers().get(id) ?? (id > this.#evictedIdMax ? this.#keep(id, new RunLedger()) : undefined)
    ledger?.add(base, sizeBytes)
    return ledger
  }

  /** Undefined if the topic has no ledger, or it was evicted. */
  get(id: number): RunLedger | undefined {
    return this.#cache.of(this).get(id)
  }

  /** Replaces an evicted ledger. See `readLedger`. */
  async rebuild(log: StoredLog, id: number, from: Position, to: Position): Promise<RunLedger | undefined> {
    const ledger = await readLedger(log, id, from, to)
    return ledger && this.#keep(id, ledger)
  }

  #ledgers(): Map<number, RunLedger> {
    const ledgers = this.#cache.of(this)
    if (ledgers.size === 0) this.#evictedIdMax = this.#idMax
    return ledgers
  }

  #keep(id: number, ledger: RunLedger): RunLedger {
    this.#cache.reserve()
    this.#ledgers().set(id, ledger)
    this.#idMax = Math.max(this.#idMax, id)
    return ledger
  }
}

/** Reads a topic's runs in [from, to). Undefined if one is corrupt; the scrubber reports that. */
export async function readLedger(log: StoredLog, id: number, from: Position, to: Position): Promise<RunLedger | undefined> {
  const ledger = new RunLedger()
  try {
    for (let next = from; next < to; ) {
      const shares = await sharesOfTopic(log, id, next, to, RUNS_STEP)
      for (const { base, bytes } of shares) ledger.add(base, bytes)
      next = (shares[RUNS_STEP - 1]?.base ?? to) + 1
    }
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.dataDamaged)) return undefined
    throw error
  }
  return ledger
}

/** Holds a bounded number of ledgers, and is emptied when it is full. */
export class LedgerCache {
  readonly countMax: number
  #byLog = new WeakMap<RunLedgers, Map<number, RunLedger>>()
  #count = 0

  constructor(bytesMax: number) {
    this.countMax = Math.ceil(bytesMax / LEDGER_BYTES)
  }

  of(owner: RunLedgers): Map<number, RunLedger> {
    const ledgers = this.#byLog.get(owner) ?? new Map<number, RunLedger>()
    this.#byLog.set(owner, ledgers)
    return ledgers
  }

  /** Makes space for one more ledger. */
  reserve(): void {
    if (++this.#count <= this.countMax) return
    this.#byLog = new WeakMap()
    this.#count = 1
  }
}

/** The base positions and sizes of a topic's runs, oldest first. */
export class RunLedger {
  #bases: Position[] = []
  #sizes: number[] = []
  #bytes = 0
  /** Whether the size limit has removed a run since the ledger was made. */
  hasHadExcess = false

  get bytes(): number {
    return this.#bytes
  }

  /** The fewest newest runs that have `bytesMin` together, or all: the base of the first of them, and their size. */
  newest(bytesMin: number): { readonly base: Position; readonly bytes: number } {
    let [at, bytes] = [this.#bases.length, 0]
    while (at > 0 && bytes < bytesMin) bytes += this.#sizes[--at] as number
    return { base: this.#bases[at] ?? 0, bytes }
  }

  add(base: Position, sizeBytes: number): void {
    this.#bases.push(base)
    this.#sizes.push(sizeBytes)
    this.#bytes += sizeBytes
  }

  /** Drops the runs before `start`, then the oldest runs beyond `bytesMax`, whose bases it returns. The newest run always stays. */
  takeExcess(start: Position, bytesMax: number): readonly Position[] {
    const excess: Position[] = []
    let dropped = 0
    for (; dropped < this.#bases.length - 1; dropped++) {
      const base = this.#bases[dropped] as Position
      if (base >= start && this.#bytes <= bytesMax) break
      if (base >= start) excess.push(base)
      this.#bytes -= this.#sizes[dropped] as number
    }
    this.#bases.splice(0, dropped)
    this.#sizes.splice(0, dropped)
    this.hasHadExcess ||= excess.length > 0
    return excess
  }
}
