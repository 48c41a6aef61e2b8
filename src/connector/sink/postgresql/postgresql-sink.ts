// SPDX-License-Identifier: Apache-2.0
// Writes messages to PostgreSQL or a compatible server, with one statement per batch. Every batch is an explicit transaction, so a
// statement that outlives its timeout can never commit.
import * as z from 'zod'
import { messageOf } from '#base/error'
import type { SqlConnection } from '#base/port/backends'
import type { SqlPool } from '#base/port/source-client'
import { encodeEach } from '../record-error.ts'
import { CA_CERTIFICATE, hostListDefects, SERVER_NAME, serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type Sink, type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { CONNECTIONS_MAX, type EncodedRow, previewValue, SINGLES_MAX, STATEMENT } from '../statement.ts'
import { readColumns } from './catalog.ts'
import { type Insert, insertOf } from './insert.ts'
import { type Plan, planInsert } from './plan.ts'
import {
  INSUFFICIENT_PRIVILEGE,
  INVALID_TRANSACTION_TERMINATION,
  outcomeOf,
  recordFault,
  type ServerError,
  sqlState,
} from './postgresql-error.ts'
import { valuesText } from './statement-forms.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['postgresql', 'postgres'], 'postgresql://user:password@host:5432/database').describe(
    'The server and database. To keep it out of the settings: ${env:CONNECTOR_PG}, an environment variable of the node',
  ),
  table: z
    .string()
    .regex(/^([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}$/, 'expected a name of lowercase letters, digits and "_"')
    .default('mqtt_messages')
    .describe('Destination table, created if missing. Not used with `sql`.'),
  sql: STATEMENT.meta({ 'x-multiline': true })
    .optional()
    .describe('Statement for each message instead: insert into readings (id, temp) values (${id}, ${payload.temp}) on conflict do nothing'),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  timeout: DURATION.prefault('30s').describe('A statement that takes longer is cancelled and retried.'),
})
type Settings = z.output<typeof SCHEMA>

/** The protocol counts parameters with two bytes. */
const PARAMETERS_MAX = 65_535
/** Beyond this many rejections in a batch, the runtime bisects it. */
const REFUSED_MAX = 20
/** Array elements have to be escaped, which for larger batches would block the event loop. */
const UNNEST_BYTES_MAX = 1024 * 1024
/** The largest value that the server accepts for a timeout. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1
/** Another connection created the table, its row type or its catalog entry at the same moment. */
const CREATED_CONCURRENTLY = ['42P07', '42710', '23505']

class PostgresqlSink implements Sink {
  readonly #pool: SqlPool
  readonly #insert: Insert
  readonly #begin: string
  /** Records per statement in the VALUES form. */
  readonly #rowsMax: number
  #cached: { readonly columns: string; readonly plan: Plan } | undefined

  constructor({ url, ca, server_name: serverName, table, sql, timeout }: Settings, services: SinkServices) {
    this.#pool = services.sql({ url, authority: ca, serverName }, { timeoutMs: timeout, connectionsMax: CONNECTIONS_MAX })
    this.#insert = insertOf(table, sql)
    // Releases the locks of a transaction whose connection was lost unnoticed.
    this.#begin = `begin; set local idle_in_transaction_session_timeout = ${Math.min(Math.ceil(timeout), TIMEOUT_MS_MAX)}`
    this.#rowsMax = this.#insert.rows === undefined ? 1 : Math.floor(PARAMETERS_MAX / this.#insert.sql.places.length)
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
      return await this.#pool.use(async (connection) => await work(connection, await this.#plan(connection)))
    } catch (error) {
      this.#cached = undefined
      return outcomeOf(error)
    }
  }

  /** Reads the columns for every batch, so that ALTER TABLE takes effect at once. Creates the connector's own table if it is missing. */
  async #plan(connection: SqlConnection): Promise<Plan> {
    const { target, create } = this.#insert
    let columns = target === undefined ? [] : await readColumns(connection, target.table)
    if (columns.length === 0 && target !== undefined && create !== undefined) {
      await createTable(connection, create)
      columns = await readColumns(connection, target.table)
    }
    const key = JSON.stringify(columns)
    if (this.#cached?.columns !== key) this.#cached = { columns: key, plan: await planInsert(connection, this.#insert, columns) }
    return this.#cached.plan
  }

  /** Stores all records except those it reports as refused, or none. */
  async #store(connection: SqlConnection, plan: Plan, records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const { encoded: rows, refused } = encodeEach(records, plan.encode)
    const refusedMax = refused.length + REFUSED_MAX
    let unnest = records.reduce((bytes, { payload }) => bytes + payload.length, 0) > UNNEST_BYTES_MAX ? undefined : plan.unnest
    while (rows.length > 0) {
      try {
        await this.#commit(connection, rows, unnest)
        break
      } catch (error) {
        const [kind, reason] = [recordFault(error), messageOf(error)]
        if (kind === undefined) throw error
        await connection.query('rollback')
        if (kind === 'suspect' || refused.length >= refusedMax) return { kind, reason }
        // Only the VALUES form has a parameter per record, which the server can name.
        if (unnest !== undefined && rows.length > 1 && failedParameter(error) !== undefined) unnest = undefined
        else {
          const at = this.#culprit(error, rows)
          const [culprit] = at === -1 ? [] : rows.splice(at, 1)
          if (culprit === undefined) return { kind, reason }
          refused.push({ index: culprit.index, reason })
        }
      }
    }
    return { kind: 'done', refused }
  }

  async #commit(connection: SqlConnection, rows: readonly EncodedRow[], unnest: string | undefined): Promise<void> {
    await connection.query(this.#begin)
    try {
      await this.#execute(connection, rows, unnest)
      await connection.query('commit')
    } catch (error) {
      if (rows.length > 1 || sqlState(error) !== INVALID_TRANSACTION_TERMINATION) throw error
      // A procedure that commits by itself runs only outside a transaction.
      await connection.query('rollback')
      await this.#execute(connection, rows, unnest)
    }
  }

  async #execute(connection: SqlConnection, rows: readonly EncodedRow[], unnest: string | undefined): Promise<void> {
    const insert = this.#insert
    if (unnest !== undefined && rows.length > 1) {
      const arrays = insert.sql.places.map((_, at) => rows.map(({ value }) => value[at] ?? null))
      await connection.execute(unnest, arrays)
      return
    }
    for (let from = 0; from < rows.length; from += this.#rowsMax) {
      const some = rows.slice(from, from + this.#rowsMax)
      const values = some.flatMap(({ value }) => value)
      await connection.execute(insert.rows === undefined ? insert.text : valuesText(insert.rows, some.length), values)
    }
  }

  /** The row that an error is about, if the server names its parameter or shows its id. Otherwise -1. */
  #culprit(error: unknown, rows: readonly EncodedRow[]): number {
    if (rows.length === 1) return 0
    const parameter = failedParameter(error)
    if (parameter !== undefined && rows.length <= this.#rowsMax) return Math.floor((parameter - 1) / this.#insert.sql.places.length)
    const words = new Set((error as ServerError).detail?.split(/[^\w-]+/))
    const isShown = ({ record }: EncodedRow): boolean => words.has(record.id)
    return rows.filter(isShown).length === 1 ? rows.findIndex(isShown) : -1
  }
}

/** The number of the parameter that the server could not parse. Anchored, because other lines of the context may quote a payload. */
function failedParameter(error: unknown): number | undefined {
  const [, number] = /^unnamed portal parameter \$(\d+)/m.exec((error as ServerError).where ?? '') ?? []
  return number === undefined ? undefined : Number(number)
}

async function createTable(connection: SqlConnection, statement: string): Promise<void> {
  try {
    await connection.query(statement)
  } catch (error) {
    if (CREATED_CONCURRENTLY.includes(sqlState(error))) return
    if (sqlState(error) === INSUFFICIENT_PRIVILEGE) (error as Error).message += `. Create the table yourself: ${statement}`
    throw error
  }
}

export const POSTGRESQL_SINK = sinkType({
  type: 'postgresql',
  summary: 'Writes each message as a row into a PostgreSQL or TimescaleDB table: its own, mqtt_messages, or yours.',
  schema: SCHEMA,
  secrets: [],
  defects: ({ url }) => hostListDefects(url),
  batch: ({ table, sql }) => ({ records: insertOf(table, sql).rows === undefined ? SINGLES_MAX : 2000, waitMs: 1000 }),
  open: (settings, services) => new PostgresqlSink(settings, services),
  preview: ({ table, sql }, record) => {
    const { text, values } = insertOf(table, sql)
    return { sql: text, values: values(record).map(previewValue) }
  },
})
