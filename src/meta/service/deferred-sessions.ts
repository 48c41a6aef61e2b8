// SPDX-License-Identifier: Apache-2.0
// Sessions that are open but not stored yet (D-2502). A session that ends with its connection and has no will message leaves nothing
// that must survive a crash, except that its uid is never reused. It takes an epoch from a reserved block, and is stored only if it
// lasts for a second or a command needs its row.
import { waitAtMost } from '#base/async/deadline'
import { ignoreFailure } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { CloseSessionRequest, OpenSessionRequest } from '#contract/client/meta-client'
import type { Session, SessionKey, SessionUser } from '#contract/record/session'
import { BY_SESSION } from '../codec/movable-rows.ts'
import { type StoredSession, sessionOf, uidOfFirstEpoch } from '../codec/session-codec.ts'
import { reserveEpochs, storeSession } from '../command/session-command.ts'
import type { GroupClient } from './group-client.ts'
import { type GroupRouter, perGroup } from './split/group-router.ts'

const BLOCK_EPOCHS = 1024
const STORE_AFTER_MS = 1_000

/** A group's reserved epochs, from `next` to before `end`. */
interface Block {
  next: number
  end: number
  refill: Promise<void> | undefined
}

interface Deferred {
  readonly session: Session
  storing: Promise<void> | undefined
}

const nameOf = ({ tenant, clientId }: SessionKey): string => `${tenant}\0${clientId}`

const rowOf = ({ uid, epoch, owner, user }: Pick<StoredSession, 'uid' | 'epoch' | 'owner' | 'user'>): StoredSession => ({
  uid,
  epoch,
  owner,
  user,
  expirySeconds: 0,
  disconnectedAtMs: 0,
  subscribed: false,
  will: undefined,
})

export class DeferredSessions {
  readonly #data: GroupRouter
  readonly #clock: Clock
  readonly #blockOf = perGroup((): Block => ({ next: 0, end: 0, refill: undefined }))
  readonly #sessions = new Map<string, Deferred>()
  #timer: Timer | undefined

  constructor(data: GroupRouter, clock: Clock) {
    this.#data = data
    this.#clock = clock
  }

  /** Resolves with undefined if the caller must commit the open. */
  async open(request: OpenSessionRequest, user: SessionUser | undefined): Promise<Session | undefined> {
    const data = this.#data
    const group = data.firstFor(BY_SESSION, request)
    const block = this.#blockOf(group)
    if (block.next === block.end) {
      block.refill ??= this.#refill(group, block, request)
      await block.refill
    }
    // During a split, the session may belong to a child that has yet to raise its counter above the block.
    const isSplitting = data.groups.length > data.routes.groups.length || group !== data.firstFor(BY_SESSION, request)
    if (block.next === block.end || isSplitting || this.#sessions.has(nameOf(request))) return undefined
    const epoch = block.next++
    const uid = uidOfFirstEpoch(epoch, data.groups.indexOf(group), data.initial.length)
    const session = sessionOf(request, rowOf({ uid, epoch, owner: request.owner, user }))
    this.#sessions.set(nameOf(request), { session, storing: undefined })
    this.#timer ??= this.#clock.after(STORE_AFTER_MS, this.#onTimer)
    return session
  }

  find(key: SessionKey): Session | undefined {
    return this.#sessions.get(nameOf(key))?.session
  }

  /** Returns false if the caller must commit the close. */
  close(request: CloseSessionRequest): boolean {
    const deferred = this.#sessions.get(nameOf(request))
    if (deferred?.session.epoch !== request.epoch || deferred.storing !== undefined || request.expirySeconds > 0) return false
    this.#remove(request)
    return true
  }

  /** Undefined if the session is not deferred. After a rejection, it still is. */
  store(key: SessionKey): Promise<void> | undefined {
    const deferred = this.#sessions.get(nameOf(key))
    if (deferred !== undefined) deferred.storing ??= this.#store(deferred)
    return deferred?.storing
  }

  /** Ignores failures and waits only briefly, so that stored sessions can be listed while the disk is full or stalled. */
  async storeAll(): Promise<void> {
    if (this.#sessions.size === 0) return
    const stores = Array.from(this.#sessions.values(), ({ session }) => this.store(session)?.catch(ignoreFailure))
    await waitAtMost(this.#clock, STORE_AFTER_MS, Promise.all(stores))
  }

  async #refill(group: GroupClient, block: Block, key: SessionKey): Promise<void> {
    const first: unknown = await group.submit(reserveEpochs(key, BLOCK_EPOCHS)).catch(ignoreFailure)
    block.refill = undefined
    // A group that has split turns the key away.
    if (typeof first !== 'number') return
    block.next = first
    block.end = first + BLOCK_EPOCHS
  }

  async #store(deferred: Deferred): Promise<void> {
    const { session } = deferred
    try {
      await this.#data.submit(BY_SESSION, session, storeSession(session, rowOf(session)))
      this.#remove(session)
    } finally {
      deferred.storing = undefined
    }
  }

  #remove(key: SessionKey): void {
    this.#sessions.delete(nameOf(key))
    if (this.#sessions.size > 0) return
    this.#timer?.cancel()
    this.#timer = undefined
  }

  readonly #onTimer = (): void => {
    this.#timer = this.#clock.after(STORE_AFTER_MS, this.#onTimer)
    void this.storeAll()
  }
}
