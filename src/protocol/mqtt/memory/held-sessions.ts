// SPDX-License-Identifier: Apache-2.0
// The memory sessions that this process holds. An offline one is an encoded state, and owns the registrations of its filters.
import type { LoopShare } from '#base/async/loop-share'
import { SortedKeys } from '#base/collection/sorted-keys'
import type { Session } from '#contract/record/session'
import type { ShardStore } from '#messaging'
import { decodeState, encodeState, type MemoryState, staysRegistered } from './memory-state.ts'

/** The estimated heap of an entry and of a registered filter, besides their strings. */
const SESSION_BYTES = 160
const FILTER_BYTES = 120

export type SessionEpoch = Pick<Session, 'clientId' | 'uid' | 'epoch'>

/** A session's state as of the connection with this epoch. */
export interface HeldState extends SessionEpoch {
  readonly state: string
}

interface OfflineEntry extends HeldState {
  readonly sizeBytes: number
  readonly subscriptionCount: number
  /** A portable state has registered nothing here. */
  readonly isRegistered: boolean
}

export interface ConnectedSession extends SessionEpoch {
  state(): MemoryState
}

export interface HeldPage {
  readonly sessions: readonly HeldState[]
  readonly isLast: boolean
}

/** A page ends with the session that exceeds this. */
const PAGE_BYTES_MAX = 1024 * 1024

export class HeldSessions {
  readonly #store: Pick<ShardStore, 'deregister'>
  readonly #share: Pick<LoopShare, 'each'>
  /** By client id, longest offline first. */
  readonly #offline = new Map<string, OfflineEntry>()
  readonly #connected = new Map<string, ConnectedSession>()
  /** The keys of both maps. */
  readonly #ids = new SortedKeys()
  #sizeBytes = 0
  #subscriptionCount = 0

  constructor(store: Pick<ShardStore, 'deregister'>, share: Pick<LoopShare, 'each'>) {
    this.#store = store
    this.#share = share
  }

  get offlineCount(): number {
    return this.#offline.size
  }

  /** The estimated heap of the offline sessions. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** The number of subscriptions of offline sessions. */
  get subscriptionCount(): number {
    return this.#subscriptionCount
  }

  offline(clientId: string): HeldState | undefined {
    return this.#offline.get(clientId)
  }

  /** The current state, whether the client is connected or not. */
  find(clientId: string): HeldState | undefined {
    const session = this.#connected.get(clientId)
    if (session === undefined) return this.#offline.get(clientId)
    return { clientId, uid: session.uid, epoch: session.epoch, state: encodeState(session.state()) }
  }

  /** Sessions in the order of their client ids. */
  page(after: string | undefined, count: number, withConnected: boolean): HeldPage {
    const sessions: HeldState[] = []
    let bytes = 0
    for (const clientId of this.#ids.after(after)) {
      if (sessions.length === count || bytes > PAGE_BYTES_MAX) return { sessions, isLast: false }
      const held = withConnected ? this.find(clientId) : this.offline(clientId)
      if (held === undefined) continue
      sessions.push({ clientId, uid: held.uid, epoch: held.epoch, state: held.state })
      bytes += held.state.length
    }
    return { sessions, isLast: true }
  }

  /** Replaces the offline entry. The connected session has registered its filters by now. */
  attach(session: ConnectedSession): void {
    this.remove(session.clientId)
    this.#connected.set(session.clientId, session)
    this.#ids.add(session.clientId)
  }

  detach(clientId: string): void {
    if (this.#connected.delete(clientId) && !this.#offline.has(clientId)) this.#ids.delete(clientId)
  }

  /** Unless the state is portable, the caller hands over one registration for each subscription that `staysRegistered`. */
  keep({ clientId, uid, epoch }: SessionEpoch, kept: MemoryState): void {
    this.remove(clientId)
    const state = encodeState(kept)
    const filters = kept.subscriptions.filter(staysRegistered)
    const filterBytes = filters.reduce((sum, { filter }) => sum + FILTER_BYTES + filter.length, 0)
    const sizeBytes = SESSION_BYTES + clientId.length + Buffer.byteLength(state) + filterBytes
    const subscriptionCount = kept.subscriptions.length
    this.#subscriptionCount += subscriptionCount
    this.#offline.set(clientId, { clientId, uid, epoch, state, sizeBytes, subscriptionCount, isRegistered: !kept.isPortable })
    this.#ids.add(clientId)
    this.#sizeBytes += sizeBytes
  }

  /** The session was reopened here, and its state is unchanged. Returns false if the entry is gone. */
  renew({ clientId, epoch }: SessionEpoch): boolean {
    const entry = this.#offline.get(clientId)
    if (entry === undefined) return false
    this.#offline.delete(clientId)
    this.#offline.set(clientId, { ...entry, epoch })
    return true
  }

  /** Removes an offline session. */
  remove(clientId: string): void {
    const entry = this.#offline.get(clientId)
    if (entry === undefined) return
    this.#offline.delete(clientId)
    if (!this.#connected.has(clientId)) this.#ids.delete(clientId)
    this.#sizeBytes -= entry.sizeBytes
    this.#subscriptionCount -= entry.subscriptionCount
    if (!entry.isRegistered) return
    void this.#share.each(decodeState(entry.state).subscriptions.filter(staysRegistered), ({ filter }) => this.#store.deregister(filter))
  }

  /** Removes and returns the oldest sessions until the rest fit. If `newest` alone does not fit, it displaces no others. */
  trim(bytesMax: number, newest?: string): readonly SessionEpoch[] {
    const evicted: SessionEpoch[] = []
    const evict = (entry: OfflineEntry): void => {
      evicted.push(entry)
      this.remove(entry.clientId)
    }
    const last = newest === undefined ? undefined : this.#offline.get(newest)
    if (last !== undefined && last.sizeBytes > bytesMax) evict(last)
    if (this.#sizeBytes <= bytesMax) return evicted
    for (const entry of this.#offline.values()) {
      evict(entry)
      if (this.#sizeBytes <= bytesMax) break
    }
    return evicted
  }
}
