// SPDX-License-Identifier: Apache-2.0
// MQTT sessions and their cursors. Sessions are sharded across the data groups by client id, cursors across the offset groups by uid.
// Keys carry the stored name of their tenant, and each listing covers one tenant.

import type { LoopShare } from '#base/async/loop-share'
import { keyAfter } from '#base/binary/bytes'
import { slicesOf } from '#base/collection/slices'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { KvPair } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import type {
  CloseSessionRequest,
  Displace,
  ForeignSession,
  OpenedSession,
  OpenSessionRequest,
  ParkOutcome,
  SessionClaim,
  SessionVisitor,
  SessionWrite,
  SharedMemberCounts,
  StoredSession,
} from '#contract/client/meta-client'
import {
  type BrokerIdentity,
  type Cursor,
  EPOCHS_SKIPPED,
  type Session,
  type SessionKey,
  type Subscription,
  type Will,
} from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { decodeCount } from '../codec/count-codec.ts'
import { decodeCursor } from '../codec/cursor-codec.ts'
import { checkName, sessionKeyOf } from '../codec/key.ts'
import { BY_SESSION, BY_UID } from '../codec/movable-rows.ts'
import {
  decodeSession,
  decodeSubscription,
  decodeWill,
  encodeWill,
  ordinalOfUid,
  type StoredSession as SessionRecord,
  sessionOf,
  uidOfFirstEpoch,
} from '../codec/session-codec.ts'
import type { Command } from '../command/command.ts'
import { type CursorSave, claimCursors, forgetCursors, saveCursors } from '../command/cursor-command.ts'
import * as command from '../command/session-command.ts'
import { mergePages } from '../scan.ts'
import { DeferredSessions } from './deferred-sessions.ts'
import type { GroupClient } from './group-client.ts'
import { SessionLookups } from './session-lookups.ts'
import { scanSessions } from './session-scan.ts'
import { type BulkCommand, type GroupRouter, perGroup } from './split/group-router.ts'
import {
  allSubscriptions,
  readMemberCounts,
  readSession,
  readSubscribers,
  readVersion,
  type SessionGroups,
  sharedSubscriptions,
  valuesUnder,
} from './stored-sessions.ts'

/** Bounds the size of a command that saves or deletes cursors. */
const COMMAND_SESSIONS_MAX = 256
/** Attempts of a command while its outcome remains unknown. */
const ATTEMPTS_MAX = 5
/** `isRecovered`: see `OpenedSession`. */
type OpenResult = command.OpenReply & { readonly isRecovered?: true }

const DONE: SessionWrite = Object.freeze({ kind: 'done' })
const NONE: readonly number[] = Object.freeze([])
const FENCED: SessionWrite = Object.freeze({ kind: 'fenced' })

const slices = <Unit>(units: readonly Unit[]): Iterable<readonly Unit[]> => slicesOf(units, COMMAND_SESSIONS_MAX)
const SAVE_CURSORS: BulkCommand<CursorSave, readonly number[] | undefined> = {
  locator: BY_UID,
  slices,
  encode: saveCursors,
  isOrdered: true,
}

export const FORGET_CURSORS: BulkCommand<{ readonly uid: number }, undefined> = {
  locator: BY_UID,
  slices,
  encode: (sessions) => forgetCursors(sessions.map(({ uid }) => uid)),
}

export class SessionService {
  readonly #data: GroupRouter
  readonly #offset: GroupRouter
  readonly #groups: SessionGroups
  readonly #logger: Logger
  readonly #share: LoopShare
  readonly #deferred: DeferredSessions
  readonly #lookupsOf = perGroup((group) => new SessionLookups(group))

  /** The highest epoch returned to this node by each group. */
  readonly #lastEpochs = new Map<GroupClient, number>()

  constructor(data: GroupRouter, offset: GroupRouter, logger: Logger, share: LoopShare, clock: Clock) {
    this.#deferred = new DeferredSessions(data, clock)
    this.#share = share
    this.#data = data
    this.#offset = offset
    this.#groups = { data, offset, record: (key) => this.record(key) }
    this.#logger = logger
  }

  async open(request: OpenSessionRequest, displace?: Displace): Promise<OpenedSession> {
    return this.#opened(request, await this.#submitOpen(request, command.openSession(request)), displace)
  }

  async openOwn(request: OpenSessionRequest, claim: SessionClaim, displace?: Displace): Promise<OpenedSession | ForeignSession> {
    checkKey(request)
    const isDeferrable = request.isFirst === true && request.expirySeconds === 0 && request.will === undefined
    const session = isDeferrable ? await this.#deferred.open(request, claim.user) : undefined
    if (session !== undefined) return { session, present: false, previous: undefined, subscriptions: [], cursors: [] }
    const reply = await this.#submitOpen(request, command.openOwnSession(request, claim))
    if ('outdated' in reply) throw new PlatformError(ERROR_CODES.conflict, 'another connection has opened it meanwhile')
    return 'foreign' in reply ? reply : this.#opened(request, reply, displace)
  }

  /** Submits an open. If the outcome is unknown, checks whether it was applied and retries if not. */
  async #submitOpen<Reply extends command.OpenReply | ForeignSession | command.OutdatedOpen>(
    request: OpenSessionRequest,
    opening: Command<Reply>,
  ): Promise<Reply | OpenResult> {
    checkKey(request)
    const storing = this.#deferred.store(request)
    if (storing !== undefined) await storing
    let target = this.#data.firstFor(BY_SESSION, request)
    const children = this.#data.groups.slice(this.#data.routes.groups.length)
    const epochsBefore = new Map([target, ...children].map((group) => [group, this.#epochBefore(group)]))
    const onAttempt = (group: GroupClient): void => {
      // The handover has raised the child's counter above the epochs that the session had in the parent.
      if (group.keys.group > target.keys.group) epochsBefore.set(group, this.#epochBefore(group))
      target = group
    }
    for (let attempt = 1; ; attempt++) {
      try {
        const reply = await this.#data.submit(BY_SESSION, request, opening, onAttempt)
        if ('session' in reply) this.#noteEpoch(target, reply.session.epoch)
        return reply
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.outcomeUnknown) || attempt === ATTEMPTS_MAX) throw error
        await this.#writeBarrier(request)
        const found = await this.#recoverOpen(request, epochsBefore, target)
        // Another broker has opened the session, possibly after this attempt, or has ended it and published its will message. A retry
        // must not take it back.
        if (found === 'others') throw error
        if (found !== undefined) return found
      }
    }
  }

  #noteEpoch(group: GroupClient, epoch: number): void {
    this.#lastEpochs.set(group, Math.max(this.#lastEpochs.get(group) ?? 0, epoch))
  }

  /** The highest epoch known to be assigned. An open submitted now gets a higher one. */
  #epochBefore(group: GroupClient): number {
    // A reply can be ahead of the local replica.
    return Math.max(group.stateCounters.epoch, this.#lastEpochs.get(group) ?? 0)
  }

  /** Commits a no-op. Commands reach the log in order, so no earlier one is in flight afterwards; a read barrier would not ensure that. */
  async #writeBarrier(key: SessionKey): Promise<void> {
    await repeatWhileUnknown(() => this.#submit(key, command.takeWill(key, command.UID_NONE, 0)))
  }

  /** Whether the session is still in the epoch that created it. */
  #isFirstEpoch({ uid, epoch }: Pick<Session, 'uid' | 'epoch'>): boolean {
    const { initial } = this.#data.tree
    return uid === uidOfFirstEpoch(epoch, ordinalOfUid(uid, initial), initial)
  }

  /** Whether the gap that a restore leaves lies between the session's first epoch and its current one. Uids grow with the epoch. */
  #predatesRestore({ uid, epoch }: Pick<Session, 'uid' | 'epoch'>): boolean {
    const { initial } = this.#data.tree
    return uid <= uidOfFirstEpoch(epoch - EPOCHS_SKIPPED, ordinalOfUid(uid, initial), initial)
  }

  /**
   * Reconstructs the reply to an open whose outcome at `target` is unknown. Returns undefined if retrying is safe. The session may have
   * moved to a child, which counts epochs by itself, so an epoch between the two groups' counters proves nothing.
   */
  async #recoverOpen(
    request: OpenSessionRequest,
    epochsBefore: ReadonlyMap<GroupClient, number>,
    target: GroupClient,
  ): Promise<OpenResult | 'others' | undefined> {
    const { group, record, subscriptions, counter } = await this.#data.read(BY_SESSION, request, async (group) => ({
      group,
      record: await group.kv.get(group.keys.session(request)),
      subscriptions: await valuesUnder(group.kv, group.keys.subscriptions(request)),
      counter: decodeCount(await group.kv.get(group.keys.sessionCounter)),
    }))
    const [inTarget = 0, inOwner = 0] = [epochsBefore.get(target), epochsBefore.get(group)]
    const epoch = Math.min(inTarget, inOwner)
    const session = record && decodeSession(record)
    // A session that was opened and has ended since leaves no trace but the counter.
    if (session === undefined) return request.will !== undefined && counter > epoch ? 'others' : undefined
    if (session.epoch <= epoch) return undefined
    this.#noteEpoch(group, session.epoch)
    if (!isSame(session.owner, request.owner) || session.epoch <= Math.max(inTarget, inOwner)) return 'others'
    if (!matchesRequest(session, request)) {
      // This open belongs to an earlier connection that was refused after a timeout. Its will message must not be published.
      await this.#submit(request, command.takeWill(request, session.uid, session.epoch))
      return undefined
    }
    return { session, present: !this.#isFirstEpoch(session), previous: undefined, isRecovered: true, subscriptions }
  }

  async #opened(request: OpenSessionRequest, reply: OpenResult, displace: Displace | undefined): Promise<OpenedSession> {
    const { present } = reply
    const session = sessionOf(request, reply.session)
    const previous = reply.previous && sessionOf(request, reply.previous)
    const { owner } = reply.previous ?? {}
    if (previous !== undefined && owner !== undefined && owner.node !== request.owner.node) await displace?.(previous, session)
    if (previous !== undefined && !present) this.#forgetCursors(previous)
    const staysInMemory = session.holder !== undefined && (request.memory?.previousEpoch ?? 0) > 0
    const subscriptions: Subscription[] = []
    await this.#share.each(reply.subscriptions, (bytes) => subscriptions.push(decodeSubscription(bytes, subscriptions.at(-1))))
    return {
      session,
      present,
      previous,
      ...(reply.isRecovered && { isRecovered: true }),
      ...(this.#predatesRestore(session) && { predatesRestore: true }),
      subscriptions,
      cursors: present && !staysInMemory ? await this.#claim(session.uid, session.epoch) : [],
    }
  }

  async close(request: CloseSessionRequest): Promise<SessionWrite> {
    if (this.#deferred.close(request)) return DONE
    return this.#ended(await this.#submit(request, command.closeSession(request)))
  }

  async end(key: SessionKey, uid: number, epoch: number): Promise<SessionWrite> {
    return this.#ended(await this.#submit(key, command.endSession(key, uid, epoch)))
  }

  async takeWill(key: SessionKey, uid: number, epoch: number): Promise<Will | undefined> {
    const will = await this.#submit(key, command.takeWill(key, uid, epoch))
    return will && decodeWill(will)
  }

  claimWill(key: SessionKey, uid: number, epoch: number, claims: number): Promise<number | undefined> {
    return this.#submit(key, command.claimWill(key, uid, epoch, claims))
  }

  async subscribe(key: SessionKey, epoch: number, subscriptions: readonly Subscription[]): Promise<SessionWrite> {
    for (const { filter } of subscriptions) checkName(filter, 'topic filter')
    return await repeatWhileUnknown(() => this.#submit(key, command.subscribe(key, epoch, subscriptions)), isDone)
  }

  async unsubscribe(key: SessionKey, epoch: number, filters: readonly string[]): Promise<SessionWrite> {
    for (const filter of filters) checkName(filter, 'topic filter')
    return await repeatWhileUnknown(() => this.#submit(key, command.unsubscribe(key, epoch, filters)), isDone)
  }

  async saveCursors(saves: readonly CursorSave[]): Promise<readonly number[]> {
    return (await this.#offset.submitAll(SAVE_CURSORS, saves)).flatMap((uids) => uids ?? NONE)
  }

  /** Returns a page ordered by the UTF-8 bytes of (tenant, client id). */
  async list(after: SessionKey | undefined, count: number, tenant = DEFAULT_TENANT): Promise<readonly Session[]> {
    await this.#deferred.storeAll()
    const pages = await this.#data.readAll((group) => this.#page(group, tenant, after, count))
    const merged = mergePages(pages)
    return merged.slice(0, count).map(({ key, value }) => sessionOf(sessionKeyOf(key), decodeSession(value)))
  }

  find(key: SessionKey): Promise<StoredSession | undefined> {
    checkKey(key)
    const session = this.#deferred.find(key)
    return session === undefined ? readSession(this.#groups, key) : Promise.resolve({ session, subscriptions: [], cursors: [] })
  }

  sharedMembers(after: SessionKey | undefined, count: number, tenant = DEFAULT_TENANT): Promise<readonly StoredSession[]> {
    return readSubscribers(this.#groups, tenant, after, count, sharedSubscriptions)
  }

  async park(key: SessionKey, uid: number, filters: readonly string[]): Promise<ParkOutcome> {
    const session = await this.record(key)
    if (session?.uid !== uid) return 'refused'
    if (session.owner !== undefined) return 'retry'
    // Fences late saves of the last connection, whose broker may be hung. The next open gets at least this epoch.
    const cursors = await this.#claim(uid, session.epoch + 1)
    if (cursors.some(({ inFlight }) => inFlight.some(({ share, qos }) => share !== undefined && qos === 2))) return 'refused'
    const { kind } = await this.#submit(key, command.parkSubscriptions(key, session.epoch, filters))
    return kind === 'done' ? 'parked' : 'retry'
  }

  memberCounts(filters: readonly string[], tenant = DEFAULT_TENANT): Promise<readonly SharedMemberCounts[]> {
    return readMemberCounts(this.#data, tenant, filters)
  }

  subscribers(after: SessionKey | undefined, count: number, tenant = DEFAULT_TENANT): Promise<readonly StoredSession[]> {
    return readSubscribers(this.#groups, tenant, after, count, allSubscriptions)
  }

  version(): Promise<string> {
    return readVersion(this.#data)
  }

  scan(tenant: string, visit: SessionVisitor): Promise<void> {
    return scanSessions(this.#groups, this.#share, tenant, visit)
  }

  async record(key: SessionKey): Promise<Session | undefined> {
    checkKey(key)
    const session = this.#deferred.find(key) ?? (await this.#data.atOwner(BY_SESSION, key, (group) => this.#lookupsOf(group).find(key)))
    // Thousands of lookups may finish together.
    await this.#share.enter()
    return session
  }

  /** Stores the sessions that exist only in memory, so that their end will be a write. */
  storeDeferred(): Promise<void> {
    return this.#deferred.storeAll()
  }

  /** Looks up each session's uid; undefined if the session has ended or does not exist. */
  async liveUids(keys: readonly SessionKey[]): Promise<readonly (number | undefined)[]> {
    return (await Promise.all(keys.map((key) => this.record(key)))).map((stored) => {
      // A session stored only for its will message has ended.
      return stored === undefined || (stored.owner === undefined && stored.expirySeconds === 0) ? undefined : stored.uid
    })
  }

  #page(group: GroupClient, tenant: TenantId, after: SessionKey | undefined, count: number): Promise<readonly KvPair[]> {
    const { gte, lt } = group.keys.rowsOf('session', tenant)
    return group.kv.scan({ gte: after === undefined ? gte : keyAfter(group.keys.session(after)), lt, limit: count })
  }

  async #claim(uid: number, epoch: number): Promise<readonly Cursor[]> {
    return (await repeatWhileUnknown(() => this.#offset.submit(BY_UID, { uid }, claimCursors(uid, epoch)))).map(decodeCursor)
  }

  #ended(reply: command.CloseReply): SessionWrite {
    if (reply.kind === 'fenced') return FENCED
    if (reply.ended !== undefined) this.#forgetCursors(reply.ended)
    return DONE
  }

  /** Best effort: `Leftovers` deletes whatever remains. */
  #forgetCursors(ended: Pick<Session, 'uid' | 'epoch' | 'expirySeconds'>): void {
    // A session that lasted for only one connection has no cursors.
    if (ended.expirySeconds === 0 && this.#isFirstEpoch(ended)) return
    const { uid } = ended
    this.#offset.submit(BY_UID, ended, forgetCursors([uid])).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
      this.#logger.log('debug', 'cursors of an ended session stay until the next start', { uid, reason: error.message })
    })
  }

  #submit<Reply>(key: SessionKey, sessionCommand: Command<Reply>): Promise<Reply> {
    checkKey(key)
    const submit = (): Promise<Reply> => this.#data.submit(BY_SESSION, key, sessionCommand)
    return this.#deferred.store(key)?.then(submit) ?? submit()
  }
}

/**
 * Repeats an idempotent command whose leader has failed, so that a failover disconnects no client. A node's commands enter the log in
 * order or not at all, so no earlier attempt can overwrite what the caller writes next. A retry that is refused or fenced says nothing
 * about the earlier attempts, so the outcome stays unknown.
 */
async function repeatWhileUnknown<Reply>(submit: () => Promise<Reply>, isApplied?: (reply: Reply) => boolean): Promise<Reply> {
  let unknown: unknown
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    try {
      const reply = await submit()
      if (attempt === 1 || isApplied?.(reply) !== false) return reply
      break
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (error.code !== ERROR_CODES.outcomeUnknown) throw unknown ?? error
      unknown = error
    }
  }
  throw unknown
}

const isDone = ({ kind }: SessionWrite): boolean => kind === 'done'

function checkKey({ tenant, clientId }: SessionKey): void {
  checkName(tenant, 'tenant')
  checkName(clientId, 'client id')
}

/** Whether the stored session is indistinguishable from one opened by this request. */
const matchesRequest = ({ will, expirySeconds }: SessionRecord, request: OpenSessionRequest): boolean =>
  expirySeconds === request.expirySeconds &&
  (request.will === undefined ? will === undefined : will !== undefined && encodeWill(request.will).equals(will))

const isSame = (one: BrokerIdentity | undefined, other: BrokerIdentity): boolean =>
  one?.node === other.node && one.bootEpoch === other.bootEpoch
