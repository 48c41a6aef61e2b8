// SPDX-License-Identifier: Apache-2.0
// Per-topic retention by age and size, and topic deletion, in a stored log. A round scans only the chunks that were written or have
// expired since the last one, so idle topics cost nothing.
import { must } from '#base/assert'
import { FilterList } from '#base/collection/filter-list'
import type { Position } from '#contract/client/engine-client'
import type { Chunk } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import type { Topic } from '../topic/topic.ts'
import { sharesOf } from '../topic/topic-share.ts'
import type { RunRemoval } from './run-removal.ts'

/** Chunks scanned in one step. */
const CHUNKS_STEP = 64

/** Retention limits for the topics that match a filter. Only the first matching entry applies. */
export interface TopicLimits {
  readonly filter: string
  /** Older records are removed; 0 for no limit. */
  readonly maxAgeMs: number
  /** The oldest records of each topic are removed while its runs have more bytes; 0 for no limit. */
  readonly maxBytes: number
}

export class TopicRetention {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #removal: RunRemoval
  #limits = new FilterList<TopicLimits>([])
  /** For each age limit, the position before which expired records are already removed. */
  #agedTo = new Map<number, Position>()
  /** The runs of each topic with a limit on bytes, in the chunks before `countedTo`. */
  #ledgers = new Map<number, RunLedger>()
  #countedTo: Position = 0
  #replacements = 0

  constructor(machine: StripeMachine, removal: RunRemoval) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log has retention')
    this.#removal = removal
  }

  /** Runs one round, from scratch if the limits have changed. Polls `stopped` between steps. */
  run(limits: FilterList<TopicLimits>, nowMs: number, stopped: () => boolean): Promise<void> {
    return this.#machine.replacement.runExclusive(() => this.#run(limits, nowMs, stopped))
  }

  async #run(limits: FilterList<TopicLimits>, nowMs: number, stopped: () => boolean): Promise<void> {
    if (this.#machine.isPartial) {
      for (const topic of this.#machine.tables.topicDeletions.pending.keys()) this.#forgetName(topic)
      return
    }
    const { count } = this.#machine.replacement
    if (limits !== this.#limits || count !== this.#replacements) {
      this.#limits = limits
      this.#replacements = count
      this.#agedTo = new Map()
      this.#ledgers = new Map()
      this.#countedTo = 0
    }
    for (const topic of [...this.#machine.tables.topicDeletions.pending.keys()]) if (!stopped()) await this.#removeTopic(topic)
    // One pass per distinct age limit.
    const agesMs = new Set(limits.items.map(({ maxAgeMs }) => maxAgeMs))
    for (const maxAgeMs of agesMs) if (maxAgeMs > 0) await this.#removeOld(maxAgeMs, nowMs - maxAgeMs, stopped)
    if (limits.items.some(({ maxBytes }) => maxBytes > 0)) await this.#removeExcess(stopped)
  }

  /**
   * Removes a topic and its records, including corrupt ones. A replicated deletion covers only the records before its position.
   * Records that have not reached the retained view stay. Resolves with false for an unknown topic.
   */
  removeTopic(name: string): Promise<boolean> {
    return this.#machine.replacement.runExclusive(() => this.#removeTopic(name))
  }

  async #removeTopic(name: string): Promise<boolean> {
    if (this.#machine.isPartial) return this.#forgetName(name)
    const topic = this.#store.dictionary.byName(name)
    const deleteBefore = this.#machine.tables.topicDeletions.pending.get(name)
    if (topic === undefined) {
      this.#completeDeletion(name, deleteBefore)
      return false
    }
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
    // The topic still has records in chunks that cannot be removed yet, or that were written meanwhile.
    if (topic.last >= cleared) return true
    this.#store.dictionary.remove(topic)
    this.#store.writer.add([{ key: this.#store.log.keys.topic(name), value: undefined }], 0)
    await this.#store.writer.persist()
    return true
  }

  /**
   * On a partial replica, drops only the topic's name; the deletion stays pending until the replica is full. Returns false if the
   * topic is unknown or has newer records.
   */
  #forgetName(name: string): boolean {
    const topic = this.#store.dictionary.byName(name)
    if (topic === undefined || topic.last >= (this.#machine.tables.topicDeletions.pending.get(name) ?? 0)) return false
    this.#store.dictionary.remove(topic)
    this.#store.writer.add([{ key: this.#store.log.keys.topic(name), value: undefined }], 0)
    return true
  }

  /** Does nothing if the topic was deleted again meanwhile. */
  #completeDeletion(name: string, end: Position | undefined): void {
    if (end === undefined || this.#machine.tables.topicDeletions.pending.get(name) !== end) return
    this.#store.writer.add([this.#machine.tables.topicDeletions.complete(name)], 0)
  }

  async #removeOld(maxAgeMs: number, olderThanMs: number, stopped: () => boolean): Promise<void> {
    while (!stopped()) {
      const { bound } = this.#removal
      const chunks = await this.#store.log.chunks(this.#agedTo.get(maxAgeMs) ?? this.#machine.start, bound, CHUNKS_STEP)
      const old = chunks.filter(({ appendTimeMs, end }) => appendTimeMs < olderThanMs && end <= bound)
      const last = old.at(-1)
      if (last === undefined) return
      const topicIds = new Set<number>()
      for (const chunk of old)
        for (const topic of this.#topicsOf(chunk)) if (this.#limitOf(topic)?.maxAgeMs === maxAgeMs) topicIds.add(topic.id)
      await this.#removal.remove(old, topicIds)
      this.#agedTo.set(maxAgeMs, last.end)
      if (old.length < CHUNKS_STEP) return
    }
  }

  /** Accounts for new chunks, and removes the oldest runs of topics that exceed their size limit. */
  async #removeExcess(stopped: () => boolean): Promise<void> {
    for (const id of this.#ledgers.keys()) if (this.#store.dictionary.byId(id) === undefined) this.#ledgers.delete(id)
    while (!stopped()) {
      const { bound } = this.#removal
      const chunks = await this.#store.log.chunks(Math.max(this.#countedTo, this.#machine.start), bound, CHUNKS_STEP)
      const counted = new Set<Topic>()
      for (const chunk of chunks) {
        if (chunk.end > bound) break
        const topics = this.#topicsOf(chunk).filter((topic) => (this.#limitOf(topic)?.maxBytes ?? 0) > 0)
        const shares = await sharesOf(
          this.#store.log,
          chunk,
          topics.map(({ id }) => id),
        )
        topics.forEach((topic, at) => {
          this.#ledgerOf(topic).add(chunk.base, must(shares[at], 'each topic has a share').bytes)
          counted.add(topic)
        })
        this.#countedTo = chunk.end
      }
      for (const topic of counted) await this.#trim(topic, this.#limitOf(topic)?.maxBytes ?? 0)
      if (chunks.length < CHUNKS_STEP) return
    }
  }

  async #trim(topic: Topic, maxBytes: number): Promise<void> {
    const chunks: Chunk[] = []
    for (const base of this.#ledgerOf(topic).takeExcess(this.#machine.start, maxBytes)) {
      const chunk = await this.#store.log.chunkAt(base)
      if (chunk?.base === base) chunks.push(chunk)
    }
    await this.#removal.remove(chunks, new Set([topic.id]))
  }

  #ledgerOf(topic: Topic): RunLedger {
    let ledger = this.#ledgers.get(topic.id)
    if (ledger === undefined) {
      ledger = new RunLedger()
      this.#ledgers.set(topic.id, ledger)
    }
    return ledger
  }

  #topicsOf(chunk: Chunk): readonly Topic[] {
    return chunk.topicIds.flatMap((id) => this.#store.dictionary.byId(id) ?? [])
  }

  #limitOf(topic: Topic): TopicLimits | undefined {
    return this.#limits.first(topic.name)
  }
}

/** The base positions and sizes of a topic's runs, oldest first. */
class RunLedger {
  #bases: Position[] = []
  #sizes: number[] = []
  #bytes = 0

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
    return excess
  }
}
