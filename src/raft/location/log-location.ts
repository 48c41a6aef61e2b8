// SPDX-License-Identifier: Apache-2.0
// The lane whose store currently holds a group's log. It changes when the log moves (log-move.ts).
import type { Entry, GroupId, LogIndex, Term } from '../core/message.ts'
import type { Lane } from '../lane.ts'
import type { EntryPiece, ReadLog } from '../log-store.ts'
import type { WritingGroup } from '../write-pipeline.ts'

export class LogLocation implements ReadLog {
  lane: Lane
  /**
   * The log is in the write-ahead log until it gets a dedicated store, so the state must not refer to its entries. Cleared only when
   * that move is durable.
   */
  isProvisional = false
  #isClosed = false

  constructor(lane: Lane) {
    this.lane = lane
  }

  schedule(group: WritingGroup): void {
    if (!this.#isClosed) this.lane.pipeline.schedule(group)
  }

  /** A removed group writes nothing more, whatever input still reaches it. A later write would recreate its log, or corrupt its successor's. */
  close(group: WritingGroup): void {
    this.#isClosed = true
    this.lane.pipeline.forget(group)
  }

  term(group: GroupId, index: LogIndex): Term | undefined {
    return this.lane.store.term(group, index)
  }

  read(group: GroupId, from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]> {
    return this.lane.store.read(group, from, to, bytesMax)
  }

  readPieces(group: GroupId, pieces: readonly EntryPiece[]): Promise<readonly Buffer[]> {
    return this.lane.store.readPieces(group, pieces)
  }
}
