// SPDX-License-Identifier: Apache-2.0
// Connects MQTT.js to the broker through the admin port. The library is larger than the rest of the console, so it loads on first use.
import type { IPublishPacket, MqttClient } from 'mqtt'
import type { AdminApi } from './admin-api.ts'

interface Credentials {
  readonly clientId: string
  /** Empty for an anonymous client. */
  readonly username: string
  readonly password: string
}

interface MqttListener {
  onConnected(): void
  onMessage(packet: IPublishPacket, payload: Uint8Array): void
  /** `error` is undefined if `signal` ended the connection. */
  onClosed(error: Error | undefined): void
}

const KEEP_ALIVE_SECONDS = 30

/** Opens one connection, which lasts until `signal` aborts or the broker closes it. Rejects if the library cannot be loaded. */
export async function connectMqtt(
  api: AdminApi,
  { clientId, username, password }: Credentials,
  signal: AbortSignal,
  listener: MqttListener,
): Promise<MqttClient> {
  const { default: mqtt } = await import('mqtt')
  signal.throwIfAborted()
  const client = mqtt.connect({
    protocol: 'ws',
    createWebsocket: () => api.openMqtt(),
    protocolVersion: 5,
    clientId,
    ...(username !== '' && { username, ...(password !== '' && { password }) }),
    keepalive: KEEP_ALIVE_SECONDS,
    reconnectPeriod: 0,
    resubscribe: false,
    // The default timer runs in a worker created from a blob, which the content security policy forbids.
    timerVariant: 'native',
  })
  const reasons: Readonly<Record<number, string>> = mqtt.ReasonCodes
  let cause = new Error('The connection was refused or lost.')
  client.on('connect', () => listener.onConnected())
  client.on('message', (_topic, payload, packet) => listener.onMessage(packet, payload))
  client.on('error', (error) => {
    cause = error
  })
  client.on('disconnect', ({ reasonCode = 0 }) => {
    cause = new Error(`Disconnected by the broker: ${reasons[reasonCode] ?? reasonCode}`)
  })
  client.once('close', () => listener.onClosed(signal.aborted ? undefined : cause))
  // A graceful end would wait for pending acknowledgements, which a cluster without quorum never sends.
  signal.addEventListener('abort', () => client.end(!client.connected || Object.keys(client.outgoing).length > 0))
  return client
}
