// SPDX-License-Identifier: Apache-2.0
// Maps reason codes to the disconnect causes of metrics and events.
import type { DisconnectCause } from '#broker'
import { REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'

const CAUSES: ReadonlyMap<number, DisconnectCause> = new Map([
  [REASON.keepAliveTimeout, 'keep_alive'],
  [REASON.sessionTakenOver, 'taken_over'],
  [REASON.serverShuttingDown, 'shutdown'],
  [REASON.useAnotherServer, 'failure'],
  [REASON.notAuthorized, 'denied'],
  [REASON.administrativeAction, 'denied'],
  [REASON.maximumConnectTime, 'denied'],
  [REASON.unspecifiedError, 'failure'],
  [REASON.quotaExceeded, 'limit'],
  [REASON.receiveMaximumExceeded, 'limit'],
  [REASON.packetTooLarge, 'limit'],
])

/** The cause of a server-initiated disconnect. Unlisted codes count as protocol violations. */
export const causeOf = (reasonCode: number): DisconnectCause => CAUSES.get(reasonCode) ?? 'protocol'

export function reportTakeover({ metrics, events }: MqttContext, clientId: string, remote: string): void {
  metrics.takeovers.add(1)
  events.emit('sessionTakenOver', clientId, { remote })
}
