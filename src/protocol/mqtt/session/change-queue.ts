// SPDX-License-Identifier: Apache-2.0
// Runs a session's SUBSCRIBE and UNSUBSCRIBE packets in order. Each waits for the disk or other nodes, and many clients send one
// packet per filter, so consecutive packets of one kind are batched (D-519).
import type { LoopShare } from '#base/async/loop-share'

/** Maximum filters in a batch of several packets, which is handled in one event-loop turn. */
const BATCH_FILTERS_MAX = 128
/** Above this, the connection is paused. */
const WAITING_FILTERS_MAX = 1_000
/** A hard limit for transports that cannot pause. */
const WAITING_PACKETS_MAX = 50_000
const NO_CHANGE = Promise.resolve()

interface ChangedSession {
  readonly context: { readonly changes: Pick<LoopShare, 'enter'> }
  failed(error: unknown): void
}

export interface Change<Session, Packet> {
  /** Only packets with the same handler are batched. */
  readonly handle: (session: Session, packets: readonly Packet[]) => Promise<void>
  readonly packet: Packet
  readonly filterCount: number
  readonly isBatchable: boolean
}

interface Step<Session> {
  readonly handle: Change<Session, never>['handle']
  readonly packets: unknown[]
  filterCount: number
}

export class ChangeQueue<Session extends ChangedSession> {
  readonly #session: Session
  /** Unfinished steps. */
  #stepCount = 0
  /** In steps that have not started. */
  #waitingFilters = 0
  #waitingPackets = 0
  #last: Promise<void> = NO_CHANGE
  /** The last step, while packets may join it. */
  #open: Step<Session> | undefined
  #closed = false

  constructor(session: Session) {
    this.#session = session
  }

  /** Returns false if the queue is full. */
  add<Packet>({ handle, packet, filterCount, isBatchable }: Change<Session, Packet>): boolean {
    if (this.#waitingPackets >= WAITING_PACKETS_MAX) return false
    this.#waitingPackets++
    this.#waitingFilters += filterCount
    const open = this.#open
    if (isBatchable && open?.handle === handle && open.filterCount + filterCount <= BATCH_FILTERS_MAX) {
      open.packets.push(packet)
      open.filterCount += filterCount
      return true
    }
    const step: Step<Session> = { handle, packets: [packet], filterCount }
    this.#open = isBatchable ? step : undefined
    this.#stepCount++
    this.#last = this.#last.then(() => this.#run(step))
    return true
  }

  get isEmpty(): boolean {
    return this.#stepCount === 0
  }

  get hasCapacity(): boolean {
    return this.#waitingFilters <= WAITING_FILTERS_MAX
  }

  /** Resolves when the queue is empty. */
  async settled(): Promise<void> {
    while (this.#stepCount > 0) await this.#last
  }

  /** Changes that have not begun are dropped. */
  close(): void {
    this.#closed = true
  }

  async #run(step: Step<Session>): Promise<void> {
    const isDropped = this.#closed
    if (!isDropped) await this.#session.context.changes.enter()
    if (this.#open === step) this.#open = undefined
    this.#waitingPackets -= step.packets.length
    this.#waitingFilters -= step.filterCount
    try {
      if (!isDropped) await step.handle(this.#session, step.packets as never[])
    } catch (error) {
      this.#session.failed(error)
    } finally {
      this.#stepCount--
    }
  }
}
