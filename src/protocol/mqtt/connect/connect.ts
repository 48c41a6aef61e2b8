// SPDX-License-Identifier: Apache-2.0
// Handles CONNECT (MQTT 5 section 3.1): checks the packet, then opens or takes over the session in the meta service and resumes it.

import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Access, ClientScope, LoginClient, Principal, ScopeClient } from '#broker'
import { type ExpirySeconds, type Session, TENANT, type Will } from '#contract/record/session'
import { CLUSTER_PROPERTY } from '#messaging'
import { type ConnectPacket, REASON } from '../codec/index.ts'
import { type MqttContext, PROTOCOL_NAME } from '../context.ts'
import { sessionStorageOf } from '../memory/storage-rules.ts'
import type { OverdueWill } from '../presence/overdue-will.ts'
import { willTopicOf } from '../session/destination.ts'
import type { Link } from '../session/link.ts'
import type { SessionCore } from '../session/session-core.ts'
import { hasCancelledWill, retryOverdue, settlePrevious } from './previous-will.ts'
import { resumeSession } from './resume-session.ts'
import { mayTakeOver, openOwnSession } from './session-ownership.ts'
import { moveToMemory, planResume, planWithoutState } from './session-storage.ts'

/** The result of an accepted CONNECT. */
export interface Accepted {
  readonly session: SessionCore
  readonly present: boolean
  /** The granted interval, which may be less than the requested one. */
  readonly expirySeconds: ExpirySeconds
  /** The will message applies even if the client gets no CONNACK. */
  readonly keepsWill: boolean
  /** The connection stops it when it ends. */
  readonly overdueWill: OverdueWill | undefined
  /** For another cluster's connector, which detects loops by it. */
  readonly clusterId?: string
}

interface ConnectingClient extends LoginClient {
  /** The client has closed its side, and has sent nothing after CONNECT. */
  readonly isSilent: boolean
}

/** A client may have moved to another node while its session was being read for this long. */
const SLOW_READ_MS = 1_000

/** Random bytes in a server-assigned client id. */
const CLIENT_ID_RANDOM_BYTES = 12

/** Upper bound on the heap per connected client, without subscriptions. */
const CLIENT_BYTES = 16 * 1024

/** The checks before authentication. Returns REASON.success or the reason for refusal. */
export function checkConnect(context: MqttContext, address: string, packet: ConnectPacket): number {
  const { config } = context
  const { clientId, userName } = packet
  if (!context.scopes.screen(PROTOCOL_NAME, { clientId, userName, address })) return refuseFlapping(context, address, packet)
  if (context.membership?.canOpenSessions === false) return REASON.serverUnavailable
  if (context.fullDisk.refuses()) return REASON.serverUnavailable
  if (!context.heapBudget.take(CLIENT_BYTES)) return refuseForHeap(context, address, packet)
  if (Buffer.byteLength(packet.clientId) > config.clientIdBytesMax) return REASON.clientIdentifierNotValid
  // A persistent session needs a client id (3.1.1 [MQTT-3.1.3-8]); in 3.1 every session does.
  if (packet.clientId === '' && (packet.version === 3 || (packet.version === 4 && !packet.cleanStart)))
    return REASON.clientIdentifierNotValid
  if (packet.will !== undefined) {
    if (packet.will.qos > config.maxQos) return REASON.qosNotSupported
    if (packet.will.retain && !config.retainAvailable) return REASON.retainNotSupported
  }
  return REASON.success
}

function refuseForHeap({ metrics, refusals }: MqttContext, address: string, { userName }: ConnectPacket): number {
  metrics.limits.heap.add(1)
  // Without the client id, so that these refusals share one rate-limited log line.
  refusals.refused({ clientId: undefined, address }, 'a client is refused: the heap has no room for it (--max-old-space-size)', {
    user: userName,
  })
  return REASON.quotaExceeded
}

function refuseFlapping({ refusals }: MqttContext, address: string, { clientId, userName }: ConnectPacket): number {
  const what = 'a client is refused: it, or its address, has connected too often (security.flapping)'
  refusals.refused({ clientId: clientId === '' ? undefined : clientId, address }, what, { user: userName })
  return REASON.banned
}

function refuseForQuota({ refusals }: MqttContext, principal: Principal, reason: string): number {
  // Without the client id, so that these refusals share one rate-limited log line.
  refusals.refused({ clientId: undefined, address: principal.address }, `a client is refused: ${reason}`, { user: principal.userName })
  return REASON.quotaExceeded
}

/** Whether the client's previous connection, perhaps a dead one, still counts. Undefined unless that matters for the tenant's quota. */
export function findTakeover({ quota, meta }: MqttContext, clientId: string): Promise<boolean> | undefined {
  if (quota?.admits('connections') !== false) return undefined
  return meta.sessionRecord({ tenant: TENANT, clientId }).then((stored) => stored?.owner !== undefined)
}

/** The checks after authentication: bans, flapping and the will message. Returns the client's scope, or the reason for refusal. */
export function openScope(
  context: MqttContext,
  packet: ConnectPacket,
  access: Access,
  client: ScopeClient,
  isTakeover = false,
): ClientScope | number {
  const { principal } = access
  const opened = context.scopes.open(PROTOCOL_NAME, access, client, packet.clientId === '', isTakeover ? 'replaces' : 'adds')
  if (opened.kind === 'quota') return refuseForQuota(context, principal, opened.reason)
  if (opened.kind === 'flapping') return refuseFlapping(context, principal.address, packet)
  if (opened.kind === 'banned') {
    const { kind, reason } = opened.ban
    const client = context.security.refusedBy(access, (_, status) => status !== 'banned')
    context.refusals.refused(client, 'a client is refused: an operator has banned it', { user: principal.userName, kind, reason })
    return REASON.banned
  }
  const refusal = checkWill(context, packet, opened.scope)
  if (refusal === REASON.success) return opened.scope
  opened.scope.close()
  return refusal
}

function checkWill(context: MqttContext, { will }: ConnectPacket, scope: ClientScope): number {
  if (will === undefined) return REASON.success
  const topic = willTopicOf(context, will.topic, scope.principal)
  if (topic === undefined) return REASON.topicNameInvalid
  if (scope.checkSize(will.payload.length, topic) !== undefined) return REASON.packetTooLarge
  if (scope.access.mayPublish(topic, will.qos, will.retain)) {
    const refusal = scope.admitWill(topic, will)
    return refusal === undefined ? REASON.success : refuseForQuota(context, scope.principal, `${refusal} for its will message`)
  }
  scope.countDenial('will')
  if (context.security.ignoresDeniedWill) {
    scope.logRefusal('a will message is ignored: the rules do not let its client publish it', topic)
    return REASON.success
  }
  scope.logRefusal('a client is refused: the rules do not let it publish its will', topic)
  return REASON.notAuthorized
}

/** Undefined for a denied will message. The author is stored so that the ACL can be checked again on publication. */
function willToStore(context: MqttContext, { will }: ConnectPacket, access: Access): Will | undefined {
  if (will === undefined) return undefined
  const { userName, address } = access.principal
  const topic = willTopicOf(context, will.topic, access.principal) ?? will.topic
  if (!access.mayPublish(topic, will.qos, will.retain)) return undefined
  return { ...will, topic, author: { userName, source: access.account?.source ?? 'users', address } }
}

/** The client's id, or a random one if it sent none. */
export const clientIdOf = (context: MqttContext, packet: ConnectPacket): string =>
  packet.clientId === '' ? `auto-${context.random.bytes(CLIENT_ID_RANDOM_BYTES).toString('hex')}` : packet.clientId

/** Returns the reason code if the client is refused. The session registry serializes opens and closes of one session on this node. */
export async function openSession(
  context: MqttContext,
  link: Link,
  packet: ConnectPacket,
  scope: ClientScope,
  listener: string,
  client: ConnectingClient,
): Promise<Accepted | number | 'left'> {
  const { meta, quota, clock } = context
  const sinceMs = clock.monotonic()
  const isConnector = packet.userProperties.some(([name]) => name === CLUSTER_PROPERTY)
  const clusterId = isConnector ? await context.clusterId() : undefined
  for (let isOvertaken = false; ; isOvertaken = true) {
    const stored = await meta.sessionRecord({ tenant: TENANT, clientId: scope.principal.clientId })
    if (client.hasLeft) return 'left'
    if (context.membership !== undefined && stored !== undefined) {
      // The client may have given up on this node, and opened that session through another (D-3924).
      const isSlow = clock.monotonic() - sinceMs >= SLOW_READ_MS
      const endsSession = stored.expirySeconds > 0 && (packet.cleanStart || packet.sessionExpirySeconds === 0)
      if (endsSession ? isOvertaken || isSlow || client.isSilent : isOvertaken && isSlow) return refuseAsLate(context, scope.principal)
    }
    const reservation = stored === undefined && quota !== undefined ? await quota.reserve('sessions') : undefined
    if (quota !== undefined && reservation?.count === 0) return refuseForQuota(context, scope.principal, quota.refuse('sessions'))
    try {
      const accepted = (await openOver(stored, context, link, packet, scope, listener, client)) ?? REASON.clientIdentifierNotValid
      return clusterId !== undefined && typeof accepted === 'object' ? { ...accepted, clusterId } : accepted
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.conflict) || stored?.holder !== undefined) throw error
    } finally {
      reservation?.release()
    }
  }
}

function refuseAsLate({ refusals }: MqttContext, principal: Principal): number {
  refusals.refused(principal, 'a client is refused: a later connection may have opened its session', { user: principal.userName })
  return REASON.serverUnavailable
}

/** Returns undefined if the stored session belongs to another user. */
async function openOver(
  stored: Session | undefined,
  context: MqttContext,
  link: Link,
  packet: ConnectPacket,
  scope: ClientScope,
  listener: string,
  client: LoginClient,
): Promise<Accepted | 'left' | undefined> {
  const { access } = scope
  const { config, memorySessions } = context
  const { clientId, userName } = access.principal
  const expirySeconds = Math.min(packet.sessionExpirySeconds, config.sessionExpiryMaxSeconds)
  if (stored?.user !== undefined && !mayTakeOver(context, access, stored.user)) return undefined
  const inMemory = expirySeconds > 0 && sessionStorageOf(context.config, { clientId, userName, listener }) === 'memory'
  const plan =
    stored?.holder === undefined || packet.cleanStart
      ? planWithoutState(packet.cleanStart, inMemory)
      : await planResume(context, stored, inMemory, expirySeconds > 0 && !inMemory)
  const { cleanStart, memory } = plan
  const will = willToStore(context, packet, access)
  const nowMs = await context.offlineSessions.prepareOpen(stored, cleanStart)
  if (client.hasLeft) return 'left'
  if (cleanStart) await context.shares.ending(clientId)
  const request = {
    tenant: TENANT,
    clientId,
    owner: context.identity(),
    cleanStart,
    ...(memory && { memory }),
    expirySeconds,
    will,
    queuesWills: true,
    ...(context.membership !== undefined && context.compatibility.allows('conditionalOpen') && { seenEpoch: stored?.epoch ?? 0 }),
    nowMs,
    // A quota counts the stored sessions, and only those get a disconnect event after a crash.
    isFirst:
      stored === undefined && context.membership === undefined && context.quota === undefined && context.events.onConnection === undefined,
  }
  const opened = await openOwnSession(context, request, access, stored?.user)
  if (opened === undefined) return undefined
  if (cleanStart && !packet.cleanStart && stored !== undefined && stored.expirySeconds > 0) memorySessions.reportLost(stored)
  const keepsWill = hasCancelledWill(opened)
  try {
    // The lost reply would have named the previous owner.
    if (opened.isRecovered === true && stored?.owner !== undefined && stored.owner.node !== request.owner.node)
      await context.displace?.(stored, opened.session)
    const state = opened.present && opened.session.holder !== undefined ? await moveToMemory(context, opened, plan) : undefined
    const settled = await settlePrevious(context, opened)
    const session = await resumeSession(context, link, settled, scope, Math.min(packet.receiveMaximum, config.inflightMax), state)
    return { session, present: opened.present, expirySeconds, keepsWill, overdueWill: retryOverdue(context, settled.session) }
  } catch (error) {
    // The meta service already records the client as connected.
    await context.offlineSessions.leave(opened.session, keepsWill)
    throw error
  } finally {
    if (stored !== undefined) memorySessions.release(stored)
  }
}
