// SPDX-License-Identifier: Apache-2.0
// The leader's view of one replica's log, its own included, and the flow control for that replica.
import { assert } from '#base/assert'
import { INDEX_NONE, type LogIndex } from '../message.ts'

/**
 * 'probe': the point where the logs diverge is unknown, so one request is in flight at a time. 'replicate': entries are pipelined
 * within a window. 'snapshot': the needed entries are compacted, and replication waits for a snapshot transfer.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** Limits on unacknowledged appends per replica. */
export interface InflightLimits {
  readonly inflightMessagesMax: number
  readonly inflightBytesMax: number
}

interface Inflight {
  readonly lastIndex: LogIndex
  readonly bytes: number
}

export class Progress {
  /** The replica's log is durable and matches the leader's up to this index. Never decreases within a term. */
  #match: LogIndex = INDEX_NONE
  /** The next entry to send. Always above `match`. */
  #next: LogIndex
  #state: ProgressState = 'probe'
  /** A probe is in flight. It is repeated after the next heartbeat response. */
  #paused = false
  /** An append must be sent even without new entries, because earlier ones may be lost. */
  #mustSend = true
  #inflight: Inflight[] = []
  #inflightBytes = 0
  /** First index of the log store read in progress for this replica. */
  #loadingFrom: LogIndex | undefined
  /** The last commit index sent to the replica. */
  #sentCommit: LogIndex = INDEX_NONE
  /** The request sequence number when `match` last advanced. Any later request must find the log at least that long. */
  #matchedAt = 0
  /** The highest committed index that the replica acknowledged in an earlier term. Its log can never be shorter. */
  readonly #floor: LogIndex
  #lostLog = false
  #conflicting = false
  /** The replica has responded since the last quorum check. */
  recentlyActive = true
  /** The last heartbeat round that the replica acknowledged. */
  readRound = 0

  constructor(next: LogIndex, floor: LogIndex = INDEX_NONE) {
    assert(next > INDEX_NONE, 'the next index of a replica is above the first')
    this.#next = next
    this.#floor = floor
  }

  get match(): LogIndex {
    return this.#match
  }

  /** The index that counts towards the commit quorum: `match`, unless the replica is excluded. */
  get quorumMatch(): LogIndex {
    return this.isExcluded ? INDEX_NONE : this.#match
  }

  /** The highest index that the replica acknowledged in this or an earlier term. */
  get acknowledged(): LogIndex {
    return Math.max(this.#match, this.#floor)
  }

  get next(): LogIndex {
    return this.#next
  }

  get state(): ProgressState {
    return this.#state
  }

  /** The replica lost acknowledged entries. It counts towards no quorum and is sent only `logLost` notices. */
  get hasLostLog(): boolean {
    return this.#lostLog
  }

  /** The replica has committed entries that this leader lacks. It is sent nothing for the rest of the term, so that it keeps them. */
  get isConflicting(): boolean {
    return this.#conflicting
  }

  /** The replica counts towards no quorum. */
  get isExcluded(): boolean {
    return this.#lostLog || this.#conflicting
  }

  get loadingFrom(): LogIndex | undefined {
    return this.#loadingFrom
  }

  /** Whether nothing at all may be sent now. */
  get isPaused(): boolean {
    return this.#state === 'snapshot' || this.#paused || this.isExcluded || this.#loadingFrom !== undefined
  }

  isFull({ inflightMessagesMax, inflightBytesMax }: InflightLimits): boolean {
    return this.#inflight.length >= inflightMessagesMax || this.#inflightBytes >= inflightBytesMax
  }

  /** Whether an append is due even without entries. */
  needsEmptyAppend(commit: LogIndex): boolean {
    return this.#mustSend || this.#state === 'probe' || Math.min(commit, this.#next - 1) > this.#sentCommit
  }

  /** Records a sent append of `count` entries and `bytes` bytes. */
  sent(count: number, bytes: number, commit: LogIndex): void {
    this.#mustSend = false
    if (this.#state === 'probe') {
      this.#paused = true
      return
    }
    this.#next += count
    this.#sentCommit = Math.min(commit, this.#next - 1)
    if (count === 0) return
    this.#inflight.push({ lastIndex: this.#next - 1, bytes })
    this.#inflightBytes += bytes
  }

  /** Handles a heartbeat response: the replica is reachable, but earlier appends may have been lost. */
  resume(lastIndex: LogIndex): void {
    this.#paused = false
    if (this.#match < lastIndex) this.#mustSend = true
  }

  /** Returns false for a stale or duplicate acknowledgement. `sequence` is the leader's current request sequence number. */
  acknowledge(index: LogIndex, sequence = 0): boolean {
    const hasAdvanced = index > this.#match
    if (hasAdvanced) {
      this.#match = index
      this.#matchedAt = sequence
      this.#next = Math.max(this.#next, index + 1)
    }
    assert(this.#match < this.#next, 'match is below next')
    let freed = 0
    while (freed < this.#inflight.length && (this.#inflight[freed] as Inflight).lastIndex <= index) {
      this.#inflightBytes -= (this.#inflight[freed++] as Inflight).bytes
    }
    if (freed > 0) this.#inflight.splice(0, freed)
    return hasAdvanced
  }

  /** Starts pipelining after `match`. */
  replicate(): void {
    this.#become('replicate', this.#match + 1)
  }

  /** Falls back to probing, because sent entries may be lost. */
  probe(): void {
    this.#become('probe', this.#match + 1)
  }

  awaitSnapshot(): void {
    this.#become('snapshot', this.#next)
  }

  /** Ends a snapshot transfer. Replication resumes with the replica's next append or heartbeat response. */
  snapshotDone(index: LogIndex | undefined): void {
    this.#become('probe', Math.max(this.#match, index ?? INDEX_NONE) + 1)
    this.#paused = true
  }

  /** Handles a rejected append at `index`, whose hint is `probeIndex`. Returns false if the rejection is stale. */
  reject(index: LogIndex, probeIndex: LogIndex): boolean {
    if (this.#state === 'snapshot' || index <= this.#match) return false
    if (this.#state === 'replicate') {
      this.probe()
      return true
    }
    // Only the probe in flight counts.
    if (index !== this.#next - 1) return false
    this.#next = Math.max(Math.min(index, probeIndex + 1), this.#match + 1)
    this.#paused = false
    return true
  }

  /** Whether the rejection of request `sequence`, with hint `probeIndex`, proves that the replica lost acknowledged entries. */
  provesLogLoss(probeIndex: LogIndex, sequence: number): boolean {
    return (sequence > this.#matchedAt && probeIndex < this.#match) || probeIndex < this.#floor
  }

  markLogLost(): void {
    this.#lostLog = true
  }

  markConflicting(): void {
    this.#conflicting = true
  }

  startLoad(): void {
    this.#loadingFrom = this.#next
  }

  endLoad(): void {
    this.#loadingFrom = undefined
  }

  #become(state: ProgressState, next: LogIndex): void {
    this.#state = state
    this.#next = next
    this.#paused = false
    this.#mustSend = state === 'probe'
    this.#inflight = []
    this.#inflightBytes = 0
    this.#loadingFrom = undefined
    this.#sentCommit = INDEX_NONE
    assert(this.#match < this.#next, 'match is below next')
  }
}
