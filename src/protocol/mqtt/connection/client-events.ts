// SPDX-License-Identifier: Apache-2.0
// Events and metrics for client connects and disconnects.
import type { DisconnectCause } from '#broker'
import type { ConnectPacket } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'
import type { ConnectInfo } from './listed-client.ts'

export const connectInfoOf = (
  { version, cleanStart }: ConnectPacket,
  rest: Omit<ConnectInfo, 'protocolVersion' | 'cleanStart'>,
): ConnectInfo => ({
  protocolVersion: version,
  cleanStart,
  remote: rest.remote,
  listener: rest.listener,
  connectedMs: rest.connectedMs,
  keepAliveSeconds: rest.keepAliveSeconds,
})

export function reportConnected(
  { context, clientId, access }: SessionCore,
  remote: string,
  { version, cleanStart, keepAliveSeconds }: ConnectPacket,
  sessionPresent: boolean,
): void {
  context.systemValues.noteConnected()
  const { userName } = access.principal
  context.events.emit('clientConnected', clientId, { remote, userName, version, cleanStart, sessionPresent, keepAliveSeconds })
}

export function reportDisconnected({ context: { metrics, events }, clientId }: SessionCore, reason: DisconnectCause, remote: string): void {
  metrics.disconnects[reason].add(1)
  events.emit('clientDisconnected', clientId, { reason, remote })
}
