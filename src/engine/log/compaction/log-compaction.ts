// SPDX-License-Identifier: Apache-2.0
// Key compaction for one replica of a log of packed records (D-806). A pass maps the keys written since the last pass to their latest
// positions, as far as memory allows, and then rewrites the log from its start. A pass can be aborted between steps; the next one
// starts with the same keys.

import { must } from '#base/assert'
import { ageCutoff } from '#base/clock-correction'
import { type Clock, expiryTime } from '#base/port/clock'
import type { Kv } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { Compaction, PackedFormat } from '#contract/client/partition-client'
import type { SegmentStore } from '../maintenance/segment-retention.ts'
import { keysOfLog } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import { ChunkCompactor } from './chunk-compactor.ts'
import { type CompactionState, decodeCompactionState, encodeCompactionState, NEVER_COMPACTED } from './compaction-state.ts'
import { DirtyRange } from './dirty-range.ts'
import { LatestPositions } from './latest-positions.ts'
import { Survivors } from './survivors.ts'

const CHUNKS_STEP = 1000
/** Disk space is reclaimed after this many bytes have moved out of the files, or were overwritten in the store. */
const RECLAIM_BYTES = 64 * 1024 * 1024

export interface CompactionDeps {
  readonly kv: Pick<Kv, 'get' | 'compact'>
  readonly clock: Clock
  /** The files that belong to this log alone. */
  readonly files: SegmentStore
  /** Called when a pass has removed values that must not remain anywhere on the disk. */
  readonly onErased: () => void
  /** The maximum number of keys per pass. */
  readonly keysMax: number
}

/** Runs one step of a pass, exclusive of other maintenance. Resolves with undefined when the pass must abort. */
export type Step = <Result>(work: () => Promise<Result>) => Promise<Result | undefined>

export class LogCompaction {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #deps: CompactionDeps
  #state = NEVER_COMPACTED
  #dirty = new DirtyRange(0)
  /** The log's replacement count when the state was loaded. */
  #replacements = -1

  constructor(machine: StripeMachine, deps: CompactionDeps) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a log that is stored is compacted')
    this.#deps = deps
  }

  /** If compaction is due, runs passes until the dirty range is clean. Resolves with the bytes removed. Rejects with dataDamaged. */
  async run(rules: Compaction, format: PackedFormat, runStep: Step): Promise<number> {
    const machine = this.#machine
    const { count } = machine.replacement
    const isSame = (): boolean => machine.replacement.count === count && !machine.isPartial && !machine.isAbandoned
    const step: Step = (work) => runStep(() => machine.replacement.runExclusive(async () => (isSame() ? await work() : undefined)))
    if ((await step(() => this.#load())) === undefined || !(await this.#extendDirtyRange(rules, step)) || !this.#isDue(rules)) return 0
    // Only closed files are removed.
    if ((await step(() => this.#closeFile())) === undefined || !(await this.#extendDirtyRange(rules, step))) return 0
    const compactor = new ChunkCompactor(machine, format, this.#deps.clock)
    const { to } = this.#dirty
    let bytes = 0
    do {
      const removedBytes = await this.#pass(rules, to, compactor, step)
      if (removedBytes === undefined) break
      bytes += removedBytes
    } while (this.#state.cleanTo < to)
    return bytes
  }

  async #load(): Promise<true> {
    const { count } = this.#machine.replacement
    if (count === this.#replacements) return true
    await this.#store.writer.persist()
    const value = await this.#deps.kv.get(this.#store.log.keys.compaction)
    this.#state = value === undefined ? NEVER_COMPACTED : decodeCompactionState(value)
    this.#dirty = new DirtyRange(this.#state.cleanTo)
    this.#replacements = count
    return true
  }

  /** Extends the dirty range by the segments that may now be cleaned. An idle log costs no read. False when the pass must abort. */
  async #extendDirtyRange(rules: Compaction, step: Step): Promise<boolean> {
    const { log } = this.#store
    const dirty = this.#dirty
    const bound = Math.min(this.#machine.storedStableEnd, this.#machine.retainedUpTo, this.#machine.unarchivedFrom)
    const nowMs = expiryTime(this.#deps.clock)
    const keptFromMs = ageCutoff(this.#deps.clock, nowMs, rules.lagMinMs)
    dirty.startAt(this.#machine.start)
    while (dirty.scannedTo < bound) {
      const chunks = await step(async () => await log.chunks(await log.chunkBaseAt(dirty.scannedTo), bound, CHUNKS_STEP))
      if (chunks === undefined) return false
      if (!chunks.every((chunk) => chunk.end <= bound && dirty.add(chunk, rules, keptFromMs))) break
      if (chunks.length < CHUNKS_STEP) dirty.scannedTo = bound
    }
    dirty.rollIfOld(rules, nowMs, keptFromMs)
    return true
  }

  #isDue({ dirtyRatioMin, lagMaxMs = Number.POSITIVE_INFINITY, tombstoneMs }: Compaction): boolean {
    const nowMs = expiryTime(this.#deps.clock)
    const { bytes, oldestMs } = this.#dirty
    // Retention may have removed clean records since the last pass.
    const allBytes = Math.min(this.#state.cleanBytes + bytes, this.#store.writer.storedBytes)
    if (bytes > 0 && (bytes >= dirtyRatioMin * allBytes || oldestMs <= nowMs - lagMaxMs)) return true
    return this.#state.tombstones.some(
      ({ first, sinceMs }) => sinceMs <= ageCutoff(this.#deps.clock, nowMs, tombstoneMs) && first < this.#machine.end - 1,
    )
  }

  async #closeFile(): Promise<true> {
    await this.#deps.files.beginFile?.()
    await this.#store.writer.persist()
    return true
  }

  /** Resolves with the bytes removed, or undefined when aborted. */
  async #pass(
    { tombstoneMs, lagMaxMs = Number.POSITIVE_INFINITY }: Compaction,
    dirtyTo: Position,
    compactor: ChunkCompactor,
    step: Step,
  ): Promise<number | undefined> {
    const { clock } = this.#deps
    const keyMap = await this.#buildKeyMap(dirtyTo, compactor, step)
    if (keyMap === undefined) return undefined
    const { to } = keyMap
    const { tombstones } = this.#state
    const expiredMs = ageCutoff(clock, expiryTime(clock), tombstoneMs)
    const isArchived = this.#machine.archive.series.length > 0
    const survivors = new Survivors({ ...keyMap, last: this.#machine.end - 1, tombstones, expiredMs, isArchived })
    const sum = { before: 0, kept: 0, leftFiles: 0, leftStore: 0 }
    for (let from: Position | undefined = 0; from < to; ) {
      const at: Position = from
      from = await step(async () => {
        const chunks = await compactor.next(at, to)
        const next = chunks.at(-1)?.end ?? to
        const result = await compactor.compact(chunks, survivors)
        for (const { bytes } of chunks) sum.before += bytes
        sum.kept += result.keptBytes
        sum.leftFiles += result.leftFilesBytes
        sum.leftStore += result.leftStoreBytes
        if (sum.leftFiles < RECLAIM_BYTES && next < to) return next
        sum.leftFiles = 0
        await this.#reclaim(next)
        return next
      })
      if (from === undefined) return undefined
    }
    return await step(async () => {
      await this.#save({ cleanTo: to, cleanBytes: sum.kept, tombstones: survivors.tombstones(Math.ceil(clock.realtime())) })
      // The store keeps overwritten values in its files. They are purged at once if the topic has a deadline, else when their tombstones expire.
      const mustPurge = (sum.leftStore > 0 && lagMaxMs < Number.MAX_SAFE_INTEGER) || tombstones.some(({ sinceMs }) => sinceMs <= expiredMs)
      if (mustPurge || sum.leftStore >= RECLAIM_BYTES) await this.#deps.kv.compact?.(keysOfLog(this.#machine.log))
      if (mustPurge) this.#deps.onErased()
      return Math.max(0, sum.before - sum.kept)
    })
  }

  /** Maps the dirty keys to their latest positions. `to` is `dirtyTo`, or the position at which the map became full. */
  async #buildKeyMap(
    dirtyTo: Position,
    compactor: ChunkCompactor,
    step: Step,
  ): Promise<{ latest: LatestPositions; to: Position } | undefined> {
    const { clock, keysMax } = this.#deps
    const base = Math.min(Math.max(this.#state.cleanTo, this.#machine.start), dirtyTo)
    const latest = new LatestPositions(base, Math.min(keysMax, dirtyTo - base), clock.monotonic() * 1000)
    let to = dirtyTo
    for (let from: Position | undefined = base; from < to; ) {
      const at: Position = from
      from = await step(async () => {
        const chunks = await compactor.next(at, to)
        await compactor.scan(chunks, (position, key) => {
          if (position >= base && position < to && key !== undefined && !latest.set(key, position)) to = position
        })
        return chunks.at(-1)?.end ?? to
      })
      if (from === undefined) return undefined
    }
    return { latest, to }
  }

  /** Releases the Raft entries of the chunks before `movedTo`, which are durable in the store. */
  async #reclaim(movedTo: Position): Promise<void> {
    const { writer, log } = this.#store
    const written = writer.writtenIndex
    const first = await log.firstEntryFrom(movedTo)
    if (this.#machine.isAbandoned) return
    this.#machine.releaseBefore(first ?? Math.min(written, await writer.persist()) + 1)
    await this.#deps.files.reclaim()
  }

  async #save(state: CompactionState): Promise<void> {
    const { writer, log } = this.#store
    this.#state = state
    this.#dirty = this.#dirty.after(state.cleanTo)
    writer.add([{ key: log.keys.compaction, value: encodeCompactionState(state) }], 0)
    await writer.persist()
  }
}
