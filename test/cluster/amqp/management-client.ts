// SPDX-License-Identifier: Apache-2.0
// A client of RabbitMQ's management API, and a node that serves it.
import assert from 'node:assert/strict'
import { PASSWORD } from '../connector-api.ts'
import { freePort, type ServerOptions, type TestScope } from '../server-process.ts'
import { type AmqpNode, startAmqpNode } from './amqp-nodes.ts'

export type Row = Readonly<Record<string, unknown>>

export interface Answer {
  readonly status: number
  readonly headers: Headers
  readonly text: string
  readonly body: unknown
}

export class ManagementClient {
  readonly port: number
  readonly #headers: Readonly<Record<string, string>>

  /** Logs in as the first operator by default. */
  constructor(port: number, credentials = `admin:${PASSWORD}`, headers: Readonly<Record<string, string>> = {}) {
    this.port = port
    this.#headers = { authorization: `Basic ${Buffer.from(credentials).toString('base64')}`, ...headers }
  }

  as(credentials: string, headers?: Readonly<Record<string, string>>): ManagementClient {
    return new ManagementClient(this.port, credentials, headers)
  }

  /** `call` is a method and a path below /api, such as 'GET /queues'. A string is sent as it is. */
  async send(call: string, body?: object | string): Promise<Answer> {
    const [method = '', path] = call.split(' ')
    const response = await fetch(`http://127.0.0.1:${this.port}/api${path}`, {
      method,
      headers: { 'content-type': 'application/json', ...this.#headers },
      body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
    })
    const text = await response.text()
    return { status: response.status, headers: response.headers, text, body: text === '' ? undefined : JSON.parse(text) }
  }

  async status(call: string, body?: object | string): Promise<number> {
    return (await this.send(call, body)).status
  }

  /** Fails unless the request succeeds. */
  async ask<T = Row>(call: string, body?: object | string): Promise<T> {
    const { status, text, body: answer } = await this.send(call, body)
    assert.ok(status < 300, `${call}: ${status} ${text}`)
    return answer as T
  }

  async names(path: string): Promise<readonly unknown[]> {
    return (await this.ask<Row[]>(`GET ${path}`)).map(({ name }) => name)
  }
}

export const message = (key: string, payload = 'x', properties: object = {}): object => ({
  routing_key: key,
  payload,
  payload_encoding: 'string',
  properties,
})

export const get = (ackmode: string, count = 100): object => ({ count, ackmode, encoding: 'auto' })

export async function startManagedNode(
  context: TestScope,
  options: Partial<ServerOptions> = {},
): Promise<{ readonly node: AmqpNode; readonly api: ManagementClient }> {
  const port = await freePort()
  const settings = [`amqp.management_port=${port}`, `admin.password=${PASSWORD}`, ...(options.settings ?? [])]
  return { node: await startAmqpNode(context, { ...options, settings }), api: new ManagementClient(port) }
}
