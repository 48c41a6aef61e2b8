// SPDX-License-Identifier: Apache-2.0
// Writes messages as rows into a table of MySQL or MariaDB: one of its own, or by any statement.
import type { Pool, PoolConnection, RowDataPacket } from 'mysql2/promise'
import { z } from 'zod'
import { loadOptional } from '#base/optional-package'
import { AUTHORITY, serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type Refusal, type Sink, type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'
import { SINGLES_MAX, STATEMENT } from '../statement.ts'
import { type Insert, insertOf, rowsText } from './insert.ts'
import { CODES, hasRecord, isOfRecord, outcomeOf } from './mysql-error.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['mysql', 'mariadb'], 'mysql://user:password@host:3306/database').describe(
    'The server and database: mysql://user:${env:CONNECTOR_PASSWORD}@host:3306/database',
  ),
  table: z
    .string()
    .regex(/^[\w$]{1,64}$/, 'expected a name of letters, digits, "_" and "$"')
    .default('mqtt_messages')
    .describe('Gets a row for each message. It is created when it is missing. Not used with `sql`.'),
  sql: STATEMENT.optional().describe(
    'Statement for each message instead: insert into t (id, temp) values (${id}, ${payload.temp}) on duplicate key update id = id',
  ),
  tls: z
    .boolean()
    .default(false)
    .describe(
      'Encrypts the connection, and checks that the certificate of the server has the name that stands in `url`, which must be no IP address.',
    ),
  ca: AUTHORITY,
  timeout: DURATION.prefault('30s').describe('A statement without an answer is repeated after this time.'),
})
type Settings = z.output<typeof SCHEMA>

/** As many as there are writes at a time. */
const CONNECTIONS = 4
/** That the server keeps for a connection: there is one for each number of rows. */
const PREPARED_MAX = 32

/** Every server takes so much at once. */
const MANY_BYTES = 512 * 1024

class MysqlSink implements Sink {
  readonly #settings: Settings
  readonly #insert: Insert
  #pool: Pool | undefined
  /** Bytes that the server takes at once. */
  #packetMax: number | undefined

  constructor(settings: Settings) {
    this.#settings = settings
    this.#insert = insertOf(settings.table, settings.sql)
  }

  reach(): Promise<WriteOutcome> {
    return this.#withConnection(async (connection) => {
      await this.#withTable(connection, async () => await (await connection.prepare(this.#insert.text)).close())
      return { kind: 'done' }
    })
  }

  write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    return this.#withConnection((connection) => this.#store(connection, records))
  }

  async #withConnection(work: (connection: PoolConnection) => Promise<WriteOutcome>): Promise<WriteOutcome> {
    this.#pool ??= await openPool(this.#settings)
    let connection: PoolConnection | undefined
    try {
      connection = await this.#pool.getConnection()
      const outcome = await work(connection)
      connection.release()
      return outcome
    } catch (error) {
      // A transaction that is open ends with it.
      connection?.destroy()
      return outcomeOf(error)
    }
  }

  async close(): Promise<void> {
    await this.#pool?.end()
  }

  async #store(connection: PoolConnection, records: readonly SinkRecord[]): Promise<WriteOutcome> {
    this.#packetMax ??= await packetMaxOf(connection)
    // The server would end the connection, and may not say why.
    if (this.#sizeOf(records) > this.#packetMax)
      return { kind: 'refused', reason: `larger than max_allowed_packet of the server, ${this.#packetMax} bytes` }
    return await this.#withTable(connection, () => this.#storeAll(connection, records))
  }

  /** Makes a table of its own when `work` finds none, and does the work again. */
  async #withTable<T>(connection: PoolConnection, work: () => Promise<T>): Promise<T> {
    try {
      return await work()
    } catch (error) {
      if (this.#insert.create === undefined || (error as NodeJS.ErrnoException).errno !== CODES.noSuchTable) throw error
      await connection.query(this.#insert.create)
      return await work()
    }
  }

  /** Bytes of all values together, if they can be many. */
  #sizeOf(records: readonly SinkRecord[]): number {
    const payloads = records.reduce((sum, { payload }) => sum + payload.length, 0)
    if (payloads < MANY_BYTES) return 0
    const values = records.flatMap(this.#insert.values)
    return values.reduce<number>(
      (sum, value) => sum + (typeof value === 'string' || Buffer.isBuffer(value) ? Buffer.byteLength(value) : 8),
      0,
    )
  }

  /** All or none, except single records that the server refuses. Of several rows it does not say which one is wrong: the runtime looks for it. */
  async #storeAll(connection: PoolConnection, records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const { rowsMax, values } = this.#insert
    const isTransaction = records.length > rowsMax
    const refused: Refusal[] = []
    if (isTransaction) await connection.query('start transaction')
    for (let at = 0; at < records.length; at += rowsMax) {
      const some = records.slice(at, at + rowsMax)
      try {
        await this.#execute(connection, rowsText(this.#insert, some.length), some.flatMap(values))
      } catch (error) {
        if (!isOfRecord(error)) throw error
        const { message: reason } = error as Error
        if (some.length > 1) {
          if (isTransaction) await connection.query('rollback')
          return { kind: 'refused', reason }
        }
        if (!hasRecord(error, (some[0] as SinkRecord).id)) refused.push({ index: at, reason })
      }
    }
    if (isTransaction) await connection.query('commit')
    return { kind: 'done', refused }
  }

  /** The server puts the values into the statement. */
  async #execute(connection: PoolConnection, sql: string, values: ReturnType<Insert['values']>): Promise<void> {
    await connection.execute({ sql, timeout: this.#settings.timeout }, values)
  }
}

async function packetMaxOf(connection: PoolConnection): Promise<number> {
  const [rows] = await connection.query<RowDataPacket[]>('select @@max_allowed_packet as bytes')
  return Number(rows[0]?.['bytes'])
}

async function openPool({ url, tls, ca, timeout }: Settings): Promise<Pool> {
  const { createPool } = await loadOptional('mysql2', () => import('mysql2/promise'))
  const pool = createPool({
    uri: url.replace(/^mariadb:/, 'mysql:'),
    connectionLimit: CONNECTIONS,
    connectTimeout: timeout,
    maxPreparedStatements: PREPARED_MAX,
    charset: 'utf8mb4',
    ...((tls || ca !== undefined) && { ssl: { verifyIdentity: true, ...(ca !== undefined && { ca }) } }),
  })
  // The pool listens for the first error of a connection only, and one that nobody hears would end the process.
  pool.pool.on('connection', (connection) => connection.on('error', () => undefined))
  // Times are written in UTC, whatever the server's own zone is.
  pool.pool.on('connection', (connection) => connection.query("set time_zone = '+00:00'", () => undefined))
  return pool
}

export const MYSQL_SINK = sinkType({
  type: 'mysql',
  summary: 'Writes each message as a row into a table of MySQL or MariaDB: its own, mqtt_messages, or yours.',
  schema: SCHEMA,
  secrets: [],
  batch: ({ table, sql }) => ({ records: insertOf(table, sql).rowsMax === 1 ? SINGLES_MAX : 500, waitMs: 1000 }),
  open: (settings) => new MysqlSink(settings),
  preview: ({ table, sql }, record) => {
    const { text, values } = insertOf(table, sql)
    return { sql: text, values: values(record).map((value) => (Buffer.isBuffer(value) ? { base64: value.toString('base64') } : value)) }
  },
})
