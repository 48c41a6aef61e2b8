// SPDX-License-Identifier: Apache-2.0
// Changes of a session's subscriptions, in the order in which the client asked for them. Each waits for the disk or for other nodes, and many clients send a packet
// for every filter: so packets of one kind that wait behind each other are handled together, like one with all their filters (D-519).
import type { LoopShare } from '#base/pace/loop-share'

/** Packets join until they have so many filters: they are handled in one turn of the loop. */
const JOINT_FILTERS_MAX = 128
/** With more waiting, the client is read no further. */
const WAITING_FILTERS_MAX = 1_000
/** Far more than the last reads can bring: for a transport that does not pause. */
const WAITING_PACKETS_MAX = 50_000
const NO_CHANGE = Promise.resolve()

interface ChangedSession {
  readonly context: { readonly changes: Pick<LoopShare, 'enter'> }
  failed(error: unknown): void
}

export interface Change<Session, Packet> {
  /** Only packets with the same function join. */
  readonly handle: (session: Session, packets: readonly Packet[]) => Promise<void>
  readonly packet: Packet
  readonly filterCount: number
  readonly mayJoin: boolean
}

interface Step<Session> {
  readonly handle: Change<Session, never>['handle']
  readonly packets: unknown[]
  filterCount: number
}

export class ChangeQueue<Session extends ChangedSession> {
  readonly #session: Session
  /** That have not ended. */
  #stepCount = 0
  /** Of steps that have not begun. */
  #waitingFilters = 0
  #waitingPackets = 0
  #last: Promise<void> = NO_CHANGE
  /** The last step, while packets may join it. */
  #open: Step<Session> | undefined
  #closed = false

  constructor(session: Session) {
    this.#session = session
  }

  /** False when too many wait. */
  add<Packet>({ handle, packet, filterCount, mayJoin }: Change<Session, Packet>): boolean {
    if (this.#waitingPackets >= WAITING_PACKETS_MAX) return false
    this.#waitingPackets++
    this.#waitingFilters += filterCount
    const open = this.#open
    if (mayJoin && open?.handle === handle && open.filterCount + filterCount <= JOINT_FILTERS_MAX) {
      open.packets.push(packet)
      open.filterCount += filterCount
      return true
    }
    const step: Step<Session> = { handle, packets: [packet], filterCount }
    this.#open = mayJoin ? step : undefined
    this.#stepCount++
    this.#last = this.#last.then(() => this.#run(step))
    return true
  }

  get isEmpty(): boolean {
    return this.#stepCount === 0
  }

  get hasRoom(): boolean {
    return this.#waitingFilters <= WAITING_FILTERS_MAX
  }

  /** Resolves when none waits. */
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
