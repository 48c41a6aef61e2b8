// SPDX-License-Identifier: Apache-2.0
// Packets that leave only when the state they rest on is committed. They leave in the order in which they came.
import type { Clock } from '#base/port/clock'

/** Whoever was held up for so long may have been taken for dead, and others may do its work. */
const HELD_UP_MS = 1_000
const NO_IDS: readonly number[] = []

/** The session whose packets are held. */
interface HeldOwner {
  /** Saves the state as it is when it is called; one call at a time. */
  commit(): Promise<void>
  /** `confirm` is called when a commit took very long: it withdraws what is not to leave any more. */
  readonly shared: { confirm(): Promise<void> }
  readonly link: { sendBytes(bytes: Buffer): void }
  failed(error: unknown): void
}

export class HeldPackets {
  readonly #clock: Clock
  readonly #session: HeldOwner
  #held: Buffer[] = []
  /** Parallel to them: packet ids of messages that may be withdrawn, 0 for all else. */
  #packetIds: number[] = []
  /** The same of those whose state is being committed. */
  #leaving: (Buffer | undefined)[] = []
  #leavingIds = NO_IDS
  #sizeBytes = 0
  #committing = false
  /** No commit has begun since one was asked for. */
  #needsCommit = false
  #dropped = false

  constructor(clock: Clock, session: HeldOwner) {
    this.#clock = clock
    this.#session = session
  }

  /** Something is waiting: what must not overtake it has to wait too. */
  get waiting(): boolean {
    return this.#committing || this.#needsCommit
  }

  /** What waits for a commit that has not begun yet. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** The next packet waits for a commit, whatever it is. Nothing is committed until there is one. */
  requireCommit(): void {
    this.#needsCommit = true
  }

  /** A packet that rests on the state as it is now. */
  add(bytes: Buffer, packetId = 0): void {
    this.requireCommit()
    this.addBehind(bytes, packetId)
  }

  /** A packet that only must not overtake. It asks for no commit of its own, or a steady flow would never stop waiting. */
  addBehind(bytes: Buffer, packetId = 0): void {
    this.#sizeBytes += bytes.length
    this.#held.push(bytes)
    this.#packetIds.push(packetId)
    if (this.#committing) return
    this.#committing = true
    this.#clock.endOfTurn(() => void this.#release())
  }

  /** Messages among them that are not to leave any more. Returns their packet ids. */
  withdraw(isConcerned: (packetId: number) => boolean): readonly number[] {
    const withdrawn: number[] = []
    for (const [at, packetId] of this.#leavingIds.entries()) {
      if (packetId === 0 || this.#leaving[at] === undefined || !isConcerned(packetId)) continue
      this.#leaving[at] = undefined
      withdrawn.push(packetId)
    }
    const isKept = this.#packetIds.map((packetId) => packetId === 0 || !isConcerned(packetId))
    withdrawn.push(...this.#packetIds.filter((_, at) => !isKept[at]))
    this.#held = this.#held.filter((_, at) => isKept[at])
    this.#packetIds = this.#packetIds.filter((_, at) => isKept[at])
    return withdrawn
  }

  /** Messages among them that can't be withdrawn from now on. */
  keep(isConcerned: (packetId: number) => boolean): void {
    const unlessKept = (packetId: number): number => (packetId !== 0 && isConcerned(packetId) ? 0 : packetId)
    this.#leavingIds = this.#leavingIds.map(unlessKept)
    this.#packetIds = this.#packetIds.map(unlessKept)
  }

  /** Nothing leaves any more. */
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
          const beganMs = this.#clock.monotonic()
          await this.#session.commit()
          if (this.#clock.monotonic() - beganMs >= HELD_UP_MS) await this.#session.shared.confirm()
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
