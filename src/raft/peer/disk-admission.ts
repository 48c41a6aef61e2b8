// SPDX-License-Identifier: Apache-2.0
// Drops replicated entries and delays snapshots when disk space is short, before a blocked write stalls every group in the log store.
// The leader sees a lost message and retransmits. Heartbeats, votes and small entries pass, so the node can still apply deletions.

import { sleep } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { AppendRequest, GroupId } from '../core/message.ts'

/** After a drop, all appends of the group are ignored for this long, because any response makes the leader resend its whole window. */
const PAUSE_MS = 1_000
const RETRY_MS = 250
const WARN_INTERVAL_MS = 60_000

/** The disk space that replicated entries may use. */
export interface DiskQuota {
  /** Groups with a lower id are exempt. */
  readonly firstGroup: GroupId
  /** Whether an entry carries messages, as opposed to a small control record. */
  readonly isBulk: (data: Buffer) => boolean
  /** Reserves space for this many bytes. Returns false if there is too little. */
  readonly reserve: (bytes: number) => boolean
}

export class DiskAdmission {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #quota: DiskQuota
  readonly #pausedUntilMs = new Map<GroupId, number>()
  #warnedAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, logger: Logger, quota: DiskQuota) {
    this.#clock = clock
    this.#logger = logger
    this.#quota = quota
  }

  admits(group: GroupId, { entries }: AppendRequest): boolean {
    if (group < this.#quota.firstGroup) return true
    if (this.#pausedUntilMs.size > 0) {
      if (this.#clock.monotonic() < (this.#pausedUntilMs.get(group) ?? 0)) return false
      this.#pausedUntilMs.delete(group)
    }
    let bytes = 0
    for (const { kind, data } of entries) if (kind === 'normal' && this.#quota.isBulk(data)) bytes += data.length
    if (bytes === 0 || this.#reserve(bytes)) return true
    this.#pausedUntilMs.set(group, this.#clock.monotonic() + PAUSE_MS)
    return false
  }

  /** Yields each snapshot chunk once there is space for it. */
  async *admitChunks(group: GroupId, chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    for await (const chunk of chunks) {
      while (group >= this.#quota.firstGroup && !this.#reserve(chunk.length)) await sleep(this.#clock, RETRY_MS)
      yield chunk
    }
  }

  forget(group: GroupId): void {
    this.#pausedUntilMs.delete(group)
  }

  #reserve(bytes: number): boolean {
    if (this.#quota.reserve(bytes)) return true
    const nowMs = this.#clock.monotonic()
    if (nowMs - this.#warnedAtMs < WARN_INTERVAL_MS) return false
    this.#warnedAtMs = nowMs
    this.#logger.log('warn', 'the disk has no space for replicated messages: the replicas here lag until space is freed')
    return false
  }
}
