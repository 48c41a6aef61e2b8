// SPDX-License-Identifier: Apache-2.0
// An archive in a table: a row for each chunk, a transaction for each object. The first write creates the table; until then the archive is empty.

import { ConnectionPool } from '#base/async/connection-pool'
import { ARCHIVE_DEFAULTS } from '#base/config/section/archive-schema'
import { isPlatformError, messageOf } from '#base/error'
import type { SqlConnection } from '#base/port/backends'
import type { ByteRange, StoredObject } from '#contract/client/pack-store'
import {
  type ArchiveLocation,
  type Backend,
  type BackendDeps,
  BEYOND_NAMES,
  bytesOf,
  misconfigured,
  PAGE_OBJECTS,
  type Transfer,
  unreachable,
} from '../backend.ts'
import { chunksOf, type Piece, readInPieces } from '../chunks.ts'
import { databaseAddress } from '../database-address.ts'
import type { Dialect } from './dialect.ts'

const REPLICA_CHECK_MS = 10_000

export class SqlBackend implements Backend {
  readonly #deps: BackendDeps
  readonly #dialect: Dialect
  /** The quoted table name. */
  readonly #table: string
  readonly #connections: ConnectionPool<SqlConnection>
  /** The last check of the replicas, with its monotonic time. */
  #replicas: { readonly warning: string | undefined; readonly atMs: number } | undefined

  constructor(deps: BackendDeps, location: ArchiveLocation, dialect: Dialect) {
    this.#deps = deps
    this.#dialect = dialect
    this.#table = (location.table ?? ARCHIVE_DEFAULTS.table).replaceAll(/\w+/g, (name) => dialect.quote + name + dialect.quote)
    this.#connections = new ConnectionPool(deps.clock, (lifetime) => dialect.connect(deps.backends, databaseAddress(location), lifetime))
  }

  put(name: string, parts: readonly Buffer[], { signal, progressed }: Transfer): Promise<void> {
    return this.#use(signal, async (connection) => {
      const risk = await this.#dialect.inspect(connection)
      const powerLoss = risk && `the server has ${risk}, so a power loss there can lose packs that the nodes no longer have`
      this.#deps.warn([powerLoss, await this.#replicaWarning(connection)])
      try {
        await this.#insert(connection, name, parts, progressed)
      } catch (error) {
        if (this.#dialect.kindOf(error) !== 'no-table') throw error
        for (const statement of ['rollback', ...this.#dialect.create(this.#table)]) await connection.query(statement)
        await this.#insert(connection, name, parts, progressed)
      }
    })
  }

  read(name: string, ranges: readonly ByteRange[], { signal, progressed }: Transfer): Promise<readonly Buffer[] | undefined> {
    return this.#use(signal, async (connection) => {
      const buffers = await readInPieces(ranges, progressed, (pieces) => this.#select(connection, name, pieces))
      if (bytesOf(buffers) === bytesOf(ranges)) return buffers
      const rows = await this.#query(connection, `select chunk from ${this.#table} where name = ? limit 1`, [name])
      // The object may have been written after the first read.
      if (rows.length > 0) return await readInPieces(ranges, progressed, (pieces) => this.#select(connection, name, pieces))
      const [{ replica } = {}] = await connection.query(this.#dialect.replicaQuery)
      if (Number(replica) === 1) throw unreachable('the server is a read-only replica, which may not have it yet')
      return undefined
    })
  }

  list(prefix: string, after: string, { signal }: Transfer): Promise<readonly StoredObject[]> {
    const statement = `select name, object_bytes from ${this.#table} where name >= ? and name < ? and name > ? and chunk = 0 order by name limit ${PAGE_OBJECTS}`
    return this.#use(signal, async (connection) => {
      const rows = await this.#query(connection, statement, [prefix, prefix + BEYOND_NAMES, after])
      return rows.map(({ name, object_bytes }) => ({ name: String(name), bytes: Number(object_bytes) }))
    })
  }

  async remove(names: readonly string[], { signal }: Transfer): Promise<void> {
    const statement = `delete from ${this.#table} where name in (${names.map(() => '?').join(', ')})`
    await this.#use(signal, (connection) => this.#query(connection, statement, names))
  }

  close(): void {
    this.#connections.closeIdle()
  }

  /** A server that refuses the check still takes writes. */
  async #replicaWarning(connection: SqlConnection): Promise<string | undefined> {
    const atMs = this.#deps.clock.monotonic()
    if (this.#replicas !== undefined && atMs - this.#replicas.atMs < REPLICA_CHECK_MS) return this.#replicas.warning
    const warning = await this.#dialect.inspectReplicas(connection).catch((error: unknown) => {
      if (this.#dialect.kindOf(error) === 'transient') throw error
      return `the server does not say whether commits wait for its replicas: ${messageOf(error)}`
    })
    this.#replicas = { warning, atMs }
    return warning
  }

  async #insert(connection: SqlConnection, name: string, parts: readonly Buffer[], progressed: () => void): Promise<void> {
    const [statement, bytes] = [this.#dialect.upsert(this.#table), bytesOf(parts)]
    for (const begin of this.#dialect.begin) await connection.query(begin)
    progressed()
    let chunk = 0
    for (const content of chunksOf(parts)) {
      await connection.query(statement, [name, chunk++, bytes, content])
      progressed()
    }
    await connection.query('commit')
  }

  /** Slices on the server, so that only the requested bytes cross the network. */
  async #select(connection: SqlConnection, name: string, pieces: readonly Piece[]): Promise<readonly Buffer[]> {
    const selects = pieces.map(
      (_, at) => `select ${at} as piece, substr(content, ?, ?) as content from ${this.#table} where name = ? and chunk = ?`,
    )
    const values = pieces.flatMap(({ chunk, offset, length }) => [offset + 1, length, name, chunk])
    const rows = await this.#query(connection, selects.join(' union all '), values)
    const found = new Map(rows.map(({ piece, content }) => [Number(piece), content as Buffer]))
    return pieces.map((_, at) => found.get(at) ?? Buffer.alloc(0))
  }

  /** A table that is missing has no rows. */
  #query(connection: SqlConnection, statement: string, values: readonly (string | number)[]): ReturnType<SqlConnection['query']> {
    return connection.query(statement, values).catch((error: unknown) => {
      if (this.#dialect.kindOf(error) !== 'no-table') throw error
      return []
    })
  }

  #use<T>(signal: AbortSignal, work: (connection: SqlConnection) => Promise<T>): Promise<T> {
    return this.#connections.use(signal, work).catch((error: unknown) => {
      const kind = isPlatformError(error) ? 'transient' : this.#dialect.kindOf(error)
      // After a failover, the next connection may lead to the new primary.
      if (kind === 'read-only') throw unreachable(`the server is read-only, as a replica is: ${messageOf(error)}`)
      throw kind === 'permanent' ? misconfigured(messageOf(error)) : error
    })
  }
}
