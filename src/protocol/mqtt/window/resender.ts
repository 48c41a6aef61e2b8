// SPDX-License-Identifier: Apache-2.0
// Resends an earlier connection's in-flight messages, with their packet ids, in order and before any new message [MQTT-4.4.0-1]
// [MQTT-4.6.0-1]. The messages of a log that is corrupt, or whose only host or external store is down, are postponed. They hold back only
// that log and those that have taken its topics over, which keeps the order of each topic (D-2042).
import { LazyMap } from '#base/collection/lazy-map'
import type { LogId, Position } from '#contract/client/engine-client'
import { unreadAncestor } from '#contract/client/stripe-lineage'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { InFlight } from '#contract/record/session'
import type { RetryingReads } from '#messaging'

/** A message that was in flight when the earlier connection ended. */
export type Unsent = InFlight & { readonly log: LogId }

/** What a resender needs of its session. */
export interface ResendOutlet {
  filters(): readonly string[]
  /** Free window slots, given that `unsent` in-flight messages are not resent yet. PUBREL needs no slot. */
  capacity(unsent: number): number
  /** False once the client has acknowledged the message. */
  isInFlight(entry: Unsent): boolean
  /** A postponed message takes no slot of the window. */
  setPostponed(entry: Unsent, isPostponed: boolean): void
  resendRelease(packetId: number): void
  /** False when the client cannot take it. */
  resendRecord(entry: Unsent, batch: RecordBatch, cursor: RecordCursor): boolean
  /** Drops a message that retention has removed or that is too large for the client. */
  abandon(entry: Unsent): void
  resent(): void
  failed(error: unknown): void
}

/** Messages fetched from the logs at a time. */
const GROUP_MAX = 64

type Store = Pick<RetryingReads, 'fetch' | 'isUnavailable' | 'mayStayUnreadable' | 'lineage'>

export class Resender {
  readonly #store: Store
  readonly #outlet: ResendOutlet
  #unsent: readonly Unsent[] = []
  #postponed: readonly Unsent[] = []
  readonly #awaitedLogs = new LazyMap<LogId, true>()
  #running = false
  #closed = false

  constructor(store: Store, outlet: ResendOutlet) {
    this.#store = store
    this.#outlet = outlet
  }

  /** While true, no new message may be sent. */
  get pending(): boolean {
    return this.#unsent.length > 0
  }

  /** Whether a new message of the log must wait. */
  blocks(log: LogId): boolean {
    return this.pending || this.#isAwaited(log)
  }

  #isAwaited(log: LogId): boolean {
    const awaited = this.#awaitedLogs
    if (awaited.size === 0) return false
    const position = (ancestor: LogId): Position => (awaited.has(ancestor) ? 0 : Number.POSITIVE_INFINITY)
    return awaited.has(log) || unreadAncestor(this.#store.lineage, log, { position, filters: () => this.#outlet.filters() }) !== undefined
  }

  load(entries: readonly Unsent[]): void {
    this.#unsent = entries
  }

  close(): void {
    this.#closed = true
  }

  /** Resends as many messages as the window allows. */
  async run(): Promise<void> {
    if (this.#running || this.#closed) return
    this.#running = true
    try {
      while (this.pending && !this.#closed) {
        this.#postpone((log) => this.#store.isUnavailable(log))
        if (!this.pending) break
        const group = this.#nextGroup()
        if (group.length === 0) return
        const fetched = await this.#fetch(group)
        if (this.#closed) return
        const failed = new Set(group.flatMap(({ log, released }) => (released || fetched.has(log) ? [] : log)))
        if (failed.size > 0) {
          this.#postpone((log) => failed.has(log) && this.#store.mayStayUnreadable(log))
          continue
        }
        this.#unsent = this.#unsent.slice(group.length)
        for (const entry of group) this.#resend(entry, fetched.get(entry.log) ?? [])
      }
    } catch (error) {
      this.#outlet.failed(error)
    } finally {
      this.#running = false
    }
    this.#outlet.resent()
  }

  #postpone(isDown: (log: LogId) => boolean): void {
    for (const entry of this.#unsent)
      if (!entry.released && !this.#awaitedLogs.has(entry.log) && isDown(entry.log)) void this.#resumeOnReturn(entry)
    const waits = ({ log, released }: Unsent): boolean => !released && this.#isAwaited(log)
    const waiting = this.#unsent.filter(waits)
    if (waiting.length === 0) return
    this.#unsent = this.#unsent.filter((entry) => !waits(entry))
    this.#postponed = [...this.#postponed, ...waiting]
    for (const entry of waiting) if (this.#outlet.isInFlight(entry)) this.#outlet.setPostponed(entry, true)
  }

  async #resumeOnReturn({ log, position }: Unsent): Promise<void> {
    this.#awaitedLogs.set(log, true)
    try {
      // A fetch that fails includes a pause.
      while (!this.#closed && (await this.#store.fetch(log, [position])) === undefined) {
        // A handover may have ended, or been forced.
        if (this.#store.lineage.boundaries.version > 0) await this.#resumePostponed()
      }
    } catch (error) {
      this.#outlet.failed(error)
      return
    }
    this.#awaitedLogs.delete(log)
    await this.#resumePostponed()
  }

  async #resumePostponed(): Promise<void> {
    const resumed = this.#postponed.filter((entry) => !this.#isAwaited(entry.log)).sort((a, b) => a.order - b.order)
    for (const entry of resumed) this.#outlet.setPostponed(entry, false)
    this.#unsent = [...this.#unsent, ...resumed]
    this.#postponed = this.#postponed.filter((entry) => this.#isAwaited(entry.log))
    await this.run()
  }

  #nextGroup(): readonly Unsent[] {
    let capacity = this.#outlet.capacity(this.#unsent.filter(({ released }) => !released).length)
    const group: Unsent[] = []
    for (const entry of this.#unsent) {
      if (group.length === GROUP_MAX || (!entry.released && capacity-- <= 0)) break
      group.push(entry)
    }
    return group
  }

  /** Fetches the records of unreleased messages, by log. Omits the logs that are temporarily unreadable. */
  async #fetch(group: readonly Unsent[]): Promise<ReadonlyMap<LogId, readonly RecordBatch[]>> {
    const positions = new Map<LogId, Position[]>()
    for (const { log, position, released } of group) {
      if (released) continue
      const ofLog = positions.get(log)
      if (ofLog === undefined) positions.set(log, [position])
      else ofLog.push(position)
    }
    const fetched = new Map<LogId, readonly RecordBatch[]>()
    const fetch = async ([log, wanted]: readonly [LogId, Position[]]): Promise<void> => {
      const batches = await this.#store.fetch(
        log,
        wanted.sort((a, b) => a - b),
      )
      if (batches !== undefined) fetched.set(log, batches)
    }
    await Promise.all([...positions].map(fetch))
    return fetched
  }

  #resend(entry: Unsent, batches: readonly RecordBatch[]): void {
    if (entry.released) {
      this.#outlet.resendRelease(entry.packetId)
      return
    }
    const cursor = new RecordCursor()
    for (const batch of batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        if (cursor.position === entry.position && this.#outlet.resendRecord(entry, batch, cursor)) return
      }
    }
    this.#outlet.abandon(entry)
  }
}
