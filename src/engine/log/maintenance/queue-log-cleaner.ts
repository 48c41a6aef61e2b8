// SPDX-License-Identifier: Apache-2.0
// Reclaims the space of settled messages in one replica of a queue log (D-1121). Only the committed queue table decides what is
// removed, so replicas clean independently and no limit ever drops a message. The local copy of a packed message goes like a settled one,
// once this replica has confirmed the pack.
//
//   start            head                               end
//     | relocated to   | in the Raft log's files          |
//     | the store      |                                  |
//
// Settled chunks are trimmed at the head, which is all that a queue with working consumers needs. When unsettled messages pin files
// that are mostly garbage, they are relocated, each at most once. Relocated chunks are swept as their messages are settled.
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { KvOperation } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import type { Position } from '#contract/client/engine-client'
import { type Chunk, keysOfLog } from '../store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import { bytesOfTopics, rewriteChunk } from './chunk-rewrite.ts'
import type { SegmentStore } from './segment-retention.ts'

const MIB = 1024 * 1024
const ALL = Number.POSITIVE_INFINITY
/** Bounds on the chunks of one step. */
const STEP = { chunks: 64, bytes: 8 * MIB } as const
/** The approximate size of a Raft entry without messages. Such entries belong to no chunk, but fill files too. */
const ENTRY_BYTES = 64
/** Relocating this much more is accepted if it frees all closed files. */
const SLACK_BYTES = 256 * 1024
/** The open file of an idle log is closed once it has this size, and this fraction of all files. */
const ROLL = { bytesMin: MIB, fraction: 1 / 8 } as const
/** For a lagging replica, the files may reach this multiple of the stored records. */
const CATCH_UP_FACTOR = 3
/** A scan that a stalled disk has prolonged must not delay the next one for long. */
const PAUSE_MS_MAX = 30_000

/** 'low': space is being reclaimed. 'full': appends are paused. */
export type DiskState = 'normal' | 'low' | 'full'

interface Policy {
  /** Unsettled records are relocated out of a range in which they are at most this fraction. */
  readonly liveFraction: number
  /** Limits one relocation, which takes space before it frees any. */
  readonly liveBytesMax: number
  /** A scan is followed by a pause of this many times its duration. */
  readonly pauseFactor: number
  /** The store is compacted once this many bytes, and this fraction of the remaining ones, were swept. */
  readonly swept: { readonly bytesMin: number; readonly fraction: number }
}

const POLICIES: Readonly<Record<DiskState, Policy>> = {
  normal: { liveFraction: 1 / 3, liveBytesMax: ALL, pauseFactor: 20, swept: { bytesMin: 8 * MIB, fraction: 1 } },
  low: { liveFraction: 2 / 3, liveBytesMax: ALL, pauseFactor: 4, swept: { bytesMin: MIB, fraction: 1 / 8 } },
  full: { liveFraction: 1 / 3, liveBytesMax: 2 * MIB, pauseFactor: 4, swept: { bytesMin: MIB, fraction: 1 } },
}

export interface CleanerDeps extends Pick<Ports, 'kv' | 'clock' | 'probe'> {
  readonly files: SegmentStore
  readonly diskState: () => DiskState
  /** Whether this replica leads, and another one is down or far behind. */
  readonly hasLaggingPeer: () => boolean
}

interface CheckedChunk {
  readonly chunk: Chunk
  /** The topics that have unsettled records in the chunk, and no packs of them. */
  readonly live: readonly number[]
  /** Another topic has unsettled records in the chunk, which are packed. */
  readonly hasCopies: boolean
}

export class QueueLogCleaner {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #deps: CleanerDeps
  /** The log's replacement count for which `#head` holds. */
  #replacements = -1
  /** No record before this position is in the Raft log. */
  #head: Position = 0
  /** The first chunk from the head on that had unsettled records, and one of their topics. While it still has, no scan is needed. */
  #pin: { readonly head: Position; readonly chunk: Chunk; readonly topic: string } | undefined
  /** The last written entry, and the last entry in a closed file, in the previous round. */
  #previous = { written: 0, closed: 0 }
  readonly #surveys: ScanPacer
  readonly #sweeps: ScanPacer
  /** Bytes swept since the store was last compacted. */
  #sweptBytes = 0
  /** The bytes ever written to the files when the open one was last closed early. */
  #rolledAtBytes = 0
  #rewrites = 0
  /** The last written entry and the number of rewrites when the topics were last examined. */
  #topicsExaminedAt = ''
  #isStopped = false

  constructor(machine: StripeMachine, deps: CleanerDeps) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a stored log uses disk space')
    this.#deps = deps
    this.#surveys = new ScanPacer(deps.clock)
    this.#sweeps = new ScanPacer(deps.clock)
  }

  /** Work in flight ends before its next step. */
  stop(): void {
    this.#isStopped = true
  }

  /** Runs one round. Rounds must not overlap. Rejects with dataDamaged. */
  async clean(): Promise<void> {
    if (!(await this.#findHead())) return
    const state = this.#deps.diskState()
    const policy = POLICIES[state]
    const written = this.#store.writer.writtenIndex
    if (state !== 'normal' || written === this.#previous.written) await this.#roll()
    const closed = this.#lastEntryOfOldest(ALL)
    // A file is kept for one round after it is closed, because consumers and followers are usually still at its end.
    const through = state === 'normal' ? Math.min(closed, this.#previous.closed) : closed
    this.#previous = { written, closed }
    await this.#advanceHead(0, through)
    // Confirming a pack takes no entry.
    const inputs = `${written} ${this.#machine.archive.series.reduce((sum, { confirmedTo }) => sum + confirmedTo, 0)}`
    await this.#sweeps.run(policy, inputs, () => this.#sweep(policy))
    const relocateTo = await this.#surveys.run(policy, `${inputs} ${through}`, () => this.#survey(policy, through))
    if (relocateTo !== undefined && relocateTo > this.#head) await this.#advanceHead(relocateTo, through)
  }

  /** Removes the topics of deleted queues from the dictionary, once their records are gone. */
  async removeTopics(): Promise<void> {
    const { log, writer } = this.#store
    const { tables, end } = this.#machine
    const inputs = `${writer.writtenIndex} ${this.#rewrites} ${this.#head}`
    if (inputs === this.#topicsExaminedAt) return
    for await (const page of log.topics.pages()) {
      const isDone = await this.#step(async () => {
        const deleted = page.filter(({ name }) => !tables.queues.needs(name, 0, ALL))
        const references = await Promise.all(deleted.map(({ id }) => log.references(id, 0, end, 1)))
        const names = deleted.flatMap(({ name }, at) => (references[at]?.length === 0 ? name : []))
        if (names.length > 0) await writer.removeTopics(names, this.#head)
        return true
      })
      if (isDone === undefined) return
    }
    this.#topicsExaminedAt = inputs
  }

  /** False if the replica cannot be cleaned now. */
  async #findHead(): Promise<boolean> {
    const machine = this.#machine
    await machine.replacement.runExclusive(async () => {
      const { count } = machine.replacement
      if (count === this.#replacements || machine.isPartial || machine.replacement.inProgress !== undefined) return
      const { storedEnd } = machine.tail
      this.#head = (await this.#store.log.firstChunkInRaftLog(machine.start))?.base ?? storedEnd
      this.#pin = undefined
      this.#replacements = count
    })
    return this.#isCurrent
  }

  get #isCurrent(): boolean {
    return !this.#isStopped && this.#machine.replacement.count === this.#replacements
  }

  /** Skips the work if the cleaner has stopped, or a snapshot or backfill has replaced the records. */
  #step<Result>(work: () => Promise<Result>): Promise<Result | undefined> {
    return this.#machine.replacement.runExclusive(async () => (this.#isCurrent ? await work() : undefined))
  }

  /** Visits the chunks in [from, to) in steps, until `visit` resolves with false. */
  async #scan(from: Position, to: Position, visit: (page: readonly CheckedChunk[]) => Promise<boolean>): Promise<void> {
    for (let next: Position | undefined = from; next !== undefined && next < to; ) {
      const at: Position = next
      next = await this.#step(async () => {
        const page = await this.#readPage(at, to)
        return page.length > 0 && (await visit(page)) ? page.at(-1)?.chunk.end : undefined
      })
    }
  }

  async #readPage(from: Position, to: Position): Promise<readonly CheckedChunk[]> {
    const chunks = await this.#store.log.chunks(from, to, STEP.chunks)
    const names = await this.#store.dictionary.namesOf(chunks.flatMap(({ topicIds }) => topicIds))
    const { queues } = this.#machine.tables
    const page: CheckedChunk[] = []
    let bytes = 0
    for (const chunk of chunks) {
      const needed = chunk.topicIds.filter((id) => queues.needs(names.get(id) ?? '', chunk.base, chunk.end))
      const live = needed.filter((id) => !this.#isPacked(names.get(id) ?? '', chunk))
      page.push({ chunk, live, hasCopies: live.length < needed.length })
      bytes += chunk.bytes
      if (bytes >= STEP.bytes) break
    }
    return page
  }

  #isPacked(topic: string, { base, end }: Chunk): boolean {
    const { archive } = this.#machine
    return archive.has(topic, base, end, archive.ofQueue(topic))
  }

  /** Relocates the chunks before `relocateTo` and deletes the settled ones that follow, releasing files up to entry `through`. */
  async #advanceHead(relocateTo: Position, through: number): Promise<void> {
    const { tail } = this.#machine
    const end = tail.storedEnd
    const state = this.#deps.diskState()
    for (let from = -1; from < this.#head; ) {
      from = this.#head
      await this.#scan(from, this.#isPinned(relocateTo) ? from : end, async (page) => {
        const pinned = page.findIndex(({ chunk, live }) => live.length > 0 && chunk.base >= relocateTo)
        const passed = pinned < 0 ? page : page.slice(0, pinned)
        if (passed.some(({ live }) => live.length > 0)) this.#deps.probe.reached('engine.queue.relocated')
        await this.#rewrite(passed)
        this.#head = passed.at(-1)?.chunk.end ?? from
        tail.evictStored(this.#head)
        const { chunk, live = [] } = page[pinned] ?? {}
        const [topic] = (await this.#store.dictionary.namesOf(live.slice(0, 1))).values()
        this.#pin = chunk && topic !== undefined ? { head: this.#head, chunk, topic } : undefined
        return false
      })
      // Files are deleted as a long relocation proceeds, so that it needs little extra space.
      await this.#release(through)
      if (this.#deps.diskState() !== state) return
    }
  }

  #isPinned(relocateTo: Position): boolean {
    if (this.#pin?.head !== this.#head) return false
    const { chunk, topic } = this.#pin
    return chunk.base >= relocateTo && this.#machine.tables.queues.needs(topic, chunk.base, chunk.end) && !this.#isPacked(topic, chunk)
  }

  /** Finds the position up to which relocation gains the most, among the chunks up to entry `through`. */
  async #survey({ liveFraction, liveBytesMax }: Policy, through: number): Promise<Position> {
    let best = { to: this.#head, gain: 0 }
    let { to, gain } = best
    let liveBytes = 0
    let entry: number | undefined
    const gainOfEntries = (upTo: number): number => liveFraction * ENTRY_BYTES * (upTo - (entry ?? upTo))
    await this.#scan(to, this.#machine.tail.storedEnd, async (page) => {
      const closed = page.filter(({ chunk }) => firstEntryOf(chunk) <= through)
      const sizes = await Promise.all(closed.map((checked) => this.#liveBytesOf(checked)))
      for (const [at, { chunk }] of closed.entries()) {
        liveBytes += sizes[at] as number
        if (liveBytes > liveBytesMax) return false
        gain += liveFraction * chunk.bytes + gainOfEntries(firstEntryOf(chunk)) - (sizes[at] as number)
        entry = firstEntryOf(chunk)
        to = chunk.end
        if (gain > best.gain) best = { to, gain }
      }
      return closed.length === page.length
    })
    return liveBytes <= liveBytesMax && gain + gainOfEntries(through) + SLACK_BYTES >= best.gain ? to : best.to
  }

  /** Reads the references of the live topics or of the others, whichever are fewer. */
  async #liveBytesOf({ chunk, live }: CheckedChunk): Promise<number> {
    if (live.length === 0) return 0
    if (2 * live.length <= chunk.topicIds.length) return await bytesOfTopics(this.#store, chunk, live)
    const isLive = new Set(live)
    const settled = chunk.topicIds.filter((id) => !isLive.has(id))
    return chunk.bytes - (await bytesOfTopics(this.#store, chunk, settled))
  }

  /** Deletes the relocated records that have been settled, and raises the log's start. */
  async #sweep({ swept }: Policy): Promise<void> {
    const machine = this.#machine
    let start = this.#head
    let remainingBytes = 0
    await this.#scan(machine.start, this.#head, async (page) => {
      const freed = await this.#rewrite(page.filter(({ chunk, live }) => live.length < chunk.topicIds.length))
      this.#sweptBytes += freed
      remainingBytes += page.reduce((sum, { chunk }) => sum + chunk.bytes, 0) - freed
      start = Math.min(start, page.find(({ live }) => live.length > 0)?.chunk.base ?? ALL)
      return true
    })
    if (!this.#isCurrent) return
    if (start > machine.start) machine.raiseStart(start, 0)
    if (this.#sweptBytes < Math.max(swept.bytesMin, swept.fraction * remainingBytes)) return
    this.#sweptBytes = 0
    await this.#deps.kv.compact?.(keysOfLog(machine.log))
  }

  /**
   * Resolves with the bytes freed. The write follows those of the settlements that justify it, so no crash can keep the removal and
   * lose a settlement.
   */
  async #rewrite(chunks: readonly CheckedChunk[]): Promise<number> {
    if (chunks.length === 0) return 0
    const operations: KvOperation[] = []
    const rewrites = chunks.map(async ({ chunk, live }) => chunk.bytes - (await rewriteChunk(this.#store, chunk, live, operations)))
    await Promise.allSettled(rewrites)
    const freed = (await Promise.all(rewrites)).reduce((sum, bytes) => sum + bytes, 0)
    const evicted = chunks.findLast(({ hasCopies }) => hasCopies)
    if (evicted !== undefined) {
      operations.push(this.#machine.archive.markEvicted(evicted.chunk.end))
      this.#deps.probe.reached('engine.queue.evicted')
    }
    this.#store.writer.add(operations, freed)
    await this.#store.writer.flush()
    this.#rewrites++
    return freed
  }

  /** Deletes the files that end before the head, up to entry `through`. */
  async #release(through: number): Promise<void> {
    const oldest = this.#lastEntryOfOldest(0)
    if (oldest === 0 || oldest > through) return
    const { log, writer } = this.#store
    const isReleased = await this.#step(async () => {
      const written = writer.writtenIndex
      const needed = (await log.firstEntryFrom(this.#head)) ?? written + 1
      const before = Math.min(needed, through + 1, this.#lastEntryNoPeerNeeds() + 1)
      if (before <= oldest) return false
      await writer.persist()
      this.#machine.releaseBefore(before)
      return true
    })
    if (isReleased === true && this.#isCurrent) await this.#deps.files.reclaim()
  }

  /** A snapshot carries all relocated records. The log must outlast its transfer, or a busy log would outrun every snapshot. */
  #lastEntryNoPeerNeeds(): number {
    const { files, diskState, hasLaggingPeer } = this.#deps
    if (diskState() !== 'normal' || !hasLaggingPeer()) return ALL
    const excess = files.pressure().bytes - CATCH_UP_FACTOR * this.#store.writer.storedBytes
    return excess > 0 ? this.#lastEntryOfOldest(excess) : 0
  }

  /** The last entry in the oldest closed files that make up `bytes`; 0 if there is none. */
  #lastEntryOfOldest(bytes: number): number {
    return this.#deps.files.pressure(bytes).holders[0]?.through ?? 0
  }

  async #roll(): Promise<void> {
    const { files } = this.#deps
    const { bytes, freedBytes } = files.pressure()
    if (Math.min(bytes, freedBytes + bytes - this.#rolledAtBytes) < Math.max(ROLL.bytesMin, ROLL.fraction * bytes)) return
    this.#rolledAtBytes = freedBytes + bytes
    await files.beginFile?.()
  }
}

const firstEntryOf = ({ extent }: Chunk): number => must(extent, 'a queue log is a segment log').first

/** Limits a scan whose cost grows with the backlog to a fixed share of the time. */
class ScanPacer {
  readonly #clock: Clock
  #last: { readonly policy: Policy; readonly inputs: string; readonly endMs: number; readonly durationMs: number } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Skips the scan during the pause, and while its policy and inputs are unchanged. */
  async run<Result>(policy: Policy, inputs: string, scan: () => Promise<Result>): Promise<Result | undefined> {
    const startMs = this.#clock.monotonic()
    const last = this.#last
    if (
      last?.policy === policy &&
      (last.inputs === inputs || startMs < last.endMs + Math.min(PAUSE_MS_MAX, policy.pauseFactor * last.durationMs))
    )
      return undefined
    const result = await scan()
    const endMs = this.#clock.monotonic()
    this.#last = { policy, inputs, endMs, durationMs: endMs - startMs }
    return result
  }
}
