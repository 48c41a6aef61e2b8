// SPDX-License-Identifier: Apache-2.0
// An admin API client for creating and monitoring connectors.
import assert from 'node:assert/strict'
import { until } from './eventually.ts'

export const PASSWORD = 'password of this test'
const TRANSIENT_STATUSES: readonly number[] = [503, 504]

export interface Connector {
  readonly state: string
  readonly node?: number
  readonly written: number
  readonly deadLetters: number
  readonly lost: number
  readonly inputs?: Readonly<Record<string, number>>
  readonly whereErrors?: number
  readonly lag?: { readonly records: number }
  readonly lastError?: { readonly message: string }
}

export interface DeadLetter {
  readonly id: string
  readonly topic: string
  readonly reason: string
  readonly payload: string
}

export class ConnectorApi {
  /** The HTTP port of the node that receives the requests. */
  port: number
  readonly #token: string

  private constructor(port: number, token: string) {
    this.port = port
    this.#token = token
  }

  /** The node was started with `admin.password=` and this password. */
  static async login(port: number, password = PASSWORD): Promise<ConnectorApi> {
    const { token } = (await new ConnectorApi(port, '').ask('POST', '/login', { username: 'admin', password })) as {
      token: string
    }
    return new ConnectorApi(port, token)
  }

  async set(name: string, settings: Readonly<Record<string, unknown>>): Promise<void> {
    await this.ask('PUT', `/connectors/${name}`, { settings })
  }

  async remove(name: string): Promise<void> {
    await this.ask('DELETE', `/connectors/${name}`)
  }

  /** Creates an API key and returns its secret. */
  async createKey(name: string, role: string): Promise<string> {
    return ((await this.ask('POST', '/api-keys', { name, role })) as { secret: string }).secret
  }

  /** Waits until the connector meets the condition. On timeout, fails with its actual state. */
  async until(name: string, isSo: (now: Connector) => boolean, waitMsMax = 300_000): Promise<Connector> {
    let last = ''
    const look = async (): Promise<Connector | false> => {
      const { status, text } = await this.#send('GET', `/connectors/${name}`)
      last = text
      // While leaders change, a node may be unable to answer.
      if (TRANSIENT_STATUSES.includes(status)) return false
      assert.equal(status, 200, text)
      const now = JSON.parse(text) as Connector
      return isSo(now) && now
    }
    return await until(look, { what: () => `${name} has not become as wanted: ${last}`, timeoutMs: waitMsMax, intervalMs: 100 })
  }

  async deadLetters(name: string): Promise<readonly DeadLetter[]> {
    return ((await this.ask('GET', `/connectors/${name}/dead-letters`)) as { readonly data: readonly DeadLetter[] }).data
  }

  /** Replays one dead letter or all of them, and resolves with the count. */
  async replay(name: string, id?: string): Promise<number> {
    return ((await this.ask('POST', `/connectors/${name}/replay`, { id })) as { readonly count: number }).count
  }

  async ask(method: string, path: string, body?: unknown): Promise<unknown> {
    const text = await this.text(method, path, body)
    return text === '' ? undefined : JSON.parse(text)
  }

  /** The reply as it was sent. A Buffer is sent as it is too. */
  async text(method: string, path: string, body?: unknown): Promise<string> {
    const { status, text } = await this.#send(method, path, body)
    assert.ok(status < 300, `${method} ${path}: ${status} ${text}`)
    return text
  }

  async #send(method: string, path: string, body?: unknown): Promise<{ readonly status: number; readonly text: string }> {
    // The node may close a keep-alive connection just as it is reused.
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': 'application/json', connection: 'close' }
    const request = { method, headers, ...(body !== undefined && { body: Buffer.isBuffer(body) ? String(body) : JSON.stringify(body) }) }
    const response = await fetch(`http://127.0.0.1:${this.port}/api/v1${path}`, request)
    return { status: response.status, text: await response.text() }
  }
}
