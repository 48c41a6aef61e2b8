// SPDX-License-Identifier: Apache-2.0
// A FIFO queue of outgoing packets that wait until the session state they depend on is committed.
import type { Clock } from '#base/port/clock'

/** After a commit this slow, the node may have been considered dead and its groups reassigned. */
const STALL_MS = 1_000
const NO_IDS: readonly number[] = []

/** The session whose packets are held. */
interface HeldOwner {
  /** Saves the current state. Never called concurrently. */
  commit(): Promise<void>
  /** `confirm` is called after a very slow commit, and withdraws messages that must no longer be sent. */
  readonly shared: { confirm(): Promise<void> }
  readonly link: { sendBytes(bytes: Buffer): void }
  failed(error: unknown): void
}

export class HeldPackets {
  readonly #clock: Clock
  readonly #session: HeldOwner
  #held: Buffer[] = []
  /** Parallel to `#held`: the packet id of a withdrawable message, otherwise 0. */
  #packetIds: number[] = []
  /** The packets that the running commit covers. */
  #leaving: (Buffer | undefined)[] = []
  #leavingIds = NO_IDS
  #sizeBytes = 0
  #committing = false
  /** A commit was requested and has not started. */
  #needsCommit = false
  #dropped = false

  constructor(clock: Clock, session: HeldOwner) {
    this.#clock = clock
    this.#session = session
  }

  /** While true, later messages must be queued too, to keep their order. */
  get waiting(): boolean {
    return this.#committing || this.#needsCommit
  }

  /** Bytes waiting for a commit that has not started. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Makes the next packet wait for a commit. No commit starts before there is one. */
  requireCommit(): void {
    this.#needsCommit = true
  }

  /** Queues a packet that depends on the current state. */
  add(bytes: Buffer, packetId = 0): void {
    this.requireCommit()
    this.addBehind(bytes, packetId)
  }

  /** Queues a packet only to keep the order. It requests no commit, or a steady flow would never drain the queue. */
  addBehind(bytes: Buffer, packetId = 0): void {
    this.#sizeBytes += bytes.length
    this.#held.push(bytes)
    this.#packetIds.push(packetId)
    if (this.#committing) return
    this.#committing = true
    this.#clock.endOfTurn(() => void this.#release())
  }

  /** Removes the matching messages and returns their packet ids. */
  withdraw(matches: (packetId: number) => boolean): readonly number[] {
    const withdrawn: number[] = []
    for (const [at, packetId] of this.#leavingIds.entries()) {
      if (packetId === 0 || this.#leaving[at] === undefined || !matches(packetId)) continue
      this.#leaving[at] = undefined
      withdrawn.push(packetId)
    }
    const isKept = this.#packetIds.map((packetId) => packetId === 0 || !matches(packetId))
    withdrawn.push(...this.#packetIds.filter((_, at) => !isKept[at]))
    this.#held = this.#held.filter((_, at) => isKept[at])
    this.#packetIds = this.#packetIds.filter((_, at) => isKept[at])
    return withdrawn
  }

  /** Makes the matching messages non-withdrawable. */
  keep(matches: (packetId: number) => boolean): void {
    const unlessKept = (packetId: number): number => (packetId !== 0 && matches(packetId) ? 0 : packetId)
    this.#leavingIds = this.#leavingIds.map(unlessKept)
    this.#packetIds = this.#packetIds.map(unlessKept)
  }

  /** Discards all packets. */
  drop(): void {
    this.#dropped = true
    this.#held = []
    this.#packetIds = []
  }

  async #release(): Promise<void> {
    try {
      while (this.#held.length > 0) {
        this.#leaving = this.#held
        this.#leavingIds = this.#packetIds
        this.#held = []
        this.#packetIds = []
        this.#sizeBytes = 0
        if (this.#needsCommit) {
          this.#needsCommit = false
          const startedMs = this.#clock.monotonic()
          await this.#session.commit()
          if (this.#clock.monotonic() - startedMs >= STALL_MS) await this.#session.shared.confirm()
        }
        if (this.#dropped) return
        for (const bytes of this.#leaving) if (bytes !== undefined) this.#session.link.sendBytes(bytes)
      }
    } catch (error) {
      this.#session.failed(error)
    } finally {
      this.#leaving = []
      this.#leavingIds = NO_IDS
      this.#committing = false
    }
  }
}
