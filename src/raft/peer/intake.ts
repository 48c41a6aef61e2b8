// SPDX-License-Identifier: Apache-2.0
// Drops replicated entries and delays snapshots when disk space is short, before a blocked write stalls every group in the log store.
// The leader sees a lost message and retransmits. Heartbeats, votes and small entries pass, so the node can still apply deletions.

import { sleep } from '#base/pace/sleep'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { AppendRequest, GroupId } from '../core/message.ts'

/** After a drop, all appends of the group are ignored for this long, because any response makes the leader resend its whole window. */
const REST_MS = 1_000
const AGAIN_MS = 250
const LINE_MS = 60_000

/** The disk space that replicated entries may use. */
export interface FollowerRoom {
  /** Groups with a lower id are exempt. */
  readonly firstGroup: GroupId
  /** Whether an entry carries messages, as opposed to a small control record. */
  readonly isBulk: (data: Buffer) => boolean
  /** Reserves space for this many bytes. Returns false if there is too little. */
  readonly takes: (bytes: number) => boolean
}

export class Intake {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #room: FollowerRoom
  readonly #restsUntilMs = new Map<GroupId, number>()
  #lineMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, logger: Logger, room: FollowerRoom) {
    this.#clock = clock
    this.#logger = logger
    this.#room = room
  }

  admits(group: GroupId, { entries }: AppendRequest): boolean {
    if (group < this.#room.firstGroup) return true
    if (this.#restsUntilMs.size > 0) {
      if (this.#clock.monotonic() < (this.#restsUntilMs.get(group) ?? 0)) return false
      this.#restsUntilMs.delete(group)
    }
    let bytes = 0
    for (const { kind, data } of entries) if (kind === 'normal' && this.#room.isBulk(data)) bytes += data.length
    if (bytes === 0 || this.#takes(bytes)) return true
    this.#restsUntilMs.set(group, this.#clock.monotonic() + REST_MS)
    return false
  }

  /** Yields each snapshot chunk once there is space for it. */
  async *whenRoom(group: GroupId, chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    for await (const chunk of chunks) {
      while (group >= this.#room.firstGroup && !this.#takes(chunk.length)) await sleep(this.#clock, AGAIN_MS)
      yield chunk
    }
  }

  forget(group: GroupId): void {
    this.#restsUntilMs.delete(group)
  }

  #takes(bytes: number): boolean {
    if (this.#room.takes(bytes)) return true
    const nowMs = this.#clock.monotonic()
    if (nowMs - this.#lineMs < LINE_MS) return false
    this.#lineMs = nowMs
    this.#logger.log('warn', 'the disk has no space for replicated messages: the replicas here lag until space is freed')
    return false
  }
}
