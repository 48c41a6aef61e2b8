// SPDX-License-Identifier: Apache-2.0
// A remote Mosquitto, a bridge to it, and numbered messages.
import { ConnectorApi } from '../connector-api.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { connect } from './importing.ts'
import { Mosquitto } from './mosquitto.ts'

export type Peer = Awaited<ReturnType<typeof connect>>

export const urlOf = (port: number): string => `mqtt://127.0.0.1:${port}`
export const numbers = (from: number, to: number): readonly number[] => Array.from({ length: to - from }, (_, at) => from + at)
export const payloadsOn = ({ packets }: Peer, topic: string): readonly string[] =>
  packets.flatMap((one) => (one.topic === topic ? String(one.payload) : []))

export async function subscriber(context: TestScope, port: number): Promise<Peer> {
  const peer = await connect(context, { port })
  await peer.client.subscribeAsync('#', { qos: 2 })
  return peer
}

export async function startRemote(context: TestScope, ...settings: readonly string[]): Promise<Mosquitto> {
  const remote = await Mosquitto.start(temporaryDirectory(context), ['set_tcp_nodelay true', ...settings])
  context.after(() => remote.stop())
  return remote
}

export async function bridgeAt(httpPort: number) {
  const api = await ConnectorApi.login(httpPort)
  const set = async (settings: Readonly<Record<string, unknown>>): Promise<void> => {
    await api.set('b', { type: 'mqtt-bridge', ...settings })
    await api.until('b', ({ state }) => state === 'running', 60_000)
  }
  return { api, set }
}

export async function publishAll({ client }: Peer, topic: string, payloads: readonly number[]): Promise<void> {
  for (const payload of payloads) await client.publishAsync(topic, String(payload), { qos: 2 })
}
