// SPDX-License-Identifier: Apache-2.0
// Maps MQTT reason codes to the close reasons of transports such as WebSocket.
import type { CloseReason } from '#base/port/network'
import { REASON } from '../codec/index.ts'

const REASONS: ReadonlyMap<number, CloseReason> = new Map([
  [REASON.serverShuttingDown, 'goingAway'],
  [REASON.malformedPacket, 'protocolError'],
  [REASON.protocolError, 'protocolError'],
  [REASON.packetTooLarge, 'tooLarge'],
  [REASON.unspecifiedError, 'failure'],
  [REASON.serverUnavailable, 'tryLater'],
  [REASON.serverBusy, 'tryLater'],
  [REASON.useAnotherServer, 'tryLater'],
  [REASON.sessionTakenOver, 'done'],
  [REASON.success, 'done'],
])

/** Unlisted codes count as policy violations. */
export const closeReasonOf = (reasonCode: number): CloseReason => REASONS.get(reasonCode) ?? 'policy'
