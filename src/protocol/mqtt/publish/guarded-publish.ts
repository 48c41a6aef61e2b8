// SPDX-License-Identifier: Apache-2.0
// Validates a PUBLISH against its topic's schema.
import { deadLetterOf, type MessageAuthor, type PayloadGuard } from '#messaging'
import { PACKET, type PublishView, REASON } from '../codec/index.ts'
import type { Destination } from '../session/destination.ts'
import type { SessionCore } from '../session/session-core.ts'
import { refusePublish } from './delayed-publish.ts'

/**
 * Returns undefined if the message may be published. Otherwise it has been handled, and the result is REASON.success or the reason
 * code to disconnect with.
 */
export function guardPublish(
  session: SessionCore,
  publish: PublishView,
  { shard, delaySeconds }: Destination,
  guard: PayloadGuard,
): number | undefined {
  // A delayed message is counted when it is published.
  if (delaySeconds > 0 && guard.onInvalid === 'count') return undefined
  const { principal } = session.access
  const { clock } = session.context
  const startMs = clock.monotonic()
  const problem = guard.validate(shard.topic, publish.retain, publish.bytes, publish.payloadStart, publish.payloadEnd, principal)
  session.link.chargeValidation(clock.monotonic() - startMs)
  if (problem === undefined) return undefined
  switch (guard.onInvalid) {
    case 'disconnect':
      return REASON.payloadFormatInvalid
    case 'dead-letter':
      publishDeadLetter(session, publish, shard.topic, guard, problem, principal)
      return REASON.success
    case 'reject':
      // In 3.x an acknowledgement is the only way to keep the client from sending the message again for ever.
      return refusePublish(session, publish, session.link.hasReasonCodes ? REASON.payloadFormatInvalid : REASON.success)
    default:
      return refusePublish(session, publish, REASON.success)
  }
}

/** The client is answered when the dead letter is stored. */
function publishDeadLetter(
  session: SessionCore,
  publish: PublishView,
  topic: string,
  guard: PayloadGuard,
  problem: string,
  author: MessageAuthor,
): void {
  const { qos, packetId, headers, bytes, payloadStart, payloadEnd } = publish
  const payload = bytes.subarray(payloadStart, payloadEnd)
  const sequence = qos === 2 ? packetId : -1
  const message = { topic, qos, retain: false, publisher: session.uid, expiryMs: 0, sequence, headers, payload }
  const dead = deadLetterOf(guard, message, problem, author)
  const { publisher } = session.context
  if (qos === 0) {
    publisher.publishMessage(dead.shard, dead.message, undefined, 0)
    return
  }
  const tag = session.inbound.push(packetId, qos === 1 ? PACKET.puback : PACKET.pubrec)
  const log = publisher.publishMessage(dead.shard, dead.message, session, tag)
  if (qos === 2) session.releases.begin(packetId, log, publish.dup)
}
