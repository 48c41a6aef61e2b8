// SPDX-License-Identifier: Apache-2.0
// Group commit for one log store: everything that its groups have ready goes into one write with one fsync, and whatever arrives
// meanwhile forms the next write. Batches therefore grow by themselves when the disk is busy (D7).

import { soon } from '#base/async/soon'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Mutable } from '#base/mutable'
import type { Clock } from '#base/port/clock'
import type { Histogram, Metrics } from '#base/port/metrics'
import type { Entry } from './core/message.ts'
import type { Ready } from './core/ready.ts'
import type { GroupWrite, LogStore } from './log-store.ts'

/** A group as its pipeline sees it. */
export interface WritingGroup {
  readonly id: number
  /** Takes the group's next write, if it has one. */
  collect(): Ready | undefined
  /** Entries of the next `collect` that may be written early. */
  entriesAhead(): readonly Entry[]
  /** Reports that the collected write is durable. */
  written(): void
  /** Applies committed entries and settles their waiters. */
  applyCommitted(): void
}

export interface WritePipelineOptions {
  /** The metric label. */
  readonly name: string
  /** A write takes no further group once it has this many bytes of entries. */
  readonly writeBytesMax: number
  /** While a write of at least this size is synced, the next write's entries are written ahead. */
  readonly aheadBytesMin: number
  /** Called with the entry bytes of each completed write. */
  readonly onWritten: (bytes: number, batch: readonly GroupWrite[]) => void
  readonly crash: (reason: Error) => void
}

interface SingleWrite {
  readonly write: GroupWrite
  readonly done: () => void
}

const DURATION_BUCKETS_SECONDS = [0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5]
const SIZE_BUCKETS_BYTES = [256, 1024, 4096, 16_384, 65_536, 262_144, 1_048_576, 4_194_304, 16_777_216]
const COUNT_BUCKETS = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]

export class WritePipeline {
  readonly #store: LogStore
  readonly #clock: Clock
  readonly #options: WritePipelineOptions
  readonly #duration: Histogram
  readonly #size: Histogram
  readonly #entryCount: Histogram
  /** In arrival order, so that a busy group cannot starve the others. */
  readonly #dirty = new Set<WritingGroup>()
  #state: 'idle' | 'scheduled' | 'writing' | 'halted' = 'idle'
  /** Entry bytes of the most recently started write. */
  #writingBytes = 0
  #isAheadDue = false
  /** Writes from `writeOnce`, which join the next batch. */
  #singles: SingleWrite[] = []
  /** Resolves `stop` when the write in flight is done. */
  #stopped: (() => void) | undefined

  constructor(store: LogStore, clock: Clock, metrics: Metrics, options: WritePipelineOptions) {
    this.#store = store
    this.#clock = clock
    this.#options = options
    const labels = { store: options.name }
    this.#duration = metrics.histogram(
      'robustmq_raft_write_duration_seconds',
      'Time until a write of the log was durable.',
      DURATION_BUCKETS_SECONDS,
      labels,
    )
    this.#size = metrics.histogram(
      'robustmq_raft_write_size_bytes',
      'Bytes of entries in one write of the log.',
      SIZE_BUCKETS_BYTES,
      labels,
    )
    this.#entryCount = metrics.histogram('robustmq_raft_write_entries', 'Entries in one write of the log.', COUNT_BUCKETS, labels)
  }

  /** The group has something to write. Taken at the end of the running job, or when the write in flight is done. */
  schedule(group: WritingGroup): void {
    this.#dirty.add(group)
    this.#wake()
    if (this.#isAheadDue || !this.#isWritingBulk()) return
    this.#isAheadDue = true
    this.#clock.endOfTurn(this.#writeAhead)
  }

  /** Unschedules a group that was removed or has moved to another store. */
  forget(group: WritingGroup): void {
    this.#dirty.delete(group)
  }

  /** Durably writes the creation or deletion of a group, which must not be scheduled meanwhile. */
  writeOnce(write: GroupWrite): Promise<void> {
    return new Promise((done) => {
      this.#singles.push({ write, done })
      this.#wake()
    })
  }

  /** Stops all further writes and acknowledgements. */
  halt(): void {
    this.#state = 'halted'
  }

  /** Starts no further write, and waits for the one in flight. */
  stop(): Promise<void> {
    if (this.#state !== 'writing') {
      this.halt()
      return Promise.resolve()
    }
    return new Promise((resolve) => {
      this.#stopped = resolve
    })
  }

  #isWritingBulk(): boolean {
    return this.#state === 'writing' && this.#writingBytes >= this.#options.aheadBytesMin && this.#stopped === undefined
  }

  /** Copying megabytes into a file takes about as long as syncing them, and the disk would be idle meanwhile (D-236). */
  readonly #writeAhead = (): void => {
    this.#isAheadDue = false
    if (!this.#isWritingBulk()) return
    const batch: GroupWrite[] = []
    let bytes = 0
    for (const group of this.#dirty) {
      if (bytes >= this.#options.writeBytesMax) break
      const entries = group.entriesAhead()
      if (entries.length > 0) batch.push({ group: group.id, entries })
      for (const entry of entries) bytes += entry.data.length
    }
    this.#store.writeAhead?.(batch)
  }

  #wake(): void {
    if (this.#state !== 'idle') return
    this.#state = 'scheduled'
    soon(this.#drain)
  }

  readonly #drain = (): void => {
    if (this.#state === 'halted') return
    this.#state = 'idle'
    const singles = this.#singles
    // Replaced even if empty, or a later `writeOnce` would be resolved by this write.
    this.#singles = []
    const batch = singles.map(({ write }) => write)
    const groups: WritingGroup[] = []
    const unwritten: WritingGroup[] = []
    let mustSync = singles.length > 0
    let bytes = 0
    let entryCount = 0
    for (const group of this.#dirty) {
      if (bytes >= this.#options.writeBytesMax) break
      this.#dirty.delete(group)
      const ready = group.collect()
      if (ready === undefined) continue
      if (isWriteless(ready)) {
        unwritten.push(group)
        continue
      }
      batch.push(groupWrite(group.id, ready))
      groups.push(group)
      mustSync ||= ready.mustSync
      entryCount += ready.entries.length
      for (const entry of ready.entries) bytes += entry.data.length
    }
    if (batch.length > 0) this.#write(batch, groups, singles, mustSync, bytes, entryCount)
    for (const group of unwritten) {
      group.written()
      group.applyCommitted()
    }
  }

  #write(
    batch: readonly GroupWrite[],
    groups: readonly WritingGroup[],
    singles: readonly SingleWrite[],
    mustSync: boolean,
    bytes: number,
    entryCount: number,
  ): void {
    this.#state = 'writing'
    this.#writingBytes = bytes
    const startedMs = this.#clock.monotonic()
    this.#store
      .write(batch, { sync: mustSync })
      .then(
        () => {
          if (this.#stopped !== undefined) this.halt()
          this.#stopped?.()
          if (this.#state === 'halted') return
          this.#duration.observe((this.#clock.monotonic() - startedMs) / 1000)
          this.#size.observe(bytes)
          this.#entryCount.observe(entryCount)
          this.#completed(groups)
          for (const { done } of singles) done()
          this.#options.onWritten(bytes, batch)
        },
        (error: unknown) => this.#options.crash(this.#writeError(error)),
      )
      .catch((bug: Error) => this.#options.crash(bug))
  }

  /** The next write begins before the entries of this one are applied, so that the disk does not wait for the state machines. */
  #completed(groups: readonly WritingGroup[]): void {
    for (const group of groups) group.written()
    this.#drain()
    for (const group of groups) group.applyCommitted()
  }

  /** A failed write is never retried, because the state of the file is unknown. */
  #writeError(error: unknown): PlatformError {
    const text = `writing the ${this.#options.name} log failed, and the process ends: ${messageOf(error)}`
    return new PlatformError(isPlatformError(error) ? error.code : ERROR_CODES.diskFailed, text, { cause: error })
  }
}

/** A `Ready` may hold only messages that waited for an earlier write. */
const isWriteless = ({ entries, hardState, start }: Ready): boolean =>
  entries.length === 0 && hardState === undefined && start === undefined

function groupWrite(group: number, ready: Ready): GroupWrite {
  const write: Mutable<GroupWrite> = { group, entries: ready.entries }
  if (ready.hardState !== undefined) write.hardState = ready.hardState
  if (ready.start !== undefined) write.start = ready.start
  return write
}
