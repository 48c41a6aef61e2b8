// SPDX-License-Identifier: Apache-2.0
// Drops replicated entries and delays snapshots when disk space is short, before a blocked write stalls every group in the log store.
// The leader sees a lost message and retransmits. Heartbeats, votes and small entries pass, so the node can still apply deletions.
// A group whose space only later entries can free may use more of the reserve, for snapshots and for entries that lack a quorum (D-1122).

import { sleep } from '#base/async/sleep'
import { installationBytes } from '#base/disk-limits'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { AppendRequest, GroupId } from '../core/message.ts'
import type { StateMachine } from '../state-machine.ts'

/** After a drop, all appends of the group are ignored for this long, because any response makes the leader resend its whole window. */
const PAUSE_MS = 1_000
/** After this long, the leader knows of the full disk and has stopped taking messages. */
const URGENT_AFTER_MS = 5_000
const RETRY_MS = 250
/** A snapshot that has not fitted for this long is given up, which frees its staged part. */
const SNAPSHOT_WAIT_MS = 10_000
const WARN_INTERVAL_MS = 60_000

/** The disk space that replicated entries may use. */
export interface DiskQuota {
  /** Groups with a lower id are exempt. */
  readonly firstGroup: GroupId
  /** Whether an entry carries messages, as opposed to a small control record. */
  readonly isBulk: (data: Buffer) => boolean
  /** Reserves space for this many bytes. Returns false unless `laterBytes` would fit too. Urgent writes have a lower threshold. */
  readonly reserve: (bytes: number, isUrgent: boolean, laterBytes: number) => boolean
}

interface AdmittedGroup {
  readonly id: GroupId
  readonly machine: Pick<StateMachine, 'freesSpaceByEntries' | 'storeBytes'>
}

export class DiskAdmission {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #quota: DiskQuota
  readonly #refusals = new Map<GroupId, { readonly sinceMs: number; readonly pausedUntilMs: number }>()
  #warnedAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, logger: Logger, quota: DiskQuota) {
    this.#clock = clock
    this.#logger = logger
    this.#quota = quota
  }

  admits({ id, machine }: AdmittedGroup, { entries, previousIndex, commit }: AppendRequest): boolean {
    if (id < this.#quota.firstGroup) return true
    const refusal = this.#refusals.size === 0 ? undefined : this.#refusals.get(id)
    if (refusal !== undefined && this.#clock.monotonic() < refusal.pausedUntilMs) return false
    let bytes = 0
    for (const { kind, data } of entries) if (kind === 'normal' && this.#quota.isBulk(data)) bytes += data.length
    if (bytes === 0) return true
    if (this.#reserve(bytes, false)) {
      if (refusal !== undefined) this.#refusals.delete(id)
      return true
    }
    const nowMs = this.#clock.monotonic()
    const sinceMs = refusal?.sinceMs ?? nowMs
    const isUrgent = machine.freesSpaceByEntries === true && previousIndex + entries.length > commit && nowMs - sinceMs >= URGENT_AFTER_MS
    if (isUrgent && this.#reserve(bytes, true)) return true
    this.#refusals.set(id, { sinceMs, pausedUntilMs: nowMs + PAUSE_MS })
    return false
  }

  /**
   * Yields each snapshot chunk once there is space to stage and to install it. An installation cannot be abandoned, so one that filled the
   * disk would block the whole store, also after a restart. Throws diskFull if the snapshot is given up.
   */
  async *admitChunks({ id, machine }: AdmittedGroup, chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    const isUrgent = machine.freesSpaceByEntries === true
    let stagedBytes = 0
    for await (const chunk of chunks) {
      stagedBytes += chunk.length
      const laterBytes = isUrgent ? stagedBytes : installationBytes(stagedBytes)
      const fits = (): boolean => this.#reserve(chunk.length, isUrgent, Math.max(0, laterBytes - (machine.storeBytes ?? 0)))
      for (let waitedMs = 0; id >= this.#quota.firstGroup && !fits(); waitedMs += RETRY_MS) {
        if (waitedMs >= SNAPSHOT_WAIT_MS) throw new PlatformError(ERROR_CODES.diskFull, 'the disk has no space for the snapshot')
        await sleep(this.#clock, RETRY_MS)
      }
      yield chunk
    }
  }

  forget(group: GroupId): void {
    this.#refusals.delete(group)
  }

  #reserve(bytes: number, isUrgent: boolean, laterBytes = 0): boolean {
    if (this.#quota.reserve(bytes, isUrgent, laterBytes)) return true
    const nowMs = this.#clock.monotonic()
    if (nowMs - this.#warnedAtMs < WARN_INTERVAL_MS) return false
    this.#warnedAtMs = nowMs
    this.#logger.log('warn', 'the disk has no space for replicated messages: the replicas here lag until space is freed')
    return false
  }
}
