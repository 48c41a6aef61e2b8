// SPDX-License-Identifier: Apache-2.0
// Handles a client's PUBLISH (MQTT 5 section 3.3). This is the hot path: a message on the same topic as the previous one allocates
// nothing.

import type { MessageSpans } from '#broker'
import type { LogId } from '#contract/client/engine-client'
import { ATTRIBUTE } from '#contract/record/record-batch'
import type { PublishOwner } from '#messaging'
import { PACKET, type PublishView, REASON, traceparentIn, withTraceparent } from '../codec/index.ts'
import { type Destination, destinationOf } from '../session/destination.ts'
import { drainInbound } from '../session/publish-acks.ts'
import { logRefusedMessage } from '../session/refused-message.ts'
import type { SessionCore } from '../session/session-core.ts'
import { publishDelayed, refusePublish } from './delayed-publish.ts'
import { guardPublish } from './guarded-publish.ts'

/** Returns REASON.success, or the reason code to disconnect with. */
export function handlePublish(session: SessionCore, publish: PublishView): number {
  const { context } = session
  const { config } = context
  const { qos } = publish
  if (qos > config.maxQos || (publish.retain && !config.retainAvailable)) return refuseFeature(session, publish)
  if (publish.topicAlias > config.topicAliasMaximum) return REASON.topicAliasInvalid
  const destination = destinationOf(session, publish)
  if (destination === undefined) return REASON.protocolError
  // A QoS 2 duplicate skips the checks, because the original was already accepted.
  if (qos < 2 || session.releases.get(publish.packetId) === undefined) {
    if (destination.refusal !== REASON.success) {
      logRefusedMessage(session, 'a message is refused: its topic name is invalid', destination.name)
      return refusePublish(session, publish, destination.refusal)
    }
    const delayedName = destination.delaySeconds > 0 ? destination.name : undefined
    if (!session.access.mayPublish(destination.shard.topic, qos, publish.retain, delayedName))
      return denyPublish(session, publish, destination.shard.topic)
    if (destination.guard !== undefined) {
      const answer = guardPublish(session, publish, destination, destination.guard)
      if (answer !== undefined) return answer
    }
  }
  const retain = publish.retain && mayRetain(session, publish, destination)
  if (publish.retain && !retain) {
    logRefusedMessage(
      session,
      'a message is not retained: a limit on retained messages (mqtt.retained_max_…) is reached',
      destination.shard.topic,
    )
    // Without a way to report the error (MQTT 3.x or QoS 0), the message is delivered but not retained.
    if (qos > 0 && session.link.hasReasonCodes) return refusePublish(session, publish, REASON.quotaExceeded)
  }
  context.metrics.messagesReceived.add(qos, publish.payloadEnd - publish.payloadStart)
  if (qos === 0) {
    append(session, publish, destination, -1, retain)
    return REASON.success
  }
  if (
    session.link.hasReceiveMaximum &&
    session.inbound.pubacks + session.releases.counted >= config.receiveMaximum &&
    session.releases.get(publish.packetId) === undefined
  )
    return REASON.receiveMaximumExceeded
  if (qos === 1) append(session, publish, destination, session.inbound.push(publish.packetId, PACKET.puback), retain)
  else appendQos2(session, publish, destination, retain)
  return REASON.success
}

/** Using a disabled feature closes the connection [MQTT-3.2.2-11, 3.2.2-14]. */
function refuseFeature(session: SessionCore, { qos }: PublishView): number {
  const isQos = qos > session.context.config.maxQos
  const setting = isQos ? 'its QoS is above mqtt.max_qos' : 'mqtt.retain_available is off'
  logRefusedMessage(session, `a client is disconnected for a message: ${setting}`)
  return isQos ? REASON.qosNotSupported : REASON.retainNotSupported
}

/** Checks the retained quota. Delayed messages are checked when published, and duplicates were checked before. */
function mayRetain(
  { context, releases }: SessionCore,
  { qos, packetId, payloadStart, payloadEnd }: PublishView,
  destination: Destination,
): boolean {
  if (destination.delaySeconds > 0 || (qos === 2 && releases.get(packetId) !== undefined)) return true
  return context.retainedQuota.admits(destination.shard, payloadEnd - payloadStart)
}

/** An unreleased packet id marks a duplicate, which is acknowledged but not published again [MQTT-4.3.3-10]. */
function appendQos2(session: SessionCore, publish: PublishView, destination: Destination, retain: boolean): void {
  const { packetId } = publish
  const release = session.releases.get(packetId)
  const tag = session.inbound.push(packetId, PACKET.pubrec)
  if (release === undefined) {
    const log = append(session, publish, destination, tag, retain)
    session.releases.begin(packetId, log, publish.dup)
  } else if (release.stored) {
    session.inbound.settle(tag, REASON.success)
    drainInbound(session)
  } else release.duplicateTags.push(tag)
}

function append(session: SessionCore, publish: PublishView, destination: Destination, tag: number, retain: boolean): LogId {
  if (destination.delaySeconds > 0) return publishDelayed(session, publish, destination, tag)
  const { qos, messageExpirySeconds, packetId } = publish
  const { spans } = session.context
  const owner = tag < 0 ? undefined : session
  const traced = spans && tracePublish(spans, session.clientId, destination.shard.topic, publish, owner)
  const headers = traced === undefined ? publish.headers : traced.headers
  const expiryMs = messageExpirySeconds < 0 ? 0 : session.context.clock.realtime() + messageExpirySeconds * 1000
  return session.context.publisher.publish(
    destination.shard,
    recordAttributes(qos, retain, expiryMs !== 0, headers.length > 0),
    session.uid,
    expiryMs,
    packetId,
    headers,
    publish.bytes,
    publish.payloadStart,
    publish.payloadEnd,
    traced === undefined ? owner : traced.owner,
    tag,
    willEpochOf(session, destination),
    session.access.principal,
  )
}

/**
 * In a cluster, another node may publish the will message while this one is still in flight. Order is guaranteed per topic, so only
 * the will topic needs the guard.
 */
const willEpochOf = ({ context, record }: SessionCore, { shard }: Destination): number =>
  context.membership !== undefined && record.will?.topic === shard.topic ? record.epoch : 0

const recordAttributes = (qos: number, retain: boolean, expires: boolean, headers: boolean): number =>
  qos |
  (retain ? ATTRIBUTE.retain : 0) |
  (expires ? ATTRIBUTE.expiry : 0) |
  (qos === 2 ? ATTRIBUTE.sequence : 0) |
  (headers ? ATTRIBUTE.headers : 0)

/** Returns REASON.success, or the reason code to disconnect with. */
function denyPublish(session: SessionCore, publish: PublishView, topic: string): number {
  const { security } = session.context
  security.metrics.denied.publish.add(1)
  logRefusedMessage(session, 'a message is refused: the ACL rules do not let the client publish to its topic', topic)
  const { hasReasonCodes } = session.link
  if (!hasReasonCodes && security.disconnectsDenied) return REASON.notAuthorized
  // In 3.x an acknowledgement is the only way to keep the client from sending the message again for ever.
  return refusePublish(session, publish, hasReasonCodes ? REASON.notAuthorized : REASON.success)
}

/** The replacements for a traced message's headers and owner. */
interface TracedPublish {
  readonly headers: Buffer
  readonly owner: PublishOwner
}

/** Returns undefined if the message is not sampled. `owner` awaits the append's outcome. */
function tracePublish(
  spans: MessageSpans,
  clientId: string,
  topic: string,
  { qos, headers, payloadStart, payloadEnd }: PublishView,
  owner: PublishOwner | undefined,
): TracedPublish | undefined {
  const message = { clientId, topic, qos, payloadBytes: payloadEnd - payloadStart }
  const span = spans.arrive(message, traceparentIn(headers, 0, headers.length))
  return (
    span && {
      headers: span.traceparent === undefined ? headers : withTraceparent(headers, span.traceparent),
      owner: {
        publishEpoch: owner?.publishEpoch ?? 0,
        published: (tag, outcome) => {
          span.end(outcome)
          owner?.published(tag, outcome)
        },
      },
    }
  )
}
