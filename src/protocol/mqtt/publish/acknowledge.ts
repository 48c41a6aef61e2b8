// SPDX-License-Identifier: Apache-2.0
// PUBACK, PUBREC, PUBREL and PUBCOMP from the client (MQTT 5 sections 3.4 to 3.7, 4.3).
import { type AckType, isFailure, PACKET, REASON } from '../codec/index.ts'
import { settleRelease } from '../session/publish-acks.ts'
import type { SessionCore } from '../session/session-core.ts'

/**
 * Returns REASON.success, or the reason code to disconnect with. An acknowledgement of the wrong type or out of step is a protocol
 * error, since waiting for the right one would occupy the window for ever. An unknown packet id is tolerated as a late duplicate.
 */
export function handleAcknowledgement(session: SessionCore, type: AckType, packetId: number, reasonCode: number): number {
  if (type === PACKET.pubrel) {
    handlePubrel(session, packetId)
    return REASON.success
  }
  if (
    type === PACKET.pubcomp &&
    session.sweep !== undefined &&
    !session.outbound.isReleased(packetId) &&
    session.sweep.takeAnswer(packetId)
  )
    return REASON.success
  const qos = session.outbound.qos(packetId)
  if (qos === 0) {
    if (type === PACKET.pubrec && !isFailure(reasonCode)) session.link.sendAck(PACKET.pubrel, packetId, REASON.packetIdentifierNotFound)
    return REASON.success
  }
  if (qos === 1 ? type !== PACKET.puback : type === PACKET.puback) return REASON.protocolError
  if (type === PACKET.pubcomp && !session.outbound.isReleased(packetId)) return REASON.protocolError
  if (type === PACKET.pubrec && !isFailure(reasonCode)) release(session, packetId)
  else finish(session, packetId)
  return REASON.success
}

/** The PUBREC is committed before PUBREL is sent, because the client would treat a resend after PUBREL as a new message. */
function release(session: SessionCore, packetId: number): void {
  session.outbound.markReleased(packetId)
  session.sendCommitted(session.link.encodeAck(PACKET.pubrel, packetId, REASON.success))
}

function finish(session: SessionCore, packetId: number): void {
  session.sample.acknowledged(packetId)
  session.finish(packetId)
  if (session.isOnDisk) session.context.saver.mark(session)
  session.resume()
}

/** PUBCOMP is sent only after the log has released the packet id, or the next message with that id would count as a duplicate. */
function handlePubrel(session: SessionCore, packetId: number): void {
  const { releases } = session
  if (releases.isIncomplete && releases.get(packetId) === undefined) releases.restore(packetId, undefined)
  const release = releases.get(packetId)
  if (release === undefined) {
    session.link.sendAck(PACKET.pubcomp, packetId, REASON.packetIdentifierNotFound)
    return
  }
  if (release.stored) void settleRelease(session, packetId, release.log)
  else release.releasing = true
}
