// SPDX-License-Identifier: Apache-2.0
// A real node and an admin API client with full permissions.
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt'
import { ServerProcess } from '../../../cluster/server-process.ts'

export interface Page<T> {
  readonly data: readonly T[]
  readonly meta: { readonly next?: string; readonly total?: number }
}

export interface Stream<T> {
  readonly events: AsyncGenerator<T, void>
  leave(): void
}

/** Keeps the response referenced, because garbage collection would close its unread body. */
async function* eventsIn<T>(response: Response): AsyncGenerator<T, void> {
  const decoder = new TextDecoder()
  let rest = ''
  for await (const bytes of response.body ?? []) {
    const lines = (rest + decoder.decode(bytes, { stream: true })).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) if (line.startsWith('data: ')) yield JSON.parse(line.slice('data: '.length))
  }
}

/** The next `count` events. */
export async function take<T>({ events }: Stream<T>, count: number): Promise<readonly T[]> {
  const taken: T[] = []
  while (taken.length < count) {
    const { value, done } = await events.next()
    assert.ok(done !== true, 'the stream has ended')
    taken.push(value)
  }
  return taken
}

export class AdminNode {
  readonly #clients: MqttClient[] = []
  #server: ServerProcess | undefined
  #token = ''

  /** Registers the hooks that start and stop the node. */
  constructor(settings: readonly string[] = []) {
    const directory = mkdtempSync(join(tmpdir(), 'robustmq-admin-'))
    before(async () => {
      this.#server = await ServerProcess.start({ directory, settings })
      const password = readFileSync(join(directory, 'admin-password'), 'utf8').trim()
      const body = JSON.stringify({ username: 'admin', password })
      const login = await fetch(`${this.url}/login`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
      this.#token = ((await login.json()) as { readonly token: string }).token
    })
    after(async () => {
      for (const client of this.#clients) client.end(true)
      await this.#server?.stop()
      rmSync(directory, { recursive: true, force: true })
    })
  }

  get url(): string {
    return `http://127.0.0.1:${this.server.httpPort}/api/v1`
  }

  get server(): ServerProcess {
    assert.ok(this.#server !== undefined, 'the node runs while tests do')
    return this.#server
  }

  request(path: string, init: RequestInit = {}): Promise<Response> {
    return fetch(this.url + path, { ...init, headers: { authorization: `Bearer ${this.#token}` } })
  }

  async get<T>(path: string): Promise<T> {
    const response = await this.request(path)
    const text = await response.text()
    assert.equal(response.status, 200, text)
    return JSON.parse(text) as T
  }

  /** All entries of a list, in pages of `limit`. Fails when an entry comes twice. */
  async all<T>(path: string, limit: number): Promise<readonly T[]> {
    const entries: T[] = []
    for (let next: string | undefined = ''; next !== undefined; ) {
      const after: string = next === '' ? '' : `&after=${encodeURIComponent(next)}`
      const page: Page<T> = await this.get(`${path}${path.includes('?') ? '&' : '?'}limit=${limit}${after}`)
      assert.ok(page.data.length <= limit, 'a page is no longer than was asked for')
      entries.push(...page.data)
      next = page.meta.next
    }
    assert.equal(new Set(entries.map((entry) => JSON.stringify(entry))).size, entries.length, 'an entry came twice')
    return entries
  }

  /** Opens an event stream and resolves once it has started. The stream closes with the test. */
  async follow<T>(path: string): Promise<Stream<T>> {
    const stopped = new AbortController()
    const response = await this.request(path, { signal: stopped.signal })
    assert.equal(response.status, 200)
    assert.equal(response.headers.get('content-type'), 'text/event-stream')
    return { events: eventsIn<T>(response), leave: () => stopped.abort() }
  }

  /** Connects a client with automatic reconnect disabled. */
  async connect(clientId: string, options: IClientOptions = {}): Promise<MqttClient> {
    const url = `mqtt://127.0.0.1:${this.server.port}`
    const client = await connectAsync(url, { protocolVersion: 5, clientId, reconnectPeriod: 0, ...options })
    this.#clients.push(client)
    return client
  }
}
