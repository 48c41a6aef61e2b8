// SPDX-License-Identifier: Apache-2.0
// Handles SUBSCRIBE (MQTT 5 section 3.8). SUBACK is sent once every later publish will be delivered and, for a session on disk, the
// subscriptions are committed.

import { must } from '#base/assert'
import { slicesOf } from '#base/collection/slices'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isSystemFilter } from '#broker'
import type { LogId } from '#contract/client/engine-client'
import type { Subscription } from '#contract/record/session'
import { isShared, MatchingLogs, parseShared, type ReplayStart, replayStarts, startPositionIn } from '#messaging'
import { REASON, type SubscribePacket, type SubscriptionRequest } from '../codec/index.ts'
import { RetainedFeed } from '../retained/retained-feed.ts'
import type { SessionCore } from '../session/session-core.ts'
import type { SharedGrant } from '../session/shared-subscriptions.ts'
import { COMMIT_FILTERS_MAX, storedForm } from '../session/stored-subscription.ts'
import { hasPrefix } from '../topic/filter-name.ts'
import { logDeniedSubscription, reauthorizeSession } from './reauthorize.ts'
import { type ReplayRequest, readReplay } from './replay-request.ts'
import { emitSubscribed } from './subscription-events.ts'
import { checkQuotas, isNodeFull, requestsOf } from './subscription-limits.ts'
import type { ResolvedRequest } from './subscription-name.ts'
import { removeSubscription } from './unsubscribe.ts'

/** Filters registered before yielding to the event loop. */
const TURN_FILTERS = 256

interface Replies {
  sendSuback(packetId: number, reasonCodes: readonly number[], reasonString?: string): void
}

interface Granted {
  readonly request: SubscriptionRequest
  readonly subscription: Subscription
  /** Set for a shared subscription, whose group registers the interest instead of the session. */
  readonly shared?: SharedGrant
  /** An existing replay keeps its position. */
  readonly continuesReplay?: boolean
}

/** Subscriptions that are registered and committed, but not yet live. */
export interface Prepared {
  readonly granted: readonly Granted[]
  readonly concerned: MatchingLogs
  /** One for each request, in their order. */
  readonly reasonCodes: readonly number[]
  /** The version of the ACL rules that were checked. */
  readonly rulesVersion: number
}

interface QueuedPacket {
  readonly packet: SubscribePacket
  readonly replies: Replies
  readonly replay: ReplayRequest
  /** Resolves when the retained messages that came before the packet are stored; undefined when all are. */
  readonly retained: Promise<void> | undefined
}

/** Subscriptions that are live but not yet acknowledged. */
interface Activated {
  readonly reasonCodes: readonly number[]
  readonly feeds: readonly RetainedFeed[]
}

/** Queues a SUBSCRIBE. Returns false if the queue is full. */
export function queueSubscribe(session: SessionCore, packet: SubscribePacket, replies: Replies): boolean {
  const replay = readReplay(packet)
  const retained = session.context.publisher.retainedWrites.settled()
  // Replay, shared and exclusive filters are handled serially, and would delay the SUBACKs of earlier packets in a batch.
  const isBatchable = replay.kind === 'read' && replay.start === undefined && !packet.filters.some(({ filter }) => hasPrefix(filter))
  return session.changes.add({
    handle: subscribe,
    packet: { packet, replies, replay, retained },
    filterCount: packet.filters.length,
    isBatchable,
  })
}

async function subscribe(session: SessionCore, queued: readonly QueuedPacket[]): Promise<void> {
  const first = must(queued[0], 'a change has a packet')
  if (first.replay.kind === 'malformed') {
    const refused = first.packet.filters.map(() => REASON.implementationSpecificError)
    first.replies.sendSuback(first.packet.packetId, refused, first.replay.reason)
    return
  }
  for (const { retained } of queued) if (retained !== undefined) await retained
  const packets = queued.map(({ packet }) => packet)
  const slices: Activated[] = []
  for (const requests of slicesOf(requestsOf(session, packets), COMMIT_FILTERS_MAX)) {
    if (slices.length > 0) await session.context.changes.enter()
    const begun = await begin(session, requests, first.replay.start)
    if (begun === undefined) return
    slices.push(begun)
  }
  const reasonCodes = slices.flatMap((slice) => slice.reasonCodes)
  for (const { packet, replies } of queued) replies.sendSuback(packet.packetId, reasonCodes.splice(0, packet.filters.length))
  session.replays.resume()
  for (const { feeds } of slices) session.feeds.queue(feeds)
  session.feeds.resume()
}

/** Makes subscriptions live and commits them. Undefined when the session was closed meanwhile. */
async function begin(
  session: SessionCore,
  requests: readonly ResolvedRequest[],
  replay: ReplayStart | undefined,
): Promise<Activated | undefined> {
  const prepared = await prepareSubscriptions(session, requests, replay)
  const { granted, reasonCodes } = prepared
  if (session.closed) {
    for (const { subscription, shared } of granted) if (shared === undefined) session.context.store.deregister(subscription.filter)
    return undefined
  }
  const feeds = activateSubscriptions(session, prepared)
  // Messages delivered at QoS 0 during an upgrade must not be in the backlog of the resumed session.
  const startedLater = granted.flatMap(({ subscription }) => startedLaterThan(session, subscription) ?? [])
  if (startedLater.length > 0) await commit(session, startedLater)
  // Overwrite the stored positions of an earlier replay of the same filter.
  const replays = granted.some(({ subscription }) => subscription.replay === true)
  if (session.isOnDisk && replays) await session.context.saver.saveNow(session)
  if (session.isOnDisk && replay !== undefined && replay.kind !== 'latest')
    await session.context.announceReader(granted.map(({ subscription }) => subscription.filter))
  if (session.closed) return undefined
  emitSubscribed(session, granted)
  return { reasonCodes, feeds }
}

/** Registers and commits the allowed subscriptions. They receive nothing until they are activated. */
export async function prepareSubscriptions(
  session: SessionCore,
  requests: readonly ResolvedRequest[],
  replay?: ReplayStart,
): Promise<Prepared> {
  const { quota } = session.context
  if (quota === undefined) return await prepareUpTo(Number.POSITIVE_INFINITY, session, requests, replay)
  const reservation = await quota.reserve('subscriptions', requests.filter(({ request }) => !hasFilter(session, request.filter)).length)
  try {
    return await prepareUpTo(reservation.count, session, requests, replay)
  } finally {
    reservation.release()
  }
}

const hasFilter = ({ subscriptions, shared, replays }: SessionCore, filter: string): boolean =>
  subscriptions.has(filter) || shared.has(filter) || replays.has(filter)

/** `addedMax` is the number of new subscriptions that the tenant's quota allows. */
async function prepareUpTo(
  addedMax: number,
  session: SessionCore,
  requests: readonly ResolvedRequest[],
  replay: ReplayStart | undefined,
): Promise<Prepared> {
  const { context } = session
  const rulesVersion = context.security.version
  const concerned = new MatchingLogs(context.store)
  const reasonCodes: number[] = []
  const grants: Promise<Granted | undefined>[] = []
  const names = new Set<string>()
  let count = session.subscriptionCount
  const countMax = count + addedMax
  for (const [at, requested] of requests.entries()) {
    if (at > 0 && at % TURN_FILTERS === 0) await context.changes.enter()
    const named = withGrantedQos(session, requested)
    const { filter } = named.request
    const known = hasFilter(session, filter) || names.has(filter)
    const unable = replay !== undefined && isShared(filter) ? REASON.implementationSpecificError : REASON.success
    const refusal =
      unable ||
      refuse(session, named, known ? 0 : count, replay !== undefined || session.replays.has(filter)) ||
      (known ? REASON.success : checkQuotas(session, filter, count >= countMax)) ||
      (!known && isNodeFull(session, filter) ? REASON.quotaExceeded : REASON.success) ||
      (named.exclusive ? await claimExclusive(session, filter) : REASON.success)
    if (refusal !== REASON.success) {
      reasonCodes.push(refusal)
      continue
    }
    const grant = register(session, concerned, named, replay)
    // In a cluster each registration waits for other nodes, so plain filters run concurrently. Shared subscriptions may be refused and
    // replays read the logs, so those run serially.
    if ((isShared(filter) || replay !== undefined) && (await grant) === undefined) {
      reasonCodes.push(isShared(filter) ? REASON.quotaExceeded : REASON.unspecifiedError)
      continue
    }
    // Its failure is thrown below.
    grant.catch(() => undefined)
    grants.push(grant)
    if (!known) count++
    names.add(filter)
    reasonCodes.push(named.request.qos)
  }
  const granted = (await Promise.all(grants)).filter((grant) => grant !== undefined)
  const subscriptions = granted.map(({ subscription }) => subscription)
  if (subscriptions.length > 0) await commit(session, subscriptions)
  return { granted, concerned, reasonCodes, rulesVersion }
}

/**
 * Lowers the requested QoS to `mqtt.max_qos`, and to the `max_qos` of the filter's topics. The latter leaves a persistent session QoS 1,
 * because a QoS 0 subscription has no backlog: it would lose the messages that are stored before, despite or after the cap.
 */
function withGrantedQos({ context, persistent }: SessionCore, named: ResolvedRequest): ResolvedRequest {
  const { request } = named
  const topicCap = context.router.maxQosOf(parseShared(request.filter)?.filter ?? request.filter)
  const qos = Math.min(request.qos, context.config.maxQos, Math.max(topicCap, persistent ? 1 : 0))
  return qos === request.qos ? named : { ...named, request: { ...request, qos: qos as typeof request.qos } }
}

/** Stores the subscriptions of a session on disk. */
async function commit({ context, record, epoch, isOnDisk, link }: SessionCore, subscriptions: readonly Subscription[]): Promise<void> {
  if (!isOnDisk) return
  const { tenant, clientId } = record
  const stored = subscriptions.map((subscription) => storedForm(context.durableLogs, subscription))
  const written = await context.meta.subscribe({ tenant, clientId }, epoch, stored)
  if (written.kind === 'fenced') link.takenOver()
}

/** The live subscription, if it started later in some log than its committed form. */
function startedLaterThan({ subscriptions }: SessionCore, { filter, since }: Subscription): Subscription | undefined {
  const live = subscriptions.get(filter)
  return live?.since !== since && live?.since.some(({ log, position }) => position > startPositionIn(since, log)) === true
    ? live
    : undefined
}

/** Makes the subscriptions live. Returns their retained feeds, to be queued after SUBACK. */
export function activateSubscriptions(session: SessionCore, { granted, concerned, rulesVersion }: Prepared): readonly RetainedFeed[] {
  // Messages committed earlier go only to the earlier subscriptions.
  session.context.fanOut.drain(session)
  const feeds = granted.flatMap((grant) => activate(session, grant, concerned) ?? [])
  session.feeds.add(feeds)
  // An ACL change in the meantime has not been applied to these subscriptions.
  if (session.context.security.version !== rulesVersion) reauthorizeSession(session)
  return feeds
}

function refuse(session: SessionCore, { request, refusal, exclusive }: ResolvedRequest, count: number, isReplay: boolean): number {
  const { context, access } = session
  if (refusal !== REASON.success) return refusal
  if (isShared(request.filter)) {
    if (parseShared(request.filter) === undefined) return REASON.topicFilterInvalid
    if (!context.config.sharedAvailable) return REASON.sharedSubscriptionsNotSupported
  }
  const { qos } = request
  if (!access.admitSubscription(request.filter, qos, exclusive, isReplay)) {
    context.security.metrics.denied.subscribe.add(1)
    logDeniedSubscription(session, { filter: request.filter, qos, exclusive, replay: isReplay })
    return REASON.notAuthorized
  }
  return count >= context.config.subscriptionsMax ? REASON.quotaExceeded : REASON.success
}

/** Undefined when there are too many shared groups, or a replay's start lies in corrupt data. */
async function register(
  session: SessionCore,
  concerned: MatchingLogs,
  { request, exclusive, identifier }: ResolvedRequest,
  replay: ReplayStart | undefined,
): Promise<Granted | undefined> {
  const { filter, qos, noLocal, retainAsPublished } = request
  const { context } = session
  const shared = parseShared(filter)
  if (shared !== undefined) {
    const grant = await session.shared.claim(shared)
    if (grant === undefined)
      context.refusals.refused(session.access.principal, 'a shared subscription is refused by mqtt.shared_groups_max')
    return grant && { request, subscription: { filter, qos, noLocal, retainAsPublished, identifier, since: [] }, shared: grant }
  }
  const began = await concerned.register(filter)
  const replaying = session.replays.get(filter)
  if (replay !== undefined || replaying !== undefined) {
    // Without a new start position the replay continues, since clients resubscribe on every connect.
    let begins: Subscription['since'] | undefined
    try {
      if (replay !== undefined) begins = await replayStarts(context.store, context.durableLogs, filter, replay, began)
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
      context.store.deregister(filter)
      context.refusals.refused(session.access.principal, 'a replay is refused: the messages at its start time are missing or corrupt')
      return undefined
    }
    const since = begins ?? replaying?.since ?? began
    const subscription = { filter, qos, noLocal, retainAsPublished, identifier, since, replay: true }
    const isExclusive = exclusive || replaying?.exclusive === true
    return {
      request,
      subscription: isExclusive ? { ...subscription, exclusive: true } : subscription,
      continuesReplay: begins === undefined,
    }
  }
  // A replaced subscription keeps its backlog [MQTT-3.8.4-3]. At QoS 0 it has none.
  const replaced = session.subscriptions.get(filter)
  const since = replaced !== undefined && replaced.qos > 0 ? replaced.since : began
  const subscription = { filter, qos, noLocal, retainAsPublished, identifier, since }
  // A subscription stays exclusive until it is unsubscribed, even if it is repeated without the prefix.
  return { request, subscription: exclusive || replaced?.exclusive === true ? { ...subscription, exclusive: true } : subscription }
}

/** Makes the subscription live and returns its retained feed. Shared subscriptions get none [MQTT-3.3.1-9]. */
function activate(session: SessionCore, granted: Granted, concerned: MatchingLogs): RetainedFeed | undefined {
  const { request, subscription, shared, continuesReplay } = granted
  const { context } = session
  session.suspended.delete(subscription.filter)
  if (shared !== undefined) {
    session.shared.activate(shared, subscription)
    return undefined
  }
  const { filter } = subscription
  if (subscription.replay === true) {
    if (continuesReplay === true) session.replays.update(subscription)
    else {
      removeSubscription(session, filter)
      session.replays.start(subscription, concerned.of(filter))
    }
    return undefined
  }
  const replaced = session.subscriptions.get(filter)
  const isNew = replaced === undefined
  // Interests are reference-counted, and the replaced subscription already holds one.
  if (!isNew) context.store.deregister(filter)
  session.feeds.stop(filter)
  const logs = concerned.of(filter)
  // A QoS 0 subscription was served until now, so its replacement starts here.
  const live = replaced?.qos === 0 ? { ...subscription, since: concerned.endsOf(filter) } : subscription
  session.subscriptions.set(filter, live)
  context.table.add(session, live)
  if (isNew) skipCommitGap(session, live, logs)
  for (const log of logs) if (context.durableLogs.has(log) && context.store.describe(log)?.model === 'shared') session.consumer.track(log)
  if (!context.config.retainAvailable || request.retainHandling === 2 || (request.retainHandling === 1 && !isNew)) return undefined
  return feedFor(session, live, concerned)
}

/**
 * Messages published while the subscription was being committed are skipped, although they follow its stored start. The cursors must
 * be saved past them before anything later is sent, or a resumed session would deliver them out of order.
 */
function skipCommitGap(
  { context, persistent, isOnDisk, resumableLogs, storesQos0, cursors, held }: SessionCore,
  { qos, since }: Subscription,
  logs: readonly LogId[],
): void {
  if (!persistent || (qos === 0 && !storesQos0)) return
  for (const log of logs) {
    if (!resumableLogs.has(log) || context.store.extent(log).end <= startPositionIn(since, log)) continue
    cursors.mark(log)
    if (isOnDisk) held.requireCommit()
  }
}

/** Call it in the turn in which the subscription becomes live. */
export function feedFor(session: SessionCore, subscription: Subscription, concerned: MatchingLogs): RetainedFeed {
  const { store, durableLogs, meta, clock, systemTopics, feedScheduler } = session.context
  const live = concerned.endsOf(subscription.filter, durableLogs)
  // $SYS values are not stored as retained messages, but are delivered like them.
  const source = isSystemFilter(subscription.filter) ? systemTopics : meta
  return new RetainedFeed({ store, meta: source, clock, turns: feedScheduler, durableLogs }, session, subscription, live)
}

/** REASON.success when no other session has the filter exclusively. */
async function claimExclusive(session: SessionCore, filter: string): Promise<number> {
  const { exclusive } = session.context.meta
  let claim = await exclusive.claim(filter, session.record)
  if (claim === 'held' && (await takeFromRemoved(session, filter))) claim = await exclusive.claim(filter, session.record)
  if (claim === 'fenced') session.link.takenOver()
  return claim === 'granted' ? REASON.success : REASON.quotaExceeded
}

/** Ends the exclusive subscription of a deleted user's session, or of a lost one. Returns false if it is neither, or has changed. */
async function takeFromRemoved({ context, record }: SessionCore, filter: string): Promise<boolean> {
  const { meta, security, offlineSessions } = context
  const holder = await meta.exclusive.holder(record.tenant, filter)
  const found = holder && (await meta.findSession(holder))
  if (holder === undefined || found === undefined || found.session.uid !== holder.uid) return false
  const { session } = found
  if (!offlineSessions.isLost(session) && (session.user === undefined || security.isUser(session.user))) return false
  // The subscriptions of a memory session cannot be changed from here.
  if (session.holder !== undefined)
    return offlineSessions.expire(session, offlineSessions.isLost(session) ? 'lost' : 'user_removed', session.epoch)
  const ended = await meta.unsubscribe(session, session.epoch, [filter])
  if (ended.kind === 'fenced') return false
  await meta.exclusive.release([filter], session)
  return true
}
