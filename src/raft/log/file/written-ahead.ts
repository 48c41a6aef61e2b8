// SPDX-License-Identifier: Apache-2.0
// Pipelines log writes: appends the next write's entries while the current write is being synced (D-236). On disk they are ordinary,
// unsynced frames. The write that they belong to skips them, and its sync makes them durable.
import { must } from '#base/assert'
import type { GroupId, LogIndex, Term } from '../../core/message.ts'
import type { GroupWrite } from '../../log-store.ts'

/** Appends a frame and resolves with its head. Returns undefined if the store declines. */
export type AppendAhead = (batch: readonly GroupWrite[]) => Promise<Buffer> | undefined

const changesAnything = ({ entries, hardState, start, dropped }: GroupWrite): boolean =>
  entries.length > 0 || hardState !== undefined || start !== undefined || dropped === true

export class WrittenAhead {
  readonly #append: AppendAhead
  /** Per group, the last entry written ahead. */
  readonly #last = new Map<GroupId, { readonly index: LogIndex; readonly term: Term }>()
  #offered: readonly GroupWrite[] = []
  #heads: Buffer[] = []
  /** Never rejects. */
  #inFlight: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined
  /** The phase of the current write. */
  #phase: 'none' | 'appending' | 'syncing' = 'none'

  constructor(append: AppendAhead) {
    this.#append = append
  }

  /** No frame was started since the last `settle`. */
  get isSettled(): boolean {
    return this.#inFlight === undefined && this.#heads.length === 0 && this.#failure === undefined
  }

  /** Starts a write, and returns the part of its batch that was not written ahead. */
  onWrite(batch: readonly GroupWrite[]): readonly GroupWrite[] {
    this.#phase = 'appending'
    if (this.#last.size === 0) return batch
    const rest = this.#unwritten(batch)
    for (const { group } of batch) this.#last.delete(group)
    return rest
  }

  /** Replaces the previous offer. An offer between writes is dropped, because it could later overwrite newer entries. */
  offer(batch: readonly GroupWrite[]): void {
    if (this.#phase === 'none') return
    this.#offered = batch
    this.#begin()
  }

  /** The current write's frame is appended and its sync has started. */
  onSyncing(): void {
    this.#phase = 'syncing'
    this.#begin()
  }

  onWriteDone(): void {
    this.#phase = 'none'
    this.#offered = []
  }

  /** Resolves with the heads of the frames, in their order, when all are in the file. Rejects when one could not be written. */
  async settle(): Promise<readonly Buffer[]> {
    await this.#inFlight
    if (this.#failure !== undefined) throw this.#failure.error
    const heads = this.#heads
    this.#heads = []
    return heads
  }

  #unwritten(batch: readonly GroupWrite[]): readonly GroupWrite[] {
    return batch.map((write) => this.#withoutWritten(write)).filter(changesAnything)
  }

  /**
   * By the log matching property, an equal index and term prove an equal prefix. Otherwise, or with a new start, everything is written
   * again.
   */
  #withoutWritten(write: GroupWrite): GroupWrite {
    const { group, entries, start } = write
    const last = this.#last.get(group)
    if (last === undefined || entries[0] === undefined || start !== undefined) return write
    const at = last.index - entries[0].index
    return entries[at]?.term === last.term ? { ...write, entries: entries.slice(at + 1) } : write
  }

  #begin(): void {
    if (this.#phase !== 'syncing' || this.#inFlight !== undefined || this.#offered.length === 0 || this.#failure !== undefined) return
    const batch = this.#unwritten(this.#offered)
    this.#offered = []
    const appended = batch.length === 0 ? undefined : this.#append(batch)
    if (appended === undefined) return
    for (const { group, entries } of batch) {
      const { index, term } = must(entries.at(-1), 'only entries are written ahead')
      this.#last.set(group, { index, term })
    }
    this.#inFlight = appended.then(
      (head) => {
        this.#heads.push(head)
        this.#inFlight = undefined
        this.#begin()
      },
      (error: unknown) => {
        this.#failure = { error }
        this.#inFlight = undefined
      },
    )
  }
}
