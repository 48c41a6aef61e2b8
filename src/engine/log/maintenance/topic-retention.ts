// SPDX-License-Identifier: Apache-2.0
// Per-topic retention by age and size, and topic deletion, in a stored log. A round scans only the chunks that were written or have
// expired since the last one, so idle topics cost nothing.

import { must } from '#base/assert'
import { ageCutoff } from '#base/clock-correction'
import type { Position } from '#contract/client/engine-client'
import type { Chunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import { sharesOf } from '../topic/topic-share.ts'
import { DueChunks } from './due-chunks.ts'
import { type LedgerCache, type RunLedger, RunLedgers, readLedger } from './run-ledgers.ts'
import type { RunRemoval } from './run-removal.ts'
import { RECENT_PART, recordAgeOf, type SizeBudget } from './size-budget.ts'

/** Chunks scanned in one step. */
const CHUNKS_STEP = 64

/** The limits of single topics in a stripe. Immutable. */
export interface TopicLimits {
  /** The ages that topics may have. Each takes one pass. */
  readonly agesMs: readonly number[]
  /** False if no topic has a size limit. */
  readonly limitsBytes: boolean
  /** Older records are removed, if this is one of `agesMs`. */
  maxAgeMs(topic: string): number
  /** The oldest records are removed while the topic's runs have more bytes; 0 for no limit. */
  maxBytes(topic: string): number
}

export const NO_LIMITS: TopicLimits = Object.freeze({ agesMs: [], limitsBytes: false, maxAgeMs: () => 0, maxBytes: () => 0 })

export class TopicRetention {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #removal: RunRemoval
  readonly #ledgerCache: LedgerCache
  #limits = NO_LIMITS
  /** By age limit. */
  readonly #expiring = new Map<number, DueChunks>()
  /** The runs of each topic with a limit on bytes, in the chunks before `countedTo`. */
  #ledgers: RunLedgers
  #countedTo: Position = 0
  #replacements = 0

  constructor(machine: StripeMachine, removal: RunRemoval, ledgerCache: LedgerCache) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has retention')
    this.#removal = removal
    this.#ledgerCache = ledgerCache
    this.#ledgers = new RunLedgers(ledgerCache)
  }

  /** Runs one round, from scratch if the limits have changed. Polls `stopped` between steps. */
  run(limits: TopicLimits, nowMs: number, stopped: () => boolean): Promise<void> {
    return this.#machine.replacement.runExclusive(() => this.#run(limits, nowMs, stopped))
  }

  async #run(limits: TopicLimits, nowMs: number, stopped: () => boolean): Promise<void> {
    if (this.#machine.isPartial) {
      this.#expiring.clear()
      for (const topic of this.#machine.tables.topicDeletions.pending.keys()) await this.#forgetName(topic)
      return
    }
    const { count } = this.#machine.replacement
    if (limits !== this.#limits || count !== this.#replacements) {
      this.#limits = limits
      this.#replacements = count
      this.#expiring.clear()
      this.#ledgers = new RunLedgers(this.#ledgerCache)
      this.#countedTo = 0
    }
    for (const topic of [...this.#machine.tables.topicDeletions.pending.keys()]) if (!stopped()) await this.#removeTopic(topic)
    for (const maxAgeMs of limits.agesMs) await this.#removeOld(maxAgeMs, ageCutoff(this.#machine.clock, nowMs, maxAgeMs), stopped)
    if (limits.limitsBytes) await this.#removeExcess(stopped)
  }

  /**
   * Removes a topic and its records, including corrupt ones. A replicated deletion covers only the records before its position.
   * Records that have not reached the retained view stay.
   */
  removeTopic(name: string): Promise<void> {
    return this.#machine.replacement.runExclusive(() => this.#removeTopic(name))
  }

  /** The topic's own size limit, as of the last round. Undefined if it has none, or no records. */
  async budgetOf(name: string): Promise<SizeBudget | undefined> {
    const machine = this.#machine
    const { log } = this.#store
    const maxBytes = this.#limits.maxBytes(name)
    const topic = maxBytes === 0 ? undefined : await machine.findTopic(name)
    if (topic === undefined) return undefined
    const ledger = this.#ledgers.get(topic.id) ?? (await readLedger(log, topic.id, machine.start, this.#countedTo))
    if (ledger === undefined) return undefined
    const { bytes, hasHadExcess } = ledger
    const [uncounted] = await log.chunks(this.#countedTo, machine.tail.storedEnd, 1)
    const countedAgoMs = uncounted === undefined ? 0 : recordAgeOf(machine, uncounted.appendTimeMs)
    const [all, recent] = [ledger.newest(bytes), ledger.newest(bytes * RECENT_PART)]
    const [oldest, first] = [...(await log.chunks(all.base, all.base + 1, 1)), ...(await log.chunks(recent.base, recent.base + 1, 1))]
    if (oldest === undefined || first === undefined) return undefined
    const ages = {
      oldestAgeMs: recordAgeOf(machine, oldest.appendTimeMs),
      recentAgeMs: recordAgeOf(machine, first.appendTimeMs) - countedAgoMs,
    }
    return { bytes, maxBytes, samples: [{ bytes, hasLostRecords: hasHadExcess, recentBytes: recent.bytes, ...ages }] }
  }

  async #removeTopic(name: string): Promise<void> {
    if (this.#machine.isPartial) return await this.#forgetName(name)
    const deleteBefore = this.#machine.tables.topicDeletions.pending.get(name)
    await this.#store.writer.flush()
    const topic = await this.#store.dictionary.find(name)
    if (topic === undefined) return this.#completeDeletion(name, deleteBefore)
    await this.#store.writer.persist()
    const bound = Math.min(this.#removal.bound, deleteBefore ?? Number.POSITIVE_INFINITY)
    this.#machine.tail.evictStored(bound)
    const topicIds = new Set([topic.id])
    let cleared = this.#machine.start
    for (let straddling: Chunk | undefined; cleared < bound && straddling === undefined; ) {
      const chunks = await this.#store.log.chunks(cleared, bound, CHUNKS_STEP)
      straddling = chunks.find(({ end }) => end > bound)
      await this.#removal.remove(straddling === undefined ? chunks : chunks.slice(0, -1), topicIds)
      cleared = straddling?.base ?? chunks.at(-1)?.end ?? bound
    }
    if (deleteBefore !== undefined && cleared >= deleteBefore) this.#completeDeletion(name, deleteBefore)
    // The topic stays if it has records in chunks that cannot be removed yet, or that were written meanwhile.
    if ((await this.#store.writer.removeTopics([name], cleared)) > 0) await this.#store.writer.persist()
  }

  /** On a partial replica, drops only the topic's name; the deletion stays pending until the replica is full. */
  async #forgetName(name: string): Promise<void> {
    const { dictionary, writer } = this.#store
    const deleteBefore = this.#machine.tables.topicDeletions.pending.get(name) ?? 0
    await writer.flush()
    const topic = await dictionary.find(name)
    if (topic !== undefined && topic.last < deleteBefore) await writer.removeTopics([name], deleteBefore)
  }

  /** Does nothing if the topic was deleted again meanwhile. */
  #completeDeletion(name: string, end: Position | undefined): void {
    if (end === undefined || this.#machine.tables.topicDeletions.pending.get(name) !== end) return
    this.#store.writer.add([this.#machine.tables.topicDeletions.complete(name)], 0)
  }

  async #removeOld(maxAgeMs: number, olderThanMs: number, stopped: () => boolean): Promise<void> {
    const chunks = this.#expiring.get(maxAgeMs) ?? new DueChunks(this.#store.log)
    this.#expiring.set(maxAgeMs, chunks)
    const isOld = ({ appendTimeMs }: Chunk): boolean => appendTimeMs < olderThanMs
    const remove = async (old: readonly Chunk[]): Promise<void> => {
      const topicIds = new Set<number>()
      for (const chunk of old) for (const [id, ageMs] of await this.#limitsIn(chunk, 'maxAgeMs')) if (ageMs === maxAgeMs) topicIds.add(id)
      await this.#removal.remove(old, topicIds)
    }
    // The kept prefix has cursors of its own.
    while (!stopped() && (await chunks.step(this.#store.prefix.end, this.#removal.bound, isOld, remove)));
  }

  /** Accounts for new chunks, and removes the oldest runs of topics that exceed their size limit. */
  async #removeExcess(stopped: () => boolean): Promise<void> {
    // Evicted ledgers are rebuilt as late as possible, so that a busy topic is read once per round.
    const evicted = new Map<number, number>()
    for (let isLast = false; !isLast && !stopped(); ) {
      const { bound } = this.#removal
      const found = await this.#store.log.chunks(Math.max(this.#countedTo, this.#machine.start), bound, CHUNKS_STEP)
      const chunks = found.filter(({ end }) => end <= bound)
      isLast = chunks.length < CHUNKS_STEP
      await this.#count(chunks, evicted)
      if (!isLast && evicted.size < this.#ledgerCache.countMax) continue
      for (const [id, maxBytes] of evicted) {
        if (stopped()) return
        const ledger = await this.#ledgers.rebuild(this.#store.log, id, this.#machine.start, this.#countedTo)
        if (ledger !== undefined) await this.#trim(id, ledger, maxBytes)
      }
      evicted.clear()
    }
  }

  /** Adds the chunks to the ledgers and trims their topics. `evicted` receives the size limits of the topics that have no ledger. */
  async #count(chunks: readonly Chunk[], evicted: Map<number, number>): Promise<void> {
    const counted = new Map<number, { readonly ledger: RunLedger; readonly maxBytes: number }>()
    for (const chunk of chunks) {
      const limited = await this.#limitsIn(chunk, 'maxBytes')
      const ids = limited.map(([id]) => id)
      const shares = await sharesOf(this.#store.log, chunk, ids)
      limited.forEach(([id, maxBytes], at) => {
        const ledger = this.#ledgers.add(id, chunk.base, must(shares[at], 'each topic has a share').bytes)
        if (ledger === undefined) evicted.set(id, maxBytes)
        else counted.set(id, { ledger, maxBytes })
      })
      this.#countedTo = chunk.end
    }
    for (const [id, { ledger, maxBytes }] of counted) await this.#trim(id, ledger, maxBytes)
  }

  async #trim(id: number, ledger: RunLedger, maxBytes: number): Promise<void> {
    const chunks: Chunk[] = []
    for (const base of ledger.takeExcess(this.#machine.start, maxBytes)) {
      const chunk = await this.#store.log.chunkAt(base)
      if (chunk?.base === base) chunks.push(chunk)
    }
    await this.#removal.remove(chunks, new Set([id]))
  }

  /** The chunk's topics that have such a limit. */
  async #limitsIn({ topicIds }: Chunk, kind: 'maxAgeMs' | 'maxBytes'): Promise<readonly (readonly [id: number, limit: number])[]> {
    const names = await this.#store.dictionary.namesOf(topicIds)
    return Array.from(names, ([id, name]) => [id, this.#limits[kind](name)] as const).filter(([, limit]) => limit > 0)
  }
}
