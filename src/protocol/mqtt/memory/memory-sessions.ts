// SPDX-License-Identifier: Apache-2.0
// Memory sessions (D-2050). Their records are in the meta service like any other, so ownership, will messages and expiry are unchanged.
// Their subscriptions and cursors are only in the process that the record names as holder.
//
// A broker fetches the state before it opens the session, and the open fails unless the record still has the epoch of that state. The
// holder keeps its copy until the record shows that the session has moved or ended, so a failed open loses nothing.
import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { LogFields, Logger } from '#base/port/logger'
import type { Metrics } from '#base/port/metrics'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { DutyClient } from '#contract/client/duty-client'
import type { MetaClient } from '#contract/client/meta-client'
import { type Session, type SessionKey, TENANT } from '#contract/record/session'
import type { ShardStore } from '#messaging'
import type { OfflineSessions } from '../presence/offline-sessions.ts'
import type { SessionRegistry } from '../presence/session-registry.ts'
import { HeldSessions, type HeldState, type SessionEpoch } from './held-sessions.ts'
import { countMemoryBacklog } from './memory-backlog.ts'
import { decodeState, type MemoryState, portableState } from './memory-state.ts'

/** A holder that is silent for this long has lost the session. */
const HAND_OVER_MS = 2_000
const MAINTENANCE_MS = 5_000
/** Sessions compared with their records per maintenance pass, in case a release was not received. */
const AUDITED_MAX = 200
const SWEEP_PAGE = 500
const WARNING_PERIOD_MS = 10_000

export interface MemorySessionDeps {
  readonly meta: Pick<MetaClient, 'sessionRecord' | 'sessions'> & { readonly duties: Pick<DutyClient, 'versionOf'> }
  readonly store: Pick<ShardStore, 'logs' | 'describe' | 'extent' | 'read' | 'release' | 'deregister'>
  readonly nodes: ClusterQueries
  readonly sessions: Pick<SessionRegistry, 'vacate'>
  readonly offlineSessions: Pick<OfflineSessions, 'expire' | 'isLost'>
  readonly changes: LoopShare
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: Metrics
  readonly bytesMax: () => number
  /** Reports the messages of memory logs that a session could not take along. */
  readonly leftBehind: (clientId: string, count: number) => void
}

export type HolderQueries = {
  readonly handOver: (clientId: string, epoch: number) => Promise<HeldState | undefined>
  readonly release: (clientId: string) => Promise<void>
  readonly find: (clientId: string) => Promise<HeldState | undefined>
  readonly page: (...request: Parameters<HeldSessions['page']>) => Promise<ReturnType<HeldSessions['page']>>
}

/** One pass over the offline sessions, a page at a time. */
interface Audit {
  /** The version of the records when the pass began. Undefined if another pass must follow in any case. */
  version: string | undefined
  after: string | undefined
  isComplete: boolean
}

export class MemorySessions {
  readonly held: HeldSessions
  readonly holders: ClusterQueryClient<HolderQueries>
  readonly #deps: MemorySessionDeps
  readonly #reportEnded: Readonly<Record<'evicted' | 'lost', (fields: LogFields) => void>>
  #timer: Timer | undefined
  #needsSweep = false
  #audit: Audit = { version: undefined, after: undefined, isComplete: true }
  #isStopped = false

  constructor(deps: MemorySessionDeps) {
    const { store, changes, nodes, metrics } = deps
    const held = new HeldSessions(store, changes)
    this.#deps = deps
    this.held = held
    this.holders = nodes.share<HolderQueries>('memorySessions', {
      handOver: async (clientId, epoch) => {
        await deps.sessions.vacate(clientId, epoch)
        return held.offline(clientId)
      },
      release: (clientId) => this.#reconcile(clientId),
      find: async (clientId) => held.find(clientId),
      page: async (after, count, withConnected) => held.page(after, count, withConnected),
    })
    this.#reportEnded = {
      evicted: reporterOf(deps, 'evicted', 'an offline memory session is ended: mqtt.memory_sessions_bytes is reached'),
      lost: reporterOf(deps, 'lost', 'a memory session is lost: its holder has restarted or does not respond'),
    }
    metrics.gauge('robustmq_memory_sessions_offline', 'Offline memory sessions held by this process.', () => held.offlineCount)
    metrics.gauge('robustmq_memory_sessions_bytes', 'Estimated memory of offline memory sessions.', () => held.sizeBytes)
  }

  /** `sweeps`: search all records once for sessions whose holder has died. */
  start(sweeps: boolean): void {
    this.#needsSweep = sweeps
    if (sweeps) this.#schedule(0)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Closes the session's connection, if any, and returns its state. Undefined if the state is lost. */
  async fetch(stored: Session): Promise<MemoryState | undefined> {
    const { nodes, store } = this.#deps
    const isLocal = stored.holder?.node === nodes.self
    const found = isLocal ? this.held.offline(stored.clientId) : await this.#fetchRemote(stored)
    // Any other epoch is from a broker that has not noticed a takeover.
    if (found?.uid !== stored.uid || found.epoch !== stored.epoch) return undefined
    return isLocal ? decodeState(found.state) : portableState(decodeState(found.state), store)
  }

  async #fetchRemote(stored: Session): Promise<HeldState | undefined> {
    const { clientId, holder, epoch } = stored
    // The session may have been here before.
    await this.#reconcile(clientId)
    if (holder === undefined || this.#deps.offlineSessions.isLost(stored)) return undefined
    try {
      return await this.holders.at(holder.node, 'handOver', [clientId, epoch], HAND_OVER_MS)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return undefined
    }
  }

  /** Holds the state of a session that was just opened here, in case it cannot be resumed. Returns the state to resume. */
  adopt(session: SessionEpoch, state: MemoryState): MemoryState {
    if (!state.isPortable && this.held.renew(session)) return state
    const portable = state.isPortable ? state : portableState(state, this.#deps.store)
    this.keep(session, portable)
    return portable
  }

  /** Call `trim` once the session is closed in the meta service, because only then can it be ended. */
  keep(session: SessionEpoch, state: MemoryState): void {
    this.held.keep(session, state)
    // The session may have been taken over already.
    this.#audit.version = undefined
    this.#schedule(MAINTENANCE_MS)
  }

  /** Ends the oldest offline sessions beyond `mqtt.memory_sessions_bytes`. */
  trim(newest?: string): void {
    for (const { clientId, epoch } of this.held.trim(this.#deps.bytesMax(), newest)) {
      this.#reportEnded.evicted({ client: clientId })
      this.#inBackground(this.#deps.offlineSessions.expire(keyOf(clientId), 'evicted', epoch))
    }
  }

  reportLost({ clientId, holder }: Session): void {
    this.#reportEnded.lost({ client: clientId, holder: holder?.node })
  }

  /** Tells the holder that the session has moved or ended. */
  release({ clientId, holder }: Session): void {
    if (holder !== undefined) this.#inBackground(this.holders.at(holder.node, 'release', [clientId]))
  }

  /** Drops the local copy of a session that has moved or ended. */
  async #reconcile(clientId: string): Promise<void> {
    const { meta, nodes, store, leftBehind } = this.#deps
    const entry = this.held.offline(clientId)
    if (entry === undefined) return
    const record = await meta.sessionRecord(keyOf(clientId))
    const lives = record?.uid === entry.uid && (record.owner !== undefined || record.expirySeconds > 0)
    if (this.held.offline(clientId) !== entry || (lives && record.holder?.node === nodes.self)) return
    this.held.remove(clientId)
    const state = decodeState(entry.state)
    // On disk, the session still resumes in this process and finds these by itself.
    if (record?.owner?.node !== nodes.self || !lives)
      await Promise.all(state.unreleased.map(({ packetId, log }) => store.release(entry.uid, packetId, log, entry.epoch)))
    const count = lives ? await countMemoryBacklog(store, state) : 0
    if (count > 0) leftBehind(clientId, count)
  }

  #schedule(delayMs: number): void {
    if (!this.#isStopped) this.#timer ??= this.#deps.clock.after(delayMs, () => this.#inBackground(this.#maintain()))
  }

  async #maintain(): Promise<void> {
    try {
      this.trim()
      await this.#auditPage()
      if (this.#needsSweep) await this.#sweep()
    } finally {
      this.#timer = undefined
      if (this.#needsSweep || this.held.offlineCount > 0) this.#schedule(MAINTENANCE_MS)
    }
  }

  /** Reads nothing once a whole pass has seen the current records. */
  async #auditPage(): Promise<void> {
    const version = this.#deps.meta.duties.versionOf('sessions')
    if (this.#audit.isComplete && this.#audit.version === version) return
    if (this.#audit.isComplete) this.#audit = { version, after: undefined, isComplete: false }
    const audit = this.#audit
    const { sessions, isLast } = this.held.page(audit.after, AUDITED_MAX, false)
    audit.after = sessions.at(-1)?.clientId
    audit.isComplete = isLast
    try {
      await Promise.all(sessions.map(({ clientId }) => this.#reconcile(clientId)))
    } catch (error) {
      audit.version = undefined
      throw error
    }
  }

  /**
   * Ends the offline sessions of dead holders, whose records might otherwise never expire. A session whose will message cannot be stored
   * is left for the next pass.
   */
  async #sweep(): Promise<void> {
    const { meta, offlineSessions } = this.#deps
    const end = async (session: Session): Promise<void> => {
      if (await offlineSessions.expire(session, 'lost', session.epoch)) this.reportLost(session)
    }
    let failure: PromiseRejectedResult | undefined
    for (let after = keyOf(''); !this.#isStopped; ) {
      const page = await meta.sessions(after, SWEEP_PAGE)
      const lost = page.filter((session) => session.owner === undefined && session.expirySeconds > 0 && offlineSessions.isLost(session))
      const results = await Promise.allSettled(lost.map(end))
      failure ??= results.find((result) => result.status === 'rejected')
      const last = page.at(-1)
      if (last === undefined) break
      after = last
    }
    if (failure !== undefined) throw failure.reason
    this.#needsSweep = false
  }

  /** Nothing depends on this work: a session without a state starts clean, and the audit finds a state without a session. */
  #inBackground(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.#deps.logger.log('debug', 'memory sessions could not be cleaned up', { error: messageOf(error) }))
  }
}

function reporterOf(deps: MemorySessionDeps, reason: string, warning: string): (fields: LogFields) => void {
  const help = 'Memory sessions that ended before their expiry, by reason.'
  const counter = deps.metrics.counter('robustmq_memory_sessions_ended_total', help, { reason })
  const log = new RateLimitedLog(deps, 'warn', warning, WARNING_PERIOD_MS)
  return (fields) => {
    counter.add(1)
    log.log(fields)
  }
}

const keyOf = (clientId: string): SessionKey => ({ tenant: TENANT, clientId })
