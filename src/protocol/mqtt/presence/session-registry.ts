// SPDX-License-Identifier: Apache-2.0
// The sessions connected to this node, by client id. Serializes concurrent connections with the same id.

import type { Access, DeliverySample, Dropped } from '#broker'
import type { RetentionHoldSink } from '#contract/client/retention-holds'
import type { SessionUser } from '#contract/record/session'

/** What the registry needs of a session. */
export interface RegisteredSession {
  /** Ends the connection in favour of a new one of the same client; resolves when the session is closed in meta. */
  takenOver(): Promise<void>
  /** Yields the session to another node, after briefly waiting for the client's messages. Resolves when none is in flight. */
  yieldToPeer(): Promise<void>
  /** `yieldToPeer` without the wait. The connection is closed when the call returns. */
  abandon(): Promise<void>
  /** A higher epoch means a takeover. */
  readonly epoch: number
  /** Reports the log positions that the session still needs, unless the metadata has them. */
  reportRetentionHolds(sink: RetentionHoldSink): void
  readonly access?: Access
  /** The user that the session is bound to, if any. */
  readonly user?: SessionUser | undefined
  /** Its subscriptions, unless the metadata has them. */
  readonly unstoredSubscriptions?: number
  /** The delivery latency sample. */
  readonly sample?: Pick<DeliverySample, 'open'>
}

/** Connections that may queue for one client id. More indicate a reconnect storm. */
const WAITING_MAX = 15

/** A connection that waits for its turn. */
interface Waiter {
  readonly claimant: object
  /** Called with false if the connection closed while queued. */
  readonly proceed: (isTurn: boolean) => void
}

interface Slot {
  session: RegisteredSession | undefined
  /** A connection is in the middle of opening it. */
  isOpening: boolean
  /** Another node has opened the session with this epoch. */
  displacedBy: number
  /** `displacedBy` at the last `abandonDisplaced`. */
  abandonedBy: number
  /** Resolves when the current attempt to open the session has ended. */
  opened: Promise<unknown> | undefined
  readonly waiting: Waiter[]
}

export class SessionRegistry {
  readonly #slots = new Map<string, Slot>()
  /** The slots with a `displacedBy`. */
  readonly #displaced = new Set<Slot>()
  readonly #onAbandoned: () => void
  #connected = 0

  /** `onAbandoned` is called after connections were closed whose new owners have not waited for them. */
  constructor(onAbandoned: () => void = () => {}) {
    this.#onAbandoned = onAbandoned
  }

  get connected(): number {
    return this.#connected
  }

  /** Takes a pass over the sessions. */
  countUnstoredSubscriptions(): number {
    let count = 0
    for (const { session } of this.#slots.values()) count += session?.unstoredSubscriptions ?? 0
    return count
  }

  /** Whether no client is connected or connecting. */
  get isEmpty(): boolean {
    return this.#slots.size === 0
  }

  /** The clients that are connected or connecting. */
  clientIds(): readonly string[] {
    return [...this.#slots.keys()]
  }

  accessOf(clientId: string): Access | undefined {
    return this.#slots.get(clientId)?.session?.access
  }

  /** By client id. */
  *entries(): IterableIterator<readonly [string, RegisteredSession]> {
    for (const [clientId, { session }] of this.#slots) if (session !== undefined) yield [clientId, session]
  }

  /**
   * Runs `open` after earlier connections with this id have finished opening, and the current one has been taken over. Returns 'busy'
   * if too many are queued, 'left' if `claimant` closed while queued, and 'refused' if `admits` fails. `admits` is checked before
   * queueing, so that a refused client blocks nobody, and again afterwards. `schedule` decides when the takeover and `open`
   * run, or that they do not.
   */
  async enter(
    clientId: string,
    claimant: object,
    open: () => Promise<RegisteredSession | undefined>,
    admits: (holder: RegisteredSession | undefined) => boolean = () => true,
    schedule: <T>(step: () => Promise<T>) => Promise<T | Dropped> = (step) => step(),
  ): Promise<'done' | 'busy' | 'left' | 'refused'> {
    if (!admits(this.#slots.get(clientId)?.session)) return 'refused'
    const slot = this.#slots.get(clientId) ?? this.#newSlot(clientId)
    if (slot.isOpening) {
      if (slot.waiting.length >= WAITING_MAX) return 'busy'
      const isTurn = await new Promise<boolean>((proceed) => slot.waiting.push({ claimant, proceed }))
      if (!isTurn) return 'left'
    }
    slot.isOpening = true
    try {
      return await schedule(async () => {
        if (!admits(slot.session)) return 'refused'
        await slot.session?.takenOver()
        const opening = open().then((session) => {
          this.#set(slot, session)
          if (session !== undefined && session.epoch < slot.displacedBy) void session.abandon()
          if (session !== undefined && session.epoch < slot.abandonedBy) this.#onAbandoned()
        })
        slot.opened = Promise.allSettled([opening])
        await opening
        return 'done'
      })
    } finally {
      slot.opened = undefined
      const next = slot.waiting.shift()
      // `isOpening` stays set, so no new connection can jump the queue.
      if (next !== undefined) next.proceed(true)
      else {
        slot.isOpening = false
        this.#release(clientId, slot)
      }
    }
  }

  /** Another node has opened the session with this epoch. Resolves when any older local connection has yielded. */
  async displace(clientId: string, epoch: number): Promise<void> {
    const slot = this.#slots.get(clientId)
    if (slot === undefined) return
    slot.displacedBy = Math.max(slot.displacedBy, epoch)
    this.#displaced.add(slot)
    // A connection handles the packets behind its CONNECT as soon as it has the session.
    if (slot.opened !== undefined) await slot.opened
    if (slot.session !== undefined && slot.session.epoch < epoch) await slot.session.yieldToPeer()
  }

  /** Ends the connections that are still yielding, because their new owners have not waited for them. */
  abandonDisplaced(): void {
    for (const slot of [...this.#displaced]) {
      slot.abandonedBy = slot.displacedBy
      if (slot.session !== undefined && slot.session.epoch < slot.displacedBy) void slot.session.abandon()
    }
    this.#displaced.clear()
    this.#onAbandoned()
  }

  /** Another node is about to open the session. Resolves when no connection up to this epoch has it or is opening it. */
  async vacate(clientId: string, epoch: number): Promise<void> {
    await this.displace(clientId, epoch + 1)
    const open = async (): Promise<undefined> => undefined
    await this.enter(clientId, open, open, (holder) => holder === undefined || holder.epoch <= epoch)
  }

  /** The epoch of the client's connection; 0 if it has none. */
  epochOf(clientId: string): number {
    return this.#slots.get(clientId)?.session?.epoch ?? 0
  }

  /** Removes a closed connection from the queue. */
  leave(clientId: string, claimant: object): void {
    const waiting = this.#slots.get(clientId)?.waiting ?? []
    const at = waiting.findIndex((waiter) => waiter.claimant === claimant)
    if (at >= 0) waiting.splice(at, 1)[0]?.proceed(false)
  }

  /** Unregisters a closed session, unless it has been replaced. */
  remove(clientId: string, session: RegisteredSession): void {
    const slot = this.#slots.get(clientId)
    if (slot?.session !== session) return
    this.#set(slot, undefined)
    this.#release(clientId, slot)
  }

  #newSlot(clientId: string): Slot {
    const slot: Slot = { session: undefined, isOpening: false, displacedBy: 0, abandonedBy: 0, opened: undefined, waiting: [] }
    this.#slots.set(clientId, slot)
    return slot
  }

  #set(slot: Slot, session: RegisteredSession | undefined): void {
    this.#connected += (session === undefined ? 0 : 1) - (slot.session === undefined ? 0 : 1)
    slot.session = session
  }

  #release(clientId: string, slot: Slot): void {
    if (slot.isOpening || slot.session !== undefined) return
    this.#slots.delete(clientId)
    this.#displaced.delete(slot)
  }
}
