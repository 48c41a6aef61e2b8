// SPDX-License-Identifier: Apache-2.0
// Turns away the entries and snapshots for which the disk has no room, before a write waits for it and holds up all groups of its log store. To the leader that is a message
// which was lost: it sends the entries again. Heartbeats, votes and small entries pass, so the node stays a member that can make room.

import { sleep } from '#base/pace/sleep'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { AppendRequest, GroupId } from '../core/message.ts'

/** A leader that is answered at all sends its whole window again, so none is answered for this time. */
const REST_MS = 1_000
const AGAIN_MS = 250
const LINE_MS = 60_000

/** What a follower may store. */
export interface FollowerRoom {
  /** Groups before this one are never turned away. */
  readonly firstGroup: GroupId
  /** Whether an entry is of those that fill disks. */
  readonly isBulk: (data: Buffer) => boolean
  /** Whether so many bytes of them may be stored now. */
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

  /** The chunks of a snapshot, each when there is room for it. */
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
    this.#logger.log('warn', 'the disk has no room for the messages of other nodes: the replicas here lag behind until there is some')
    return false
  }
}
