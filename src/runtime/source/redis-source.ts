// SPDX-License-Identifier: Apache-2.0
// A Redis server that keeps a hash for each user.
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadOptional } from '#base/optional-package'
import type { RecordClient, SourceLimits, SourceRecord } from '#base/port/source-client'
import { serverNameOf } from './server-name.ts'

/** Requested by name, since a hash may have any number of others. The last ones are read only to report misnamed permissions. */
const FIELDS = ['password_hash', 'password', 'salt', 'superuser', 'is_superuser', 'publish', 'subscribe', 'pub', 'sub', 'acl']

type Connection = Awaited<ReturnType<typeof connect>>

export class RedisSource implements RecordClient {
  readonly #url: string
  readonly #timeoutMs: number
  /** A single pipelined connection. */
  #connection: Promise<Connection> | undefined
  #isClosed = false

  constructor(url: string, { timeoutMs }: SourceLimits) {
    this.#url = url
    this.#timeoutMs = timeoutMs
  }

  async find(values: readonly string[]): Promise<readonly SourceRecord[]> {
    const isReused = this.#connection !== undefined
    try {
      return await this.#find(values)
    } catch (error) {
      // Redis (by its `timeout`), proxies and failovers close idle connections. That must not cost the next client its login.
      if (!isReused || this.#isClosed || isPlatformError(error)) throw error
      return await this.#find(values)
    }
  }

  async #find(values: readonly string[]): Promise<readonly SourceRecord[]> {
    this.#connection ??= connect(this.#url, this.#timeoutMs)
    const opening = this.#connection
    try {
      const connection = await opening
      const found = await Promise.all(values.map((key) => inTime(connection.hmGet(key, FIELDS), this.#timeoutMs)))
      return found
        .filter((cells) => cells.some((cell) => cell !== null))
        .map((cells) => Object.fromEntries(FIELDS.map((field, at) => [field, cells[at] ?? undefined])))
    } catch (error) {
      // One user's key of the wrong type is no reason to fail the requests of others.
      if (this.#connection === opening && !messageOf(error).startsWith('WRONGTYPE')) this.#disconnect()
      throw error
    }
  }

  close(): void {
    this.#isClosed = true
    this.#disconnect()
  }

  #disconnect(): void {
    void this.#connection?.then((connection) => connection.destroy()).catch(() => undefined)
    this.#connection = undefined
  }
}

async function connect(url: string, timeoutMs: number) {
  const { createClient } = await loadOptional('redis', () => import('redis'))
  const client = createClient({
    url,
    disableOfflineQueue: true,
    socket: { connectTimeout: timeoutMs, reconnectStrategy: false, ...serverNameOf(url) },
  })
  // Pending commands reject by themselves.
  client.on('error', () => undefined)
  try {
    await inTime(client.connect(), timeoutMs)
  } catch (error) {
    if (client.isOpen) client.destroy()
    throw error
  }
  return client
}

function inTime<T>(reply: Promise<T>, timeoutMs: number): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new PlatformError(ERROR_CODES.unreachable, `no answer from Redis within ${timeoutMs} ms`)),
      timeoutMs,
    )
    reply.finally(() => clearTimeout(timer)).then(resolve, reject)
  })
}
