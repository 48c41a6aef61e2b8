// SPDX-License-Identifier: Apache-2.0
// MQTT sessions and their cursors. Sessions are sharded across the data groups by client id, cursors across the offset groups by uid.
import { must } from '#base/assert'
import type { LoopShare } from '#base/async/loop-share'
import { crc32c } from '#base/binary/crc32c'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import { RoutingTable } from '#base/routing-table'
import type {
  CloseSessionRequest,
  Displace,
  ForeignSession,
  OpenedSession,
  OpenSessionRequest,
  ParkOutcome,
  SessionClaim,
  SessionWrite,
  SharedMemberCounts,
  StoredSession,
} from '#contract/client/meta-client'
import type { BrokerIdentity, Cursor, Session, SessionKey, Subscription, Will } from '#contract/record/session'
import { decodeCount } from '../codec/count-codec.ts'
import { decodeCursor } from '../codec/cursor-codec.ts'
import { checkName, compareSuffix, keyAfter, placementBytes, rangeOf, sessionKeyOf } from '../codec/key.ts'
import {
  decodeSession,
  decodeSubscription,
  decodeWill,
  encodeWill,
  type StoredSession as SessionRecord,
  sessionOf,
  uidOfFirstEpoch,
} from '../codec/session-codec.ts'
import type { Command } from '../command/command.ts'
import { type CursorSave, claimCursors, forgetCursors, saveCursors } from '../command/cursor-command.ts'
import * as command from '../command/session-command.ts'
import { scanRange } from '../scan.ts'
import type { GroupClient } from './group-client.ts'
import { SessionLookups } from './session-lookups.ts'
import { allSubscriptions, readMemberCounts, readSession, readSubscribers, sharedSubscriptions } from './stored-sessions.ts'

/** Bounds the size of a command that saves or deletes cursors. */
const COMMAND_SESSIONS_MAX = 256
/** Attempts to open a session while the outcome remains unknown. */
const OPEN_ATTEMPTS_MAX = 5
/** `isRecovered`: see `OpenedSession`. */
type OpenResult = command.OpenReply & { readonly isRecovered?: true }

const DONE: SessionWrite = Object.freeze({ kind: 'done' })
const NONE: readonly number[] = Object.freeze([])
const FENCED: SessionWrite = Object.freeze({ kind: 'fenced' })

export class SessionService {
  readonly #data: readonly GroupClient[]
  readonly #dataRoutes: RoutingTable<GroupClient>
  readonly #offsetRoutes: RoutingTable<GroupClient>
  readonly #logger: Logger
  readonly #share: LoopShare
  readonly #lookups: ReadonlyMap<GroupClient, SessionLookups>

  /** The highest epoch returned to this node by each group. */
  readonly #lastEpochs = new Map<GroupClient, number>()

  constructor(data: readonly GroupClient[], offset: readonly GroupClient[], logger: Logger, share: LoopShare) {
    this.#share = share
    this.#data = data
    this.#dataRoutes = RoutingTable.uniform(data)
    this.#offsetRoutes = RoutingTable.uniform(offset)
    this.#lookups = new Map(data.map((group) => [group, new SessionLookups(group)]))
    this.#logger = logger
  }

  async open(request: OpenSessionRequest, displace?: Displace): Promise<OpenedSession> {
    return this.#opened(request, await this.#submitOpen(request, command.openSession(request)), displace)
  }

  async openOwn(request: OpenSessionRequest, claim: SessionClaim, displace?: Displace): Promise<OpenedSession | ForeignSession> {
    const reply = await this.#submitOpen(request, command.openOwnSession(request, claim))
    if ('outdated' in reply) throw new PlatformError(ERROR_CODES.conflict, 'another connection has opened it meanwhile')
    return 'foreign' in reply ? reply : this.#opened(request, reply, displace)
  }

  /** Submits an open. If the outcome is unknown, checks whether it was applied and retries if not. */
  async #submitOpen<Reply extends command.OpenReply | ForeignSession | command.OutdatedOpen>(
    request: OpenSessionRequest,
    opening: Command<Reply>,
  ): Promise<Reply | OpenResult> {
    const epochBefore = this.#epochBefore(this.#groupOf(request))
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#groupOf(request).submit(opening)
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.outcomeUnknown) || attempt === OPEN_ATTEMPTS_MAX) throw error
        await this.#writeBarrier(request)
        const found = await this.#recoverOpen(epochBefore, request)
        // Another broker has opened the session, possibly after this attempt, or has ended it and published its will message. A retry
        // must not take it back.
        if (found === 'others') throw error
        if (found !== undefined) return found
      }
    }
  }

  /** The highest epoch known to be assigned. An open submitted now gets a higher one. */
  #epochBefore(group: GroupClient): number {
    // A reply can be ahead of the local replica.
    return Math.max(group.stateCounters.epoch, this.#lastEpochs.get(group) ?? 0)
  }

  /** Commits a no-op. Commands reach the log in order, so no earlier one is in flight afterwards; a read barrier would not ensure that. */
  async #writeBarrier(key: SessionKey): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#groupOf(key).submit(command.takeWill(key, command.UID_NONE, 0))
        return
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.outcomeUnknown) || attempt === OPEN_ATTEMPTS_MAX) throw error
      }
    }
  }

  /** Whether the session is still in the epoch that created it. */
  #isFirstEpoch({ uid, epoch }: Pick<Session, 'uid' | 'epoch'>, key: SessionKey): boolean {
    return uid === uidOfFirstEpoch(epoch, this.#data.indexOf(this.#groupOf(key)), this.#data.length)
  }

  /** Reconstructs the reply to an open with an unknown outcome. Returns undefined if retrying is safe. */
  async #recoverOpen(epoch: number, request: OpenSessionRequest): Promise<OpenResult | 'others' | undefined> {
    const group = this.#groupOf(request)
    // A reply can be ahead of the local replica.
    await group.barrier()
    const record = await group.kv.get(group.keys.session(request))
    const session = record && decodeSession(record)
    if (session === undefined) return request.will !== undefined && (await this.#hasOpenedAfter(epoch, group)) ? 'others' : undefined
    if (session.epoch <= epoch) return undefined
    this.#lastEpochs.set(group, Math.max(this.#lastEpochs.get(group) ?? 0, session.epoch))
    if (!isSame(session.owner, request.owner)) return 'others'
    if (!matchesRequest(session, request)) {
      // This open belongs to an earlier connection that was refused after a timeout. Its will message must not be published.
      await group.submit(command.takeWill(request, session.uid, session.epoch))
      return undefined
    }
    const subscriptions: Buffer[] = []
    await scanRange(group.kv, rangeOf(group.keys.subscriptions(request)), ({ value }) => {
      subscriptions.push(value)
      return true
    })
    return { session, present: !this.#isFirstEpoch(session, request), previous: undefined, isRecovered: true, subscriptions }
  }

  /** Whether the group has opened any session after `epoch`. An ended session leaves no other trace. */
  async #hasOpenedAfter(epoch: number, group: GroupClient): Promise<boolean> {
    return decodeCount(await group.kv.get(group.keys.sessionCounter)) > epoch
  }

  async #opened(request: OpenSessionRequest, reply: OpenResult, displace: Displace | undefined): Promise<OpenedSession> {
    const { present } = reply
    const session = sessionOf(request, reply.session)
    const group = this.#groupOf(request)
    this.#lastEpochs.set(group, Math.max(this.#lastEpochs.get(group) ?? 0, session.epoch))
    const previous = reply.previous && sessionOf(request, reply.previous)
    const { owner } = reply.previous ?? {}
    if (previous !== undefined && owner !== undefined && owner.node !== request.owner.node) await displace?.(previous, session)
    if (previous !== undefined && !present) this.#forgetCursors(previous, request)
    const staysInMemory = session.holder !== undefined && (request.memory?.previousEpoch ?? 0) > 0
    const subscriptions: Subscription[] = []
    await this.#share.each(reply.subscriptions, (bytes) => subscriptions.push(decodeSubscription(bytes, subscriptions.at(-1))))
    return {
      session,
      present,
      previous,
      ...(reply.isRecovered && { isRecovered: true }),
      subscriptions,
      cursors: present && !staysInMemory ? await this.#claim(session.uid, session.epoch) : [],
    }
  }

  async close(request: CloseSessionRequest): Promise<SessionWrite> {
    return this.#ended(request, await this.#groupOf(request).submit(command.closeSession(request)))
  }

  async end(key: SessionKey, uid: number, epoch: number): Promise<SessionWrite> {
    return this.#ended(key, await this.#groupOf(key).submit(command.endSession(key, uid, epoch)))
  }

  async takeWill(key: SessionKey, uid: number, epoch: number): Promise<Will | undefined> {
    const will = await this.#groupOf(key).submit(command.takeWill(key, uid, epoch))
    return will && decodeWill(will)
  }

  async subscribe(key: SessionKey, epoch: number, subscriptions: readonly Subscription[]): Promise<SessionWrite> {
    for (const { filter } of subscriptions) checkName(filter, 'topic filter')
    return this.#groupOf(key).submit(command.subscribe(key, epoch, subscriptions))
  }

  async unsubscribe(key: SessionKey, epoch: number, filters: readonly string[]): Promise<SessionWrite> {
    for (const filter of filters) checkName(filter, 'topic filter')
    return this.#groupOf(key).submit(command.unsubscribe(key, epoch, filters))
  }

  async saveCursors(saves: readonly CursorSave[]): Promise<readonly number[]> {
    const commands = this.#byOffsetGroup(saves, ({ uid }) => uid)
    const fenced = await Promise.all(commands.map(([group, part]) => group.submitOnce(saveCursors(part))))
    return fenced.flatMap((uids) => uids ?? NONE)
  }

  /** Returns a page ordered by the UTF-8 bytes of (tenant, client id). */
  async list(after: SessionKey | undefined, count: number): Promise<readonly Session[]> {
    const pages = await Promise.all(this.#data.map((group) => this.#page(group, after, count)))
    const merged = pages.length === 1 ? must(pages[0], 'there is a data group') : pages.flat().sort((a, b) => compareSuffix(a.key, b.key))
    return merged.slice(0, count).map(({ key, value }) => sessionOf(sessionKeyOf(key), decodeSession(value)))
  }

  find(key: SessionKey): Promise<StoredSession | undefined> {
    return readSession(this.#groupOf(key), key, (uid) => this.#offsetGroupOf(uid))
  }

  sharedMembers(after: SessionKey | undefined, count: number): Promise<readonly StoredSession[]> {
    return readSubscribers(this.#data, (uid) => this.#offsetGroupOf(uid), after, count, sharedSubscriptions)
  }

  async park(key: SessionKey, uid: number, filters: readonly string[]): Promise<ParkOutcome> {
    const session = await this.record(key)
    if (session?.uid !== uid) return 'refused'
    if (session.owner !== undefined) return 'retry'
    // Fences late saves of the last connection, whose broker may be hung. The next open gets at least this epoch.
    const cursors = await this.#claim(uid, session.epoch + 1)
    if (cursors.some(({ inFlight }) => inFlight.some(({ share, qos }) => share !== undefined && qos === 2))) return 'refused'
    const { kind } = await this.#groupOf(key).submit(command.parkSubscriptions(key, session.epoch, filters))
    return kind === 'done' ? 'parked' : 'retry'
  }

  memberCounts(filters: readonly string[]): Promise<readonly SharedMemberCounts[]> {
    return readMemberCounts(this.#data, filters)
  }

  subscribers(after: SessionKey | undefined, count: number): Promise<readonly StoredSession[]> {
    return readSubscribers(this.#data, (uid) => this.#offsetGroupOf(uid), after, count, allSubscriptions)
  }

  async record(key: SessionKey): Promise<Session | undefined> {
    const session = await must(this.#lookups.get(this.#groupOf(key)), 'every data group has lookups').find(key)
    // Thousands of lookups may finish together.
    await this.#share.enter()
    return session
  }

  /** Looks up each session's uid; undefined if the session has ended or does not exist. */
  async liveUids(keys: readonly SessionKey[]): Promise<readonly (number | undefined)[]> {
    return (await Promise.all(keys.map((key) => this.record(key)))).map((stored) => {
      // A session stored only for its will message has ended.
      return stored === undefined || (stored.owner === undefined && stored.expirySeconds === 0) ? undefined : stored.uid
    })
  }

  async #page(group: GroupClient, after: SessionKey | undefined, count: number): Promise<readonly KvPair[]> {
    await group.barrier()
    const { gte, lt } = group.keys.sessions()
    return group.kv.scan({ gte: after === undefined ? gte : keyAfter(group.keys.session(after)), lt, limit: count })
  }

  async #claim(uid: number, epoch: number): Promise<readonly Cursor[]> {
    return (await this.#offsetGroupOf(uid).submit(claimCursors(uid, epoch))).map(decodeCursor)
  }

  #ended(key: SessionKey, reply: command.CloseReply): SessionWrite {
    if (reply.kind === 'fenced') return FENCED
    if (reply.ended !== undefined) this.#forgetCursors(reply.ended, key)
    return DONE
  }

  /** Best effort: `Leftovers` deletes whatever remains. */
  #forgetCursors(ended: Pick<Session, 'uid' | 'epoch' | 'expirySeconds'>, key: SessionKey): void {
    // A session that lasted for only one connection has no cursors.
    if (ended.expirySeconds === 0 && this.#isFirstEpoch(ended, key)) return
    const { uid } = ended
    this.#offsetGroupOf(uid)
      .submit(forgetCursors([uid]))
      .catch((error: unknown) => {
        if (!isPlatformError(error)) throw error
        this.#logger.log('debug', 'cursors of an ended session stay until the next start', { uid, reason: error.message })
      })
  }

  #groupOf(key: SessionKey): GroupClient {
    checkName(key.tenant, 'tenant')
    checkName(key.clientId, 'client id')
    return this.#dataRoutes.route(crc32c(placementBytes(key.tenant, key.clientId)))
  }

  #offsetGroupOf(uid: number): GroupClient {
    return this.#offsetRoutes.route(uid)
  }

  #byOffsetGroup<T>(items: readonly T[], uidOf: (item: T) => number): (readonly [GroupClient, readonly T[]])[] {
    const open = new Map<GroupClient, T[]>()
    const parts: [GroupClient, T[]][] = []
    for (const item of items) {
      const group = this.#offsetGroupOf(uidOf(item))
      let part = open.get(group)
      if (part === undefined || part.length === COMMAND_SESSIONS_MAX) {
        part = []
        open.set(group, part)
        parts.push([group, part])
      }
      part.push(item)
    }
    return parts
  }
}

/** Whether the stored session is indistinguishable from one opened by this request. */
const matchesRequest = ({ will, expirySeconds }: SessionRecord, request: OpenSessionRequest): boolean =>
  expirySeconds === request.expirySeconds &&
  (request.will === undefined ? will === undefined : will !== undefined && encodeWill(request.will).equals(will))

const isSame = (one: BrokerIdentity | undefined, other: BrokerIdentity): boolean =>
  one?.node === other.node && one.bootEpoch === other.bootEpoch
