// SPDX-License-Identifier: Apache-2.0
// A connection to the Redis server of an archive. An `error` event without a listener would end the process; pending commands reject by themselves.
import { loadOptional } from '#base/optional-package'
import type { DatabaseAddress, RedisConnection } from '#base/port/backends'

export async function connectRedis({ url, authority }: DatabaseAddress, lifetime: AbortSignal): Promise<RedisConnection> {
  const { createClient, RESP_TYPES } = await loadOptional('redis', () => import('redis'))
  lifetime.throwIfAborted()
  const trust = authority === undefined ? {} : { tls: true as const, ca: authority }
  const client = createClient({
    url,
    RESP: 2,
    disableOfflineQueue: true,
    disableClientInfo: true,
    // The caller enforces the deadline.
    commandOptions: { timeout: 0 },
    socket: { reconnectStrategy: false, ...trust },
  })
  client.on('error', () => undefined)
  lifetime.addEventListener('abort', () => client.isOpen && client.destroy(), { once: true })
  await client.connect()
  const options = { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } }
  return { isOpen: () => client.isReady, send: (command) => client.sendCommand([...command], options) }
}
