// SPDX-License-Identifier: Apache-2.0
// Publishes that are not appended to a log now: delayed and refused ones.
import type { LogId } from '#contract/client/engine-client'
import { DELAYED_LOG } from '#messaging'
import { PACKET, type PublishView, REASON } from '../codec/index.ts'
import type { Destination } from '../session/destination.ts'
import { drainInbound } from '../session/publish-acks.ts'
import { logRefusedMessage } from '../session/refused-message.ts'
import type { SessionCore } from '../session/session-core.ts'

/** Stores a delayed message. `tag` is its slot in the inbound window; negative for QoS 0. */
export function publishDelayed(session: SessionCore, publish: PublishView, { shard, delaySeconds }: Destination, tag: number): LogId {
  const { principal, account } = session.access
  const { qos, retain, headers, messageExpirySeconds, packetId, bytes, payloadStart, payloadEnd } = publish
  const message = {
    topic: shard.topic,
    qos,
    retain,
    publisher: session.uid,
    clientId: session.clientId,
    messageExpirySeconds: messageExpirySeconds < 0 ? undefined : messageExpirySeconds,
    headers,
    payload: Buffer.from(bytes.subarray(payloadStart, payloadEnd)),
    delaySeconds,
    packetId: qos === 2 ? packetId : undefined,
    epoch: session.publishEpoch,
    author: { userName: principal.userName, source: account?.source ?? 'users', address: principal.address },
  }
  const limit = session.context.delayed.limitReached(delaySeconds)
  if (limit !== undefined) logRefusedMessage(session, `a delayed message is refused: it is beyond ${limit}`, shard.topic)
  session.context.delayed.accept(message, tag < 0 ? undefined : session, tag)
  return DELAYED_LOG
}

/** Acknowledges a PUBLISH without storing it. QoS 0 gets no reply. */
export function refusePublish(session: SessionCore, { qos, packetId }: PublishView, reasonCode: number): number {
  if (qos === 0) return REASON.success
  session.inbound.settle(session.inbound.push(packetId, qos === 1 ? PACKET.puback : PACKET.pubrec), reasonCode)
  drainInbound(session)
  return REASON.success
}
