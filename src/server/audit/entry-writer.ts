// SPDX-License-Identifier: Apache-2.0
// Makes audit entries durable: in the cluster if it answers in time, and otherwise in this node's spool file, from which they are
// committed later. Writes are committed in order and in batches, and retried until they succeed.
import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { EntryWrite } from './entry.ts'
import type { EntryStore } from './entry-store.ts'
import type { SpoolFile } from './spool-file.ts'

/** How long a write waits for the cluster, and then for the spool file. */
export interface Patience {
  readonly clusterMs: number
  readonly spoolMs: number
}

const RETRY_MS = 500
const WARNING_INTERVAL_MS = 60_000
/** The uncommitted bytes at which a node drops each kind of write. Clients cannot crowd out operators, nor anyone a repair or an outcome. */
const BACKLOG_BYTES = { event: 4 << 20, client: 8 << 20, operator: 24 << 20, reserved: 32 << 20 } as const

interface Pending {
  readonly write: EntryWrite
  readonly bytes: number
  /** Spooled or committed. */
  isDurable: boolean
  onCommitted?: () => void
}

export class EntryWriter {
  readonly #clock: Clock
  readonly #store: Pick<EntryStore, 'commit'>
  readonly #spool: SpoolFile
  readonly #sleeper: Sleeper
  readonly #failures: RateLimitedLog
  readonly #drops: RateLimitedLog
  readonly #syncs = new CoalescedCall(() => this.#syncSpool())
  /** The uncommitted writes, oldest first. */
  #backlog: Pending[] = []
  #backlogBytes = 0
  #file: 'unread' | 'absent' | 'present' = 'unread'
  #isOpen = false
  /** The cluster has missed a deadline and has not committed since, so writes do not wait for it. */
  #isLagging = false
  #draining: Promise<void> | undefined

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, store: Pick<EntryStore, 'commit'>, spool: SpoolFile) {
    this.#clock = ports.clock
    this.#store = store
    this.#spool = spool
    this.#sleeper = new Sleeper(ports.clock)
    this.#failures = new RateLimitedLog(ports, 'warn', 'cannot store audit entries yet', WARNING_INTERVAL_MS)
    this.#drops = new RateLimitedLog(ports, 'error', 'too many audit entries are waiting for the cluster', WARNING_INTERVAL_MS)
  }

  /** The writes that the cluster has failed to commit in time. */
  get overdueCount(): number {
    return this.#isLagging ? this.#backlog.length : 0
  }

  /** Starts committing, also what an earlier process has spooled. Until then, and after `close`, writes go to the spool file. */
  async open(): Promise<void> {
    await this.#syncs.join()
    this.#isOpen = true
    this.#drain()
  }

  async close(patience: Patience): Promise<void> {
    await this.flush(patience.clusterMs)
    this.#isOpen = false
    this.#sleeper.wake()
    await waitAtMost(this.#clock, patience.spoolMs, this.#syncs.join())
  }

  /** Waits for the writes so far to be committed. */
  async flush(waitMs: number): Promise<void> {
    if (this.#draining !== undefined) await waitAtMost(this.#clock, waitMs, this.#draining)
  }

  /** A 'pending' write stays in memory and is still retried. */
  async write(
    write: EntryWrite,
    priority: keyof typeof BACKLOG_BYTES,
    { clusterMs, spoolMs }: Patience,
  ): Promise<'durable' | 'pending' | 'dropped'> {
    if (priority === 'client' && this.#backlogBytes > BACKLOG_BYTES.client) await this.flush(clusterMs + spoolMs)
    if (this.#backlogBytes > BACKLOG_BYTES[priority]) {
      this.#drops.log({ action: write.entry.action })
      return 'dropped'
    }
    const pending = this.#pendingOf(write, false)
    this.#backlog.push(pending)
    const committed = new Promise<void>((resolve) => {
      pending.onCommitted = resolve
    })
    this.#drain()
    if (this.#isOpen && !this.#isLagging) await waitAtMost(this.#clock, clusterMs, committed)
    if (pending.isDurable) return 'durable'
    this.#isLagging = true
    // If the disk fails, the cluster gets the rest of the time.
    const spooled = this.#syncs.join().then(() => (pending.isDurable ? undefined : committed))
    await waitAtMost(this.#clock, spoolMs, Promise.race([committed, spooled]))
    return pending.isDurable ? 'durable' : 'pending'
  }

  #pendingOf(write: EntryWrite, isDurable: boolean): Pending {
    const bytes = JSON.stringify(write).length
    this.#backlogBytes += bytes
    return { write, bytes, isDurable }
  }

  #drain(): void {
    if (this.#isOpen && this.#backlog.length > 0) this.#draining ??= this.#commitBacklog()
  }

  async #commitBacklog(): Promise<void> {
    // The writes of one job share a transaction.
    await undefined
    while (this.#isOpen && this.#backlog.length > 0) {
      try {
        const count = await this.#store.commit(writesOf(this.#backlog))
        this.#isLagging = false
        for (const pending of this.#backlog.splice(0, count)) {
          this.#backlogBytes -= pending.bytes
          pending.isDurable = true
          pending.onCommitted?.()
        }
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (!this.#isOpen) break
        this.#failures.log({ where: 'cluster', reason: error.message })
        await this.#sleeper.sleep(RETRY_MS)
      }
    }
    this.#draining = undefined
    if (this.#file !== 'absent') void this.#syncs.join()
  }

  /** Brings the file in line with the backlog. Never rejects for the disk. */
  async #syncSpool(): Promise<void> {
    try {
      if (this.#file === 'unread') {
        const earlier = await this.#spool.read()
        this.#file = earlier === undefined ? 'absent' : 'present'
        this.#backlog = this.#backlog.concat((earlier ?? []).map((write) => this.#pendingOf(write, true)))
        this.#drain()
      }
      if (this.#file === 'present' && !this.#backlog.some(({ isDurable }) => isDurable)) {
        await this.#spool.remove()
        this.#file = 'absent'
      }
      const unsaved = this.#backlog.filter(({ isDurable }) => !isDurable)
      if (unsaved.length === 0) return
      this.#file = 'present'
      await this.#spool.append(unsaved.map(({ write }) => write))
      for (const pending of unsaved) pending.isDurable = true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#failures.log({ where: 'spool file', reason: error.message })
    }
  }
}

function* writesOf(backlog: readonly Pending[]): Generator<EntryWrite> {
  for (const { write } of backlog) yield write
}
