// SPDX-License-Identifier: Apache-2.0
// Stores a PUBLISH to '$delayed/…' until it is due.
import type { LogId } from '#contract/client/engine-client'
import { DELAYED_LOG } from '#messaging'
import type { PublishView } from '../codec/index.ts'
import type { Destination } from '../session/destination.ts'
import type { SessionCore } from '../session/session-core.ts'

/** `tag` is the message's slot in the inbound window; negative for QoS 0. */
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
  if (limit !== undefined) session.scope.logRefusal(`a delayed message is refused: it is beyond ${limit}`, shard.topic)
  if (limit !== undefined && tag >= 0 && !session.link.hasReasonCodes) session.inbound.halt(publish.topic)
  session.context.delayed.accept(message, tag < 0 ? undefined : session, tag)
  return DELAYED_LOG
}
