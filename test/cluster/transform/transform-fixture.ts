// SPDX-License-Identifier: Apache-2.0
// Publishes inputs for rules and links, and reads what was stored.
import { connectAsync, type IClientPublishOptions } from 'mqtt'
import { slicesOf } from '#base/collection/slices'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { type ServerOptions, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

export const SETTINGS = [`admin.password=${PASSWORD}`]

export type Input = readonly [topic: string, payload: string | Buffer, options?: IClientPublishOptions]

export interface Stored {
  readonly id: string
  readonly topic: string
  readonly payload: string
  readonly qos: number
  readonly retain: boolean
  readonly expiresAt?: string
  readonly properties?: { readonly contentType?: string; readonly userProperties?: readonly (readonly [string, string])[] }
}

export async function startNode(context: TestScope, { settings = [], ...options }: Partial<ServerOptions> = {}) {
  const node = await ServerProcess.start({
    context,
    directory: temporaryDirectory(context),
    ...options,
    settings: [...SETTINGS, ...settings],
  })
  return { node, api: await ConnectorApi.login(node.httpPort) }
}

/** In order, at QoS 1 by default. */
export async function publishAll(port: number, inputs: readonly Input[]): Promise<void> {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 0 })
  for (const slice of slicesOf(inputs, 100))
    await Promise.all(slice.map(([topic, payload, options]) => client.publishAsync(topic, payload, { qos: 1, ...options })))
  await client.endAsync()
}

export async function readStored(api: Pick<ConnectorApi, 'ask'>, filter: string, query = ''): Promise<readonly Stored[]> {
  const found: Stored[] = []
  for (let after = ''; ; ) {
    const path = `/messages?limit=1000&order=oldest&topic=${encodeURIComponent(filter)}${query}${after}`
    const { data, meta } = (await api.ask('GET', path)) as { data: Stored[]; meta: { next?: string } }
    found.push(...data)
    if (meta.next === undefined) return found
    after = `&after=${meta.next}`
  }
}

/** The payloads of each topic, in order. */
export function byTopic(messages: readonly (Pick<Stored, 'topic' | 'payload'> | Input)[]): Record<string, string[]> {
  const topics: Record<string, string[]> = {}
  for (const message of messages) {
    const [topic, payload] = 'topic' in message ? [message.topic, message.payload] : message
    topics[topic] ??= []
    topics[topic].push(String(payload))
  }
  return topics
}

export const addSchema = (api: ConnectorApi, name: string, type: string, schema: unknown): Promise<unknown> =>
  api.ask('POST', `/schemas/${name}`, { type, schema: typeof schema === 'string' ? schema : JSON.stringify(schema) })
