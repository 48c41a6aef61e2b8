// SPDX-License-Identifier: Apache-2.0
// CONNECT (MQTT 5 section 3.1): opens the session in meta, taking it over from whoever has it, and takes up what it left.

import type { Access } from '#broker'
import type { OpenedSession } from '#contract/client/meta-client'
import { type ExpirySeconds, type SessionKey, TENANT } from '#contract/record/session'
import { type ConnectPacket, REASON } from '../codec/index.ts'
import type { BrokerContext } from '../context.ts'
import { willTopicOf } from '../session/destination.ts'
import type { Link } from '../session/link.ts'
import type { SessionCore } from '../session/session-core.ts'
import { openOwnSession } from './session-claim.ts'
import { takeUp } from './take-up.ts'

/** What CONNACK says of a connection that is accepted. */
export interface Accepted {
  readonly session: SessionCore
  readonly present: boolean
  /** As granted, which may be less than was asked for. */
  readonly expirySeconds: ExpirySeconds
}

/** Bytes of randomness in a client id that the server makes. */
const CLIENT_ID_RANDOM_BYTES = 12

/** What a connected client costs at most, without its subscriptions. */
const CLIENT_BYTES = 16 * 1024

/** Why a CONNECT is not accepted; REASON.success when nothing speaks against it. */
export function refuseConnect(context: BrokerContext, address: string, packet: ConnectPacket): number {
  const { config } = context
  if (!context.flapping.receive(address, packet.clientId, packet.userName)) return refuseFlapping(context, address, packet)
  if (context.membership?.canOpenSessions === false) return REASON.serverUnavailable
  if (context.diskAlarm.full.refuses()) return REASON.serverUnavailable
  if (!context.heapRoom.take(CLIENT_BYTES)) return refuseForHeap(context, address, packet)
  if (Buffer.byteLength(packet.clientId) > config.clientIdBytesMax) return REASON.clientIdentifierNotValid
  // A session that is to be found again needs a name [MQTT-3.1.3-8 of 3.1.1]; in 3.1 every session does.
  if (packet.clientId === '' && (packet.version === 3 || (packet.version === 4 && !packet.cleanStart)))
    return REASON.clientIdentifierNotValid
  if (packet.will !== undefined) {
    if (packet.will.qos > config.maxQos) return REASON.qosNotSupported
    if (packet.will.retain && !config.retainAvailable) return REASON.retainNotSupported
  }
  return REASON.success
}

function refuseForHeap({ metrics, refusals }: BrokerContext, address: string, { userName }: ConnectPacket): number {
  metrics.limits.heap.add(1)
  // Each would have a line of its own under its client id.
  refusals.refused({ clientId: undefined, address }, 'a client is refused: the heap has no room for it (--max-old-space-size)', {
    user: userName,
  })
  return REASON.quotaExceeded
}

/** The client, or its address, has connected too often. */
function refuseFlapping({ metrics, refusals }: BrokerContext, address: string, { clientId, userName }: ConnectPacket): number {
  metrics.limits.flapping.add(1)
  const what = 'a client is refused: it, or its address, has connected too often (security.flapping)'
  refusals.refused({ clientId: clientId === '' ? undefined : clientId, address }, what, { user: userName })
  return REASON.banned
}

/** Why a client that is who it says to be is not accepted all the same; REASON.success when nothing speaks against it. */
export function refuseKnown(context: BrokerContext, packet: ConnectPacket, access: Access): number {
  const ban = context.security.banOf(access.principal)
  if (ban !== undefined) {
    const { clientId, userName: user, address: from } = access.principal
    context.refusals.refused({ clientId, address: from }, 'a client is refused: an operator has banned it', {
      user,
      kind: ban.kind,
      reason: ban.reason,
    })
    return REASON.banned
  }
  const refusal = refuseWill(context, packet, access)
  if (refusal !== REASON.success) return refusal
  const { userName, address } = access.principal
  return context.flapping.admit(packet.clientId, userName) ? REASON.success : refuseFlapping(context, address, packet)
}

function refuseWill(context: BrokerContext, { will }: ConnectPacket, access: Access): number {
  if (will === undefined) return REASON.success
  const topic = willTopicOf(context, will.topic, access.principal)
  if (topic === undefined) return REASON.topicNameInvalid
  if (access.mayPublish(topic, will.qos, will.retain)) return REASON.success
  context.security.metrics.denied.will.add(1)
  const { clientId, userName, address } = access.principal
  context.refusals.refused({ clientId, address }, 'a client is refused: the rules do not let it publish its will', {
    user: userName,
    topic,
  })
  return REASON.notAuthorized
}

/** The client's own id, or one that nobody has. */
export const clientIdOf = (context: BrokerContext, packet: ConnectPacket): string =>
  packet.clientId === '' ? `auto-${context.random.bytes(CLIENT_ID_RANDOM_BYTES).toString('hex')}` : packet.clientId

/** Opens the session; undefined when it is another user's. Nobody else opens or closes the same one meanwhile on this node: the registry sees to that. */
export async function openSession(
  context: BrokerContext,
  link: Link,
  packet: ConnectPacket,
  access: Access,
): Promise<Accepted | undefined> {
  const { config } = context
  const { clientId, userName, address } = access.principal
  const key: SessionKey = { tenant: TENANT, clientId }
  const expirySeconds = Math.min(packet.sessionExpirySeconds, config.sessionExpiryMaxSeconds)
  const nowMs = await context.away.settleBefore(key, packet.cleanStart)
  if (packet.cleanStart) await context.shares.ending(clientId)
  const request = {
    tenant: TENANT,
    clientId,
    owner: context.identity(),
    cleanStart: packet.cleanStart,
    expirySeconds,
    // Whether the will may be published is asked again when it is fired (Q22).
    will: packet.will && {
      ...packet.will,
      topic: willTopicOf(context, packet.will.topic, access.principal) ?? packet.will.topic,
      author: { userName, source: access.account?.source ?? 'users', address },
    },
    nowMs,
  }
  let opened = await openOwnSession(context, request, access)
  if (opened === undefined) return undefined
  try {
    opened = await settlePrevious(context, opened)
    const session = await takeUp(context, link, opened, access, Math.min(packet.receiveMaximum, config.inflightMax))
    return { session, present: opened.present, expirySeconds }
  } catch (error) {
    // Meta believes that the client is connected: it is not going to be.
    await context.away.leave(opened.session, true)
    throw error
  }
}

/** The client is back: ends what waited for it. Publishes the will of the connection before, when that is due by now. */
async function settlePrevious(context: BrokerContext, opened: OpenedSession): Promise<OpenedSession> {
  const { session, previous } = opened
  if (previous !== undefined) context.away.returned(previous)
  if (session.owed !== undefined) {
    await context.away.settleOwed(session)
    // A session owes one will at most: an opening that came meanwhile has dropped that of this connection, which therefore must not be accepted.
    if (context.sessions.isDisplaced(session.clientId, session.epoch)) throw new Error('another connection has taken it over meanwhile')
    return { ...opened, session: { ...session, owed: undefined } }
  }
  if (previous?.will !== undefined && endsWill(opened)) await context.wills.publishTaken(previous, previous.will)
  return opened
}

/**
 * Whether the will that the opening has found is due by it: with the end of the session any delay ends [MQTT-3.1.2-8], and a connection that is taken over,
 * from another broker or because it could not be closed, ends now. Another broker that has just closed it may be publishing the will, under the same sequence.
 * Asked only while a cluster is upgraded: else meta keeps such a will as owed.
 */
const endsWill = ({ present, previous }: OpenedSession): boolean => !present || previous?.will?.delaySeconds === 0
