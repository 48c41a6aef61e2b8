// SPDX-License-Identifier: Apache-2.0
// Reads sessions wherever they are kept: the meta service has those on disk, and the holders have the state of memory sessions.
// A holder that does not respond contributes nothing.
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import { type SessionKey, TENANT } from '#contract/record/session'
import type { ShardStore } from '#messaging'
import type { HeldState } from './held-sessions.ts'
import type { HolderQueries } from './memory-sessions.ts'
import { decodeState, type MemoryState, portableState } from './memory-state.ts'

const SCAN_PAGE = 500
const SCAN_MS = 3_000
/** How long the later pages of a listing rely on the answer that no holder has more sessions. */
const EXHAUSTED_MS = 2_000

type Meta = Pick<MetaClient, 'findSession' | 'subscribers' | 'sessionRecord'>

interface LocalNode {
  readonly self: number
  readonly store: Pick<ShardStore, 'describe'>
  readonly clock: Pick<Clock, 'monotonic'>
}

export class SessionReader {
  readonly #meta: Meta
  readonly #holders: ClusterQueryClient<HolderQueries>
  readonly #local: LocalNode
  /** Saves a cluster without memory sessions a query per page, each of which would wait for any silent node. */
  #exhausted = { after: '', untilMs: 0 }

  constructor(meta: Meta, holders: ClusterQueryClient<HolderQueries>, local: LocalNode) {
    this.#meta = meta
    this.#holders = holders
    this.#local = local
  }

  async findSession(key: SessionKey): Promise<StoredSession | undefined> {
    const stored = await this.#meta.findSession(key)
    const holder = stored?.session.holder
    if (stored === undefined || holder === undefined) return stored
    const { session } = stored
    const held = await unlessSilent(this.#holders.at(holder.node, 'find', [key.clientId]))
    if (held?.uid !== session.uid) return { session, subscriptions: [], cursors: [] }
    const state = decodeState(held.state)
    const { subscriptions, cursors } = holder.node === this.#local.self ? state : portableState(state, this.#local.store)
    return { session, subscriptions, cursors }
  }

  /** `MetaClient.subscribers`, merged with the offline memory sessions. */
  async subscribers(after: SessionKey | undefined, count: number): Promise<readonly StoredSession[]> {
    const onDisk = await this.#meta.subscribers(after, count)
    const { clock } = this.#local
    const from = after?.clientId ?? ''
    const isExhausted = from > this.#exhausted.after && clock.monotonic() < this.#exhausted.untilMs
    if (isExhausted) return onDisk
    const { answers } = await this.#holders.all('page', [after?.clientId, count, false])
    const pages = answers.map(({ value }) => value)
    if (pages.every(({ sessions }) => sessions.length === 0)) {
      this.#exhausted = { after: from, untilMs: clock.monotonic() + EXHAUSTED_MS }
      return onDisk
    }
    // Beyond the end of an incomplete page, sessions would be missing.
    const ends = pages.flatMap(({ sessions, isLast }) => (isLast ? [] : (sessions.at(-1)?.clientId ?? [])))
    const [end] = ends.sort()
    const isCovered = (clientId: string): boolean => end === undefined || clientId <= end
    const held = pages.flatMap(({ sessions }) => sessions.filter(({ clientId }) => isCovered(clientId)))
    const inMemory = (await Promise.all(held.map((one) => this.#withRecord(one)))).filter((one) => one !== undefined)
    const merged = [...onDisk.filter(({ session }) => session.holder === undefined && isCovered(session.clientId)), ...inMemory]
    if (merged.length === 0 && end !== undefined) return this.subscribers({ tenant: TENANT, clientId: end }, count)
    return inMemory.length === 0 ? merged : merged.sort(byClientId).slice(0, count)
  }

  /** Undefined for an outdated copy. */
  async #withRecord({ clientId, epoch, state }: HeldState): Promise<StoredSession | undefined> {
    const session = await this.#meta.sessionRecord({ tenant: TENANT, clientId })
    if (session?.epoch !== epoch) return undefined
    const { subscriptions, cursors } = decodeState(state)
    return { session, subscriptions, cursors }
  }

  /** The states of all memory sessions of the cluster, connected or not. */
  async *memoryStates(): AsyncIterable<MemoryState> {
    const { answers } = await this.#holders.all('page', [undefined, SCAN_PAGE, true], { withinMs: SCAN_MS })
    for (const { node, value } of answers)
      for (let page: typeof value | undefined = value; page !== undefined; ) {
        for (const { state } of page.sessions) yield decodeState(state)
        const after: string | undefined = page.sessions.at(-1)?.clientId
        page = page.isLast ? undefined : await unlessSilent(this.#holders.at(node, 'page', [after, SCAN_PAGE, true], SCAN_MS))
      }
  }
}

const byClientId = (a: StoredSession, b: StoredSession): number => Buffer.from(a.session.clientId).compare(Buffer.from(b.session.clientId))

async function unlessSilent<T>(query: Promise<T>): Promise<T | undefined> {
  try {
    return await query
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return undefined
  }
}
