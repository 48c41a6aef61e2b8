// SPDX-License-Identifier: Apache-2.0
// Writes messages to MySQL or MariaDB, into a default table or with custom SQL. Every batch is an explicit transaction, so a statement
// that outlives its timeout or alters a value can be rolled back.
import * as z from 'zod'
import { messageOf } from '#base/error'
import type { SqlConnection } from '#base/port/backends'
import type { SqlPool } from '#base/port/source-client'
import { encodeEach } from '../record-error.ts'
import { CA_CERTIFICATE, hostListDefects, SERVER_NAME, serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type Sink, type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { CONNECTIONS_MAX, type EncodedRow, previewValue, SINGLES_MAX, STATEMENT } from '../statement.ts'
import { type Insert, insertOf, rowsText } from './insert.ts'
import { hasRecord, outcomeOf, RECORD_ERRORS, recordFault } from './mysql-error.ts'
import { type Plan, planInsert, readColumns } from './plan.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['mysql', 'mariadb'], 'mysql://user:password@host:3306/database').describe(
    'The server and database: mysql://user:${env:CONNECTOR_PASSWORD}@host:3306/database',
  ),
  table: z
    .string()
    .regex(/^[\w$]{1,64}$/, 'expected a name of letters, digits, "_" and "$"')
    .default('mqtt_messages')
    .describe('Destination table, created if missing. Not used with `sql`.'),
  sql: STATEMENT.meta({ 'x-multiline': true })
    .optional()
    .describe(
      'Statement for each message instead: insert into t (id, temp) values (${id}, ${payload.temp}) on duplicate key update id = id',
    ),
  tls: z
    .boolean()
    .default(false)
    .describe('Encrypts the connection, and verifies the certificate of the server against the host in `url`.'),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  timeout: DURATION.prefault('30s').describe('A statement that takes longer is cancelled and retried.'),
})
type Settings = z.output<typeof SCHEMA>

/**
 * Times are written in UTC, whatever the server's zone is. Notes would crowd out warnings. The idle timeout is longer than the pool reuses a
 * connection, and releases the locks of a transaction whose connection was lost unnoticed.
 */
const SESSION = "set time_zone = '+00:00', sql_notes = 0, wait_timeout = 120"
/** Upper bound of a value's type and length prefix in a packet, and of a whole number. */
const VALUE_OVERHEAD_BYTES = 12

interface Failure {
  readonly kind: 'refused' | 'suspect'
  readonly reason: string
  /** The statement took effect, with altered values. */
  readonly isApplied: boolean
}

class MysqlSink implements Sink {
  readonly #pool: SqlPool
  readonly #insert: Insert
  readonly #initialized = new WeakSet<SqlConnection>()
  #cached: { readonly columns: string; readonly plan: Plan } | undefined

  constructor({ url, tls, ca, server_name: serverName, table, sql, timeout }: Settings, services: SinkServices) {
    this.#pool = services.sql({ url, authority: ca, serverName, requiresTls: tls }, { timeoutMs: timeout, connectionsMax: CONNECTIONS_MAX })
    this.#insert = insertOf(table, sql)
  }

  reach(): Promise<WriteOutcome> {
    return this.#withPlan(async () => ({ kind: 'done' }))
  }

  write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    return this.#withPlan((connection, plan) => this.#store(connection, plan, records))
  }

  async close(): Promise<void> {
    this.#pool.close()
  }

  async #withPlan(work: (connection: SqlConnection, plan: Plan) => Promise<WriteOutcome>): Promise<WriteOutcome> {
    try {
      return await this.#pool.use(async (connection) => {
        if (!this.#initialized.has(connection)) await connection.query(SESSION)
        this.#initialized.add(connection)
        return await work(connection, await this.#plan(connection))
      })
    } catch (error) {
      this.#cached = undefined
      return outcomeOf(error)
    }
  }

  /** Reads the columns for every batch, so that ALTER TABLE takes effect at once. Creates the connector's own table if it is missing. */
  async #plan(connection: SqlConnection): Promise<Plan> {
    const { target, create } = this.#insert
    const columns = target === undefined ? [] : await readColumns(connection, target.table)
    if (columns.length === 0 && create !== undefined) await connection.query(create)
    const key = JSON.stringify(columns)
    if (this.#cached?.columns !== key) this.#cached = { columns: key, plan: await planInsert(connection, this.#insert, columns) }
    return this.#cached.plan
  }

  /** Stores all records except those it reports as refused, or none. The runtime bisects a multi-row statement that fails. */
  async #store(connection: SqlConnection, plan: Plan, records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const { encoded, refused } = encodeEach(records, plan.encode)
    // The server would close the connection, and may not say why.
    if (bytesOf(encoded) > plan.packetBytesMax)
      return { kind: 'refused', reason: `larger than max_allowed_packet of the server, ${plan.packetBytesMax} bytes` }
    const rowsMax = plan.canRollBack ? this.#insert.rowsMax : 1
    await connection.query('start transaction')
    for (let at = 0; at < encoded.length; at += rowsMax) {
      const rows = encoded.slice(at, at + rowsMax)
      const failure = await this.#execute(connection, rows)
      if (failure === undefined) continue
      const { kind, reason, isApplied } = failure
      if (rows.length > 1 || kind === 'suspect' || (isApplied && plan.canRollBack)) {
        await connection.query('rollback')
        return { kind, reason }
      }
      refused.push(...rows.map(({ index }) => ({ index, reason })))
    }
    await connection.query('commit')
    return { kind: 'done', refused }
  }

  /** Undefined if the server has the rows. Rejects if the rows cannot be the cause of an error. */
  async #execute(connection: SqlConnection, rows: readonly EncodedRow[]): Promise<Failure | undefined> {
    try {
      const values = rows.flatMap(({ value }) => value)
      const { warnings } = await connection.execute(rowsText(this.#insert, rows.length), values)
      if (warnings === 0) return undefined
      const listed = await connection.query('show warnings')
      const altered = listed.find((warning) => RECORD_ERRORS.includes(Number(warning['Code'])))
      if (altered !== undefined) return { kind: 'refused', reason: String(altered['Message']), isApplied: true }
      // The list is cut at max_error_count. Smaller batches show the rest.
      return listed.length < warnings && rows.length > 1 ? { kind: 'refused', reason: 'too many warnings', isApplied: true } : undefined
    } catch (error) {
      const kind = recordFault(error)
      if (kind === undefined) throw error
      const isRepeat = rows.length === 1 && rows.every(({ record }) => hasRecord(error, record.id))
      return isRepeat ? undefined : { kind, reason: messageOf(error), isApplied: false }
    }
  }
}

function bytesOf(rows: readonly EncodedRow[]): number {
  let bytes = 0
  for (const row of rows)
    for (const value of row.value)
      bytes += VALUE_OVERHEAD_BYTES + (typeof value === 'string' || Buffer.isBuffer(value) ? Buffer.byteLength(value) : 0)
  return bytes
}

export const MYSQL_SINK = sinkType({
  type: 'mysql',
  summary: 'Writes each message as a row into a MySQL or MariaDB table: its own, mqtt_messages, or yours.',
  schema: SCHEMA,
  secrets: [],
  defects: ({ url }) => hostListDefects(url),
  batch: ({ table, sql }) => ({ records: insertOf(table, sql).rowsMax === 1 ? SINGLES_MAX : 500, waitMs: 1000 }),
  open: (settings, services) => new MysqlSink(settings, services),
  preview: ({ table, sql }, record) => {
    const { text, values } = insertOf(table, sql)
    return { sql: text, values: values(record).map(previewValue) }
  },
})
