// SPDX-License-Identifier: Apache-2.0
// Entries that go into the file while the write before theirs is being synced (D-236). On the disk they are ordinary frames that are not durable yet. Their own
// write leaves them out, and its sync covers them.
import { must } from '#base/assert'
import type { GroupId, LogIndex, Term } from '../../core/message.ts'
import type { GroupWrite } from '../../log-store.ts'

/** Appends a frame, and resolves with its head. Undefined when the frame is not begun. */
export type AppendAhead = (batch: readonly GroupWrite[]) => Promise<Buffer> | undefined

const changesAnything = ({ entries, hardState, start, dropped }: GroupWrite): boolean =>
  entries.length > 0 || hardState !== undefined || start !== undefined || dropped === true

export class WrittenAhead {
  readonly #append: AppendAhead
  /** Of each group, the last entry that was written ahead of its next write. */
  readonly #last = new Map<GroupId, { readonly index: LogIndex; readonly term: Term }>()
  #offered: readonly GroupWrite[] = []
  #heads: Buffer[] = []
  /** Never rejects. */
  #underWay: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined
  /** Of the write under way. */
  #phase: 'none' | 'appending' | 'syncing' = 'none'

  constructor(append: AppendAhead) {
    this.#append = append
  }

  /** Nothing was begun since the last `settle`. */
  get isSettled(): boolean {
    return this.#underWay === undefined && this.#heads.length === 0 && this.#failure === undefined
  }

  /** A write begins. Returns what is left to write of its batch. */
  onWrite(batch: readonly GroupWrite[]): readonly GroupWrite[] {
    this.#phase = 'appending'
    if (this.#last.size === 0) return batch
    const rest = this.#unwritten(batch)
    for (const { group } of batch) this.#last.delete(group)
    return rest
  }

  /** Replaces the offer before it. One that comes between two writes is dropped: after the next write it would undo newer entries. */
  offer(batch: readonly GroupWrite[]): void {
    if (this.#phase === 'none') return
    this.#offered = batch
    this.#begin()
  }

  /** The frame of the write under way is in the file, and its sync has begun. */
  onSyncing(): void {
    this.#phase = 'syncing'
    this.#begin()
  }

  onWriteOver(): void {
    this.#phase = 'none'
    this.#offered = []
  }

  /** Resolves with the heads of the frames, in their order, when all are in the file. Rejects when one could not be written. */
  async settle(): Promise<readonly Buffer[]> {
    await this.#underWay
    if (this.#failure !== undefined) throw this.#failure.error
    const heads = this.#heads
    this.#heads = []
    return heads
  }

  #unwritten(batch: readonly GroupWrite[]): readonly GroupWrite[] {
    return batch.map((write) => this.#withoutWritten(write)).filter(changesAnything)
  }

  /** Two logs with an entry of the same index and term are the same up to it. Otherwise, and with a new start, all is written and replaces what went ahead. */
  #withoutWritten(write: GroupWrite): GroupWrite {
    const { group, entries, start } = write
    const last = this.#last.get(group)
    if (last === undefined || entries[0] === undefined || start !== undefined) return write
    const at = last.index - entries[0].index
    return entries[at]?.term === last.term ? { ...write, entries: entries.slice(at + 1) } : write
  }

  #begin(): void {
    if (this.#phase !== 'syncing' || this.#underWay !== undefined || this.#offered.length === 0 || this.#failure !== undefined) return
    const batch = this.#unwritten(this.#offered)
    this.#offered = []
    const appended = batch.length === 0 ? undefined : this.#append(batch)
    if (appended === undefined) return
    for (const { group, entries } of batch) {
      const { index, term } = must(entries.at(-1), 'only entries are written ahead')
      this.#last.set(group, { index, term })
    }
    this.#underWay = appended.then(
      (head) => {
        this.#heads.push(head)
        this.#underWay = undefined
        this.#begin()
      },
      (error: unknown) => {
        this.#failure = { error }
        this.#underWay = undefined
      },
    )
  }
}
