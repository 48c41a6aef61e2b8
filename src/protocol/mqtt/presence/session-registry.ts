// SPDX-License-Identifier: Apache-2.0
// The sessions whose client is connected here, by client id, and the order of those who want to open the same one.

import type { DeliverySample } from '#broker'
import type { ClaimSink } from '#contract/client/claims'
import type { SessionUser } from '#contract/record/session'

/** What the registry needs of a session. */
export interface RegisteredSession {
  /** Ends the connection in favour of a new one of the same client; resolves when the session is closed in meta. */
  takenOver(): Promise<void>
  /** The same in favour of another node: what the client has sent is stored before. */
  giveUp(): Promise<void>
  /** Of the session; a higher one has taken it over. */
  readonly epoch: number
  /** What it has still to get of the logs. False when it is not served any more, and the stored session tells. */
  tellClaims(sink: ClaimSink): boolean
  /** Whose it is; undefined for nobody's. */
  readonly user?: SessionUser | undefined
  /** Of the messages to the client. */
  readonly sample?: Pick<DeliverySample, 'open'>
}

/** Connections that may wait for the same client id, besides the one that opens it: more is a reconnect storm. */
const WAITING_MAX = 15

/** A connection that waits for its turn. */
interface Waiter {
  readonly claimant: object
  /** False: it does not wait any more. */
  readonly proceed: (isTurn: boolean) => void
}

interface Slot {
  session: RegisteredSession | undefined
  /** A connection is in the middle of opening it. */
  isOpening: boolean
  /** Another node has opened the session with this epoch while it was being opened here. */
  displacedBy: number
  readonly waiting: Waiter[]
}

export class SessionRegistry {
  readonly #slots = new Map<string, Slot>()
  #connected = 0

  get connected(): number {
    return this.#connected
  }

  /** By client id. */
  *entries(): IterableIterator<readonly [string, RegisteredSession]> {
    for (const [clientId, { session }] of this.#slots) if (session !== undefined) yield [clientId, session]
  }

  /**
   * Runs `open` when no other connection of the client is in the middle of opening or closing, and after the one that had the session is out of it.
   * 'busy' when too many wait: another takeover is in progress (Q10). 'left' when `claimant`, the connection, left while it waited. 'refused' when
   * `admits` says that it may not have the session: asked before it waits, so that it is in nobody's way, and again when its turn has come.
   */
  async enter(
    clientId: string,
    claimant: object,
    open: () => Promise<RegisteredSession | undefined>,
    admits: (holder: RegisteredSession | undefined) => boolean = () => true,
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
      if (!admits(slot.session)) return 'refused'
      await slot.session?.takenOver()
      this.#set(slot, await open())
      if (slot.session !== undefined && slot.session.epoch < slot.displacedBy) void slot.session.takenOver()
      return 'done'
    } finally {
      const next = slot.waiting.shift()
      // The place is handed on: nobody gets in between.
      if (next !== undefined) next.proceed(true)
      else {
        slot.isOpening = false
        this.#release(clientId, slot)
      }
    }
  }

  /** Another node has opened the session with this epoch. Resolves when nothing of it goes on here that had it before. */
  async displace(clientId: string, epoch: number): Promise<void> {
    const slot = this.#slots.get(clientId)
    if (slot === undefined) return
    if (slot.isOpening) slot.displacedBy = Math.max(slot.displacedBy, epoch)
    if (slot.session !== undefined && slot.session.epoch < epoch) await slot.session.giveUp()
  }

  /** Whether the session that is being opened here with this epoch has been opened again since, as far as this node knows. */
  isDisplaced(clientId: string, epoch: number): boolean {
    return epoch < (this.#slots.get(clientId)?.displacedBy ?? 0)
  }

  /** The connection is gone: it does not wait any more, and holds no place that another could have. */
  leave(clientId: string, claimant: object): void {
    const waiting = this.#slots.get(clientId)?.waiting ?? []
    const at = waiting.findIndex((waiter) => waiter.claimant === claimant)
    if (at >= 0) waiting.splice(at, 1)[0]?.proceed(false)
  }

  /** The session is closed: its place is free, unless it was taken over already. */
  remove(clientId: string, session: RegisteredSession): void {
    const slot = this.#slots.get(clientId)
    if (slot?.session !== session) return
    this.#set(slot, undefined)
    this.#release(clientId, slot)
  }

  #newSlot(clientId: string): Slot {
    const slot: Slot = { session: undefined, isOpening: false, displacedBy: 0, waiting: [] }
    this.#slots.set(clientId, slot)
    return slot
  }

  #set(slot: Slot, session: RegisteredSession | undefined): void {
    this.#connected += (session === undefined ? 0 : 1) - (slot.session === undefined ? 0 : 1)
    slot.session = session
  }

  #release(clientId: string, slot: Slot): void {
    if (!slot.isOpening && slot.session === undefined) this.#slots.delete(clientId)
  }
}
