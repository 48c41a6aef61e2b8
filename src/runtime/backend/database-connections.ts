// SPDX-License-Identifier: Apache-2.0
// Single connections to the databases that hold archives. Every `error` event is heard, since one that is not ends the process; whoever waits for an answer is told by its promise.
// The SQL clients get sockets from here: they would end their own politely, and so wait for a server that hangs.
import { Socket } from 'node:net'
import type { RowDataPacket } from 'mysql2/promise'
import { loadOptional } from '#base/optional-package'
import type { DatabaseAddress, RedisConnection, SqlConnection } from '#base/port/backends'

function socketFor(life: AbortSignal): Socket {
  life.throwIfAborted()
  const socket = new Socket().setNoDelay(true)
  life.addEventListener('abort', () => socket.destroy(), { once: true })
  return socket
}

export async function connectPostgresql({ url, authority }: DatabaseAddress, life: AbortSignal): Promise<SqlConnection> {
  const { default: pg } = await loadOptional('pg', () => import('pg'))
  const address = new URL(url)
  // They would take the place of the authority.
  if (authority !== undefined) for (const name of ['ssl', 'sslmode']) address.searchParams.delete(name)
  const socket = socketFor(life)
  const ssl = authority === undefined ? {} : { ssl: { ca: authority, host: hostOf(address) } }
  const client = new pg.Client({ connectionString: address.href, application_name: 'robustmq', stream: () => socket, ...ssl })
  client.on('error', () => socket.destroy())
  await client.connect()
  return {
    isOpen: () => !socket.destroyed,
    async query(statement, values = []) {
      let count = 0
      const numbered = statement.replaceAll('?', () => `$${++count}`)
      return (await client.query<Record<string, unknown>>(numbered, [...values])).rows
    },
  }
}

export async function connectMysql({ url, authority }: DatabaseAddress, life: AbortSignal): Promise<SqlConnection> {
  const { createConnection } = await loadOptional('mysql2', () => import('mysql2/promise'))
  const address = new URL(url.replace(/^mariadb:/, 'mysql:'))
  const socket = socketFor(life)
  const connection = await createConnection({
    uri: address.href,
    stream: () => socket.connect(Number(address.port || 3306), hostOf(address)),
    connectTimeout: 0,
    ...(authority !== undefined && { ssl: { ca: authority, verifyIdentity: true } }),
  })
  connection.on('error', () => socket.destroy())
  return {
    isOpen: () => !socket.destroyed,
    async query(statement, values = []) {
      const [rows] =
        values.length === 0
          ? await connection.query<RowDataPacket[]>(statement)
          : await connection.execute<RowDataPacket[]>(statement, [...values])
      return Array.isArray(rows) ? rows : []
    },
  }
}

export async function connectRedis({ url, authority }: DatabaseAddress, life: AbortSignal): Promise<RedisConnection> {
  const { createClient, RESP_TYPES } = await loadOptional('redis', () => import('redis'))
  life.throwIfAborted()
  const trust = authority === undefined ? {} : { tls: true as const, ca: authority }
  const client = createClient({
    url,
    RESP: 2,
    disableOfflineQueue: true,
    disableClientInfo: true,
    // The caller has the deadline.
    commandOptions: { timeout: 0 },
    socket: { reconnectStrategy: false, ...trust },
  })
  client.on('error', () => undefined)
  life.addEventListener('abort', () => client.isOpen && client.destroy(), { once: true })
  await client.connect()
  const options = { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } }
  return { isOpen: () => client.isReady, send: (command) => client.sendCommand([...command], options) }
}

const hostOf = ({ hostname }: URL): string => hostname.replace(/^\[(.*)\]$/, '$1')
