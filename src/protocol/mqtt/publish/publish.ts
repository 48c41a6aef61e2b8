// SPDX-License-Identifier: Apache-2.0
// Handles a client's PUBLISH (MQTT 5 section 3.3). This is the hot path: a message on the same topic as the previous one allocates
// nothing.

import type { Verdict } from '#broker'
import type { LogId } from '#contract/client/engine-client'
import type { Draft } from '#messaging'
import { PACKET, type PublishView, REASON } from '../codec/index.ts'
import { type Destination, destinationOf } from '../session/destination.ts'
import { drainInbound, refusePublish } from '../session/publish-acks.ts'
import type { SessionCore } from '../session/session-core.ts'
import { publishDelayed } from './delayed-publish.ts'

/** Returns REASON.success, or the reason code to disconnect with. */
export function handlePublish(session: SessionCore, publish: PublishView): number {
  const { context } = session
  const { config } = context
  const { qos } = publish
  if (qos > 0 && session.inbound.isHalted) return REASON.success
  if (qos > config.maxQos || (publish.retain && !config.retainAvailable)) return refuseFeature(session, publish)
  if (publish.topicAlias > config.topicAliasMaximum) return REASON.topicAliasInvalid
  const destination = destinationOf(session, publish)
  if (destination === undefined) return REASON.protocolError
  // An unreleased packet id marks a duplicate, which is acknowledged but neither checked nor published again [MQTT-4.3.3-10].
  if (qos === 2 && acknowledgeDuplicate(session, publish, destination)) return REASON.success
  if (destination.refusal !== REASON.success) {
    session.scope.logRefusal('a message is refused: its topic name is invalid', destination.name)
    return refusePublish(session, publish, destination.refusal)
  }
  const draft = draftOf(session, publish, destination)
  const verdict = session.scope.admit(destination.shard, draft, destination.delaySeconds > 0 ? destination.name : undefined)
  if (verdict !== 'accept') {
    const answer = answerVerdict(session, publish, verdict)
    if (answer !== undefined) return answer
  }
  // The will messages of a cluster are stored, so this one shares their log. The sender is not refused for that.
  if (draft.willEpoch !== 0) draft.isAlwaysStored = session.record.will?.topic === destination.shard.topic
  if (verdict !== 'dead-letter') context.metrics.messagesReceived.add(qos, draft.end - draft.start)
  if (qos > 0 || destination.delaySeconds > 0) return store(session, publish, destination, draft)
  append(session, destination, draft, -1)
  return REASON.success
}

/** Resolves when a retained PUBLISH can be handled; undefined if it can be now. */
export function prepareRetained(session: SessionCore, publish: PublishView): Promise<void> | undefined {
  const { context, scope } = session
  const payloadBytes = publish.payloadEnd - publish.payloadStart
  if (payloadBytes === 0 || publish.topicAlias > context.config.topicAliasMaximum) return undefined
  const destination = destinationOf(session, publish)
  return destination?.refusal === REASON.success ? scope.prepareRetained(destination.shard, payloadBytes) : undefined
}

/** A view that outlives the handler call. */
export function copyOfPublish(publish: PublishView): PublishView {
  const { bytes, dup, qos, retain, topic, packetId, topicAlias, messageExpirySeconds, headers, topicStart: start } = publish
  const offsets = {
    topicStart: 0,
    topicEnd: publish.topicEnd - start,
    propertiesStart: publish.propertiesStart - start,
    propertiesEnd: publish.propertiesEnd - start,
    payloadStart: publish.payloadStart - start,
    payloadEnd: publish.payloadEnd - start,
  }
  const copy = Buffer.from(bytes.subarray(start, publish.payloadEnd))
  return { bytes: copy, dup, qos, retain, topic, packetId, topicAlias, messageExpirySeconds, headers, ...offsets }
}

function draftOf(session: SessionCore, publish: PublishView, destination: Destination): Draft {
  const { draft, clock } = session.context
  const { qos, messageExpirySeconds } = publish
  draft.qos = qos
  draft.qosFloor = 0
  draft.retain = publish.retain
  draft.publisher = session.uid
  draft.expiryMs = messageExpirySeconds < 0 ? 0 : clock.realtime() + messageExpirySeconds * 1000
  draft.sequence = qos === 2 ? publish.packetId : -1
  draft.willEpoch = willEpochOf(session, destination)
  draft.isAlwaysStored = false
  draft.headers = publish.headers
  // The messages of a chunk share their buffer, and storing it costs a write barrier.
  if (draft.bytes !== publish.bytes) draft.bytes = publish.bytes
  draft.start = publish.payloadStart
  draft.end = publish.payloadEnd
  return draft
}

function store(session: SessionCore, publish: PublishView, destination: Destination, draft: Draft): number {
  const { qos, packetId } = publish
  const { inbound, releases } = session
  const isWindowFull =
    qos > 0 && session.link.hasReceiveMaximum && inbound.pubacks + releases.counted >= session.context.config.receiveMaximum
  if (isWindowFull && releases.get(packetId) === undefined) return REASON.receiveMaximumExceeded
  // A client that reconnects before it learns of a refusal resends that message, so later ones must not be stored first.
  if (qos > 0 && inbound.holdsRetriable && !(qos === 2 && publish.dup)) return refusePublish(session, publish, REASON.quotaExceeded)
  const tag = qos === 0 ? -1 : inbound.push(packetId, qos === 1 ? PACKET.puback : PACKET.pubrec)
  const log =
    destination.delaySeconds > 0 && draft.deadLetterShard === undefined
      ? publishDelayed(session, publish, destination, tag)
      : append(session, destination, draft, tag)
  if (qos === 2) releases.begin(packetId, log, publish.dup)
  return REASON.success
}

/** `tag` is the message's slot in the inbound window; negative for QoS 0. */
function append(session: SessionCore, { shard }: Destination, draft: Draft, tag: number): LogId {
  const log = session.scope.publish(shard, draft, tag < 0 ? undefined : session, tag)
  if (log !== shard.transient) session.lastAppends?.note(log, (draft.deadLetterShard ?? shard).lastBatch)
  return log
}

/** Returns undefined if the draft is still to be stored. */
function answerVerdict(session: SessionCore, publish: PublishView, verdict: Exclude<Verdict, 'accept'>): number | undefined {
  switch (verdict) {
    case 'denied': {
      const response = session.link.hasReasonCodes ? 'refuse' : session.context.security.deniedPublish
      if (response === 'disconnect') return disconnectFor(session, publish, REASON.notAuthorized)
      return refusePublish(session, publish, response === 'ignore' ? REASON.success : REASON.notAuthorized)
    }
    case 'too-large':
      return publish.qos > 0 ? refusePublish(session, publish, REASON.quotaExceeded) : REASON.packetTooLarge
    case 'reject':
      return refusePublish(session, publish, REASON.payloadFormatInvalid)
    case 'drop':
      return refusePublish(session, publish, REASON.success)
    case 'disconnect':
      return disconnectFor(session, publish, REASON.payloadFormatInvalid)
    case 'quota':
      // QoS 0 has no way to report the error, so the message is delivered but not retained.
      return publish.qos > 0 ? refusePublish(session, publish, REASON.quotaExceeded) : undefined
    case 'full':
    case 'unavailable':
      return refusePublish(session, publish, REASON.quotaExceeded)
    case 'dead-letter':
      return undefined
  }
}

/** An MQTT 3.x client will resend the message, so it is disconnected as for any other refusal. */
const disconnectFor = (session: SessionCore, publish: PublishView, reasonCode: number): number =>
  publish.qos === 0 || session.link.hasReasonCodes ? reasonCode : refusePublish(session, publish, reasonCode)

/** Using a disabled feature closes the connection [MQTT-3.2.2-11, 3.2.2-14]. */
function refuseFeature(session: SessionCore, publish: PublishView): number {
  const isQos = publish.qos > session.context.config.maxQos
  const setting = isQos ? 'its QoS is above mqtt.max_qos' : 'mqtt.retain_available is off'
  session.scope.logRefusal(`a client is disconnected for a message: ${setting}`)
  return disconnectFor(session, publish, isQos ? REASON.qosNotSupported : REASON.retainNotSupported)
}

/** Returns false if the QoS 2 message is new. */
function acknowledgeDuplicate(session: SessionCore, publish: PublishView, destination: Destination): boolean {
  const { packetId, payloadStart, payloadEnd } = publish
  const release = session.releases.get(packetId)
  if (release === undefined) return false
  if (release.retired !== undefined && !repeatsRetired(session, publish, destination)) {
    session.releases.end(packetId)
    return false
  }
  session.context.metrics.messagesReceived.add(2, payloadEnd - payloadStart)
  const tag = session.inbound.push(packetId, PACKET.pubrec)
  if (release.stored) {
    session.inbound.settle(tag, REASON.success)
    drainInbound(session)
  } else release.duplicateTags.push(tag)
  return true
}

function repeatsRetired({ releases }: SessionCore, publish: PublishView, { shard, delaySeconds }: Destination): boolean {
  const retired = releases.get(publish.packetId)?.retired
  if (!publish.dup || delaySeconds > 0 || retired?.topic !== shard.topic) return false
  return retired.headers.equals(publish.headers) && retired.payload.equals(publish.bytes.subarray(publish.payloadStart, publish.payloadEnd))
}

/**
 * In a cluster, another node may publish the will message while this one is still in flight. The guard is needed on the will
 * topic, and on those that may share its ordering key.
 */
const willEpochOf = ({ context, record }: SessionCore, { shard }: Destination): number =>
  context.membership !== undefined && record.will !== undefined && (shard.isOrdered || record.will.topic === shard.topic) ? record.epoch : 0
