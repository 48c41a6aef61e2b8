// SPDX-License-Identifier: Apache-2.0
// Lists, shows and deletes sessions for the admin API, including their backlog.
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type {
  LogBacklog,
  QueuedPage,
  SessionDetail,
  SessionDirectory,
  SessionFilter,
  SessionPage,
} from '#contract/client/directory/session-directory'
import type { MetaClient, StoredSession } from '#contract/client/meta-client'
import type { Session, SessionKey, Subscription } from '#contract/record/session'
import type { SessionEndReason } from '../metric/client-history.ts'
import type { ConnectedClients } from '../network/connected-clients.ts'
import type { SessionBacklogs } from './session-backlogs.ts'

/** Maximum sessions scanned for one filtered page. */
const SCANNED_MAX = 10_000
const SESSIONS_READ = 1_000

/** `expire` ends an offline session, and returns false if there is none. */
export interface SessionExpiry {
  expire(key: SessionKey, reason: SessionEndReason): Promise<boolean>
}

type Clients = Pick<ConnectedClients, 'deleteSession' | 'subscriberOf'>

/** Queries for the broker that owns a session. */
const queriesOf = (tenant: string, clients: Clients, away: SessionExpiry) => ({
  subscriptions: async (clientId: string) => clients.subscriberOf(clientId),
  end: async (clientId: string) => (await clients.deleteSession(clientId)) || (await away.expire({ tenant, clientId }, 'deleted')),
})

/** Includes the time to save the session and publish its will message. */
const END_MS = 10_000
const END_RETRY_MS = 20

export class StoredSessions implements SessionDirectory {
  readonly #tenant: string
  readonly #clock: Clock
  readonly #meta: Pick<MetaClient, 'sessions' | 'sessionRecord' | 'duties'>
  readonly #reader: Pick<MetaClient, 'findSession'>
  readonly #backlogs: SessionBacklogs
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>
  readonly #self: number

  constructor(
    tenant: string,
    nodes: ClusterQueries,
    clock: Clock,
    meta: Pick<MetaClient, 'sessions' | 'sessionRecord' | 'duties'>,
    reader: Pick<MetaClient, 'findSession'>,
    backlogs: SessionBacklogs,
    clients: Clients,
    away: SessionExpiry,
  ) {
    this.#tenant = tenant
    this.#self = nodes.self
    this.#clock = clock
    this.#meta = meta
    this.#reader = reader
    this.#backlogs = backlogs
    this.#nodes = nodes.share('sessions', queriesOf(tenant, clients, away))
  }

  async page(after: string | undefined, limit: number, filter: SessionFilter): Promise<SessionPage> {
    const sessions: Session[] = []
    let last = after ?? ''
    for (let lookedAt = 0; lookedAt < SCANNED_MAX && sessions.length < limit; ) {
      const count = isOpen(filter) ? limit : SESSIONS_READ
      const found = await this.#meta.sessions({ tenant: this.#tenant, clientId: last }, count)
      const own = found.filter(({ tenant }) => tenant === this.#tenant)
      const fitting = own.filter((session) => fits(session, filter))
      const remaining = limit - sessions.length
      sessions.push(...fitting.slice(0, remaining).map((session) => this.#inWallTime(session)))
      if (fitting.length > remaining) return { sessions, next: sessions.at(-1)?.clientId }
      if (own.length < count) return { sessions, next: undefined }
      last = own.at(-1)?.clientId ?? last
      lookedAt += count
    }
    return { sessions, next: last }
  }

  async find(clientId: string): Promise<SessionDetail | undefined> {
    const stored = await this.#reader.findSession({ tenant: this.#tenant, clientId })
    if (stored === undefined) return undefined
    const subscriptions = (await this.#liveSubscriptions(stored)) ?? stored.subscriptions
    return { ...stored, session: this.#inWallTime(stored.session), subscriptions, backlog: await this.#backlogs.count(stored) }
  }

  async backlogSummary(clientId: string): Promise<readonly LogBacklog[]> {
    const stored = await this.#reader.findSession({ tenant: this.#tenant, clientId })
    return stored === undefined ? [] : await this.#backlogs.summarize(stored)
  }

  async queued(clientId: string, after: string | undefined, limit: number, payloadBytesMax: number): Promise<QueuedPage | undefined> {
    const stored = await this.#reader.findSession({ tenant: this.#tenant, clientId })
    return stored && (await this.#backlogs.page(stored, after, limit, payloadBytesMax))
  }

  /** The client may be connecting or leaving meanwhile, so only the metadata can tell that the session is gone. */
  async end(clientId: string): Promise<boolean> {
    const key = { tenant: this.#tenant, clientId }
    const deadlineMs = this.#clock.monotonic() + END_MS
    for (let session = await this.#meta.sessionRecord(key); session !== undefined; await sleep(this.#clock, END_RETRY_MS)) {
      const { uid, owner } = session
      await this.#nodes.at(owner?.node ?? this.#self, 'end', [clientId], END_MS)
      session = await this.#meta.sessionRecord(key)
      // An ended session stays until its will message is published.
      if (session?.uid !== uid || (session.owner === undefined && session.expirySeconds === 0)) return true
      if (this.#clock.monotonic() >= deadlineMs)
        throw new PlatformError(
          ERROR_CODES.conflict,
          `the session of '${clientId}' could not be deleted: its client keeps reconnecting; ban it first`,
        )
    }
    return false
  }

  #inWallTime(session: Session): Session {
    if (session.owner !== undefined) return session
    return { ...session, disconnectedAtMs: this.#meta.duties.clock.toWallTime(session.disconnectedAtMs) }
  }

  /** A non-persistent session's subscriptions are known only to its broker. Undefined if that broker does not respond. */
  async #liveSubscriptions({ session: { clientId, owner } }: StoredSession): Promise<readonly Subscription[] | undefined> {
    if (owner === undefined) return undefined
    try {
      return await this.#nodes.at(owner.node, 'subscriptions', [clientId])
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return undefined
    }
  }
}

const isOpen = ({ isConnected, clientId }: SessionFilter): boolean => isConnected === undefined && clientId === undefined

const fits = (session: Session, { isConnected, clientId }: SessionFilter): boolean =>
  (isConnected === undefined || (session.owner !== undefined) === isConnected) &&
  (clientId === undefined || session.clientId.includes(clientId))
