// SPDX-License-Identifier: Apache-2.0
// Events and metrics for client connects and disconnects.
import type { DisconnectCause } from '#broker'
import type { ConnectPacket } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'
import type { Arrival } from './listed-client.ts'

export const arrivalOf = ({ version, cleanStart }: ConnectPacket, rest: Omit<Arrival, 'protocolVersion' | 'cleanStart'>): Arrival => ({
  protocolVersion: version,
  cleanStart,
  remote: rest.remote,
  listener: rest.listener,
  connectedMs: rest.connectedMs,
  keepAliveSeconds: rest.keepAliveSeconds,
})

export function tellConnected(
  { context, clientId, access }: SessionCore,
  remote: string,
  { version, cleanStart, keepAliveSeconds }: ConnectPacket,
  sessionPresent: boolean,
): void {
  context.systemValues.noteConnected()
  const { userName } = access.principal
  context.events.tell('clientConnected', clientId, { remote, userName, version, cleanStart, sessionPresent, keepAliveSeconds })
}

export function tellDisconnected({ context: { metrics, events }, clientId }: SessionCore, reason: DisconnectCause, remote: string): void {
  metrics.disconnects[reason].add(1)
  events.tell('clientDisconnected', clientId, { reason, remote })
}
