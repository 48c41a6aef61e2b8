// SPDX-License-Identifier: Apache-2.0
// Writes messages into tables of PostgreSQL and of what speaks like it, such as TimescaleDB: one statement for a whole batch.
import type { DatabaseError, Pool, PoolClient } from 'pg'
import { z } from 'zod'
import { messageOf } from '#base/error'
import { loadOptional } from '#base/optional-package'
import { serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type Refusal, type Sink, type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'
import { type RowInsert, rowInsert, SINGLES_MAX, STATEMENT, statementText } from '../statement.ts'
import type { Template } from '../template.ts'
import { type Insert, insertOf } from './insert.ts'
import { columnsText, valuesText } from './statement-forms.ts'
import { codeOf, createTable, tryStatement, UNDEFINED_TABLE } from './table.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['postgresql', 'postgres'], 'postgresql://user:password@host:5432/database').describe(
    'The server and database. To keep it out of the settings: ${env:CONNECTOR_PG}, a variable of the environment of the node',
  ),
  table: z
    .string()
    .regex(/^([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}$/, 'expected a name of small letters, digits and "_"')
    .default('mqtt_messages')
    .describe('Gets a row for each message. It is created when it is missing. Not used with `sql`.'),
  sql: STATEMENT.optional().describe(
    'Statement for each message instead: insert into readings (id, temp) values (${id}, ${payload.temp}) on conflict do nothing',
  ),
  timeout: DURATION.prefault('30s').describe('A statement without an answer is repeated after this time.'),
})
type Settings = z.output<typeof SCHEMA>

/** One for each lane. */
const CONNECTIONS_MAX = 4
/** The protocol counts parameters with two bytes. */
const PARAMETERS_MAX = 65_535
/** Of one batch; when there are more, the runtime looks for them. */
const REFUSED_MAX = 20

class PostgresqlSink implements Sink {
  readonly #settings: Settings
  readonly #insert: Insert
  /** Undefined for a statement that takes one record at a time. */
  readonly #rows: RowInsert | undefined
  /** Records that one statement takes with its values row by row. */
  readonly #recordsMax: number
  #pool: Promise<Pool> | undefined
  /** Takes the values column by column. '' when the server does not take the statement in this form; undefined: it was not asked yet. */
  #columns: string | undefined

  constructor(settings: Settings) {
    this.#settings = settings
    this.#insert = insertOf(settings.table, settings.sql)
    const { sql } = this.#insert
    this.#rows = rowInsert(sql)
    this.#recordsMax = this.#rows === undefined ? 1 : Math.floor(PARAMETERS_MAX / sql.places.length)
  }

  async reach(): Promise<WriteOutcome> {
    const pool = await this.#opened()
    const error = await this.#attempt(pool, (client) => this.#prepare(client))
    return error === undefined ? { kind: 'done' } : judge(error)
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const pool = await this.#opened()
    const refused: Refusal[] = []
    const rest = records.map((record, index) => ({ record, index }))
    for (;;) {
      const error = await this.#store(
        pool,
        rest.map(({ record }) => record),
      )
      if (error === undefined) return { kind: 'done', refused }
      const outcome = judge(error)
      const at = outcome.kind === 'refused' && refused.length < REFUSED_MAX ? this.#culprit(error, rest) : -1
      const [culprit] = at === -1 ? [] : rest.splice(at, 1)
      if (culprit === undefined) return outcome
      refused.push({ index: culprit.index, reason: messageOf(error) })
    }
  }

  async close(): Promise<void> {
    await (await this.#pool?.catch(() => undefined))?.end()
  }

  #opened(): Promise<Pool> {
    this.#pool ??= this.#open().catch((error: unknown) => {
      this.#pool = undefined
      throw error
    })
    return this.#pool
  }

  async #open(): Promise<Pool> {
    const { default: pg } = await loadOptional('pg', () => import('pg'))
    const { url, timeout } = this.#settings
    const pool = new pg.Pool({
      connectionString: url,
      application_name: 'robustmq',
      max: CONNECTIONS_MAX,
      connectionTimeoutMillis: timeout,
      query_timeout: timeout,
      keepAlive: true,
    })
    // Of connections that nobody uses: the next write opens another.
    pool.on('error', () => undefined)
    // A connection in use fails its statement, and emits the error too: without a listener that would end the process.
    pool.on('connect', (client) => client.on('error', () => undefined))
    return pool
  }

  /** All or none. Undefined when all are stored, else what is in the way. */
  async #store(pool: Pool, records: readonly SinkRecord[]): Promise<unknown> {
    if (records.length === 0) return undefined
    const store = (): Promise<unknown> =>
      this.#attempt(pool, (client) => this.#storeAll(client, records), records.length > this.#recordsMax)
    const error = await store()
    if (codeOf(error) !== UNDEFINED_TABLE) return error
    this.#columns = undefined
    if (this.#insert.create === undefined) return error
    return (await this.#attempt(pool, (client) => this.#prepare(client))) ?? (await store())
  }

  /** Undefined when it went well, else what was thrown. */
  async #attempt(pool: Pool, work: (client: PoolClient) => Promise<void>, isTransaction = false): Promise<unknown> {
    let client: PoolClient | undefined
    try {
      client = await pool.connect()
      await work(client)
      client.release()
      return undefined
    } catch (error) {
      // Closing the connection takes an open transaction back.
      client?.release(isTransaction || classOf(error) === '')
      return error
    }
  }

  /** Throws what the server has against the statement. A table that the connector makes is made when it is missing. */
  async #prepare(client: PoolClient): Promise<void> {
    const { create, sql } = this.#insert
    try {
      await tryStatement(client, oneText(sql))
    } catch (error) {
      if (create === undefined || codeOf(error) !== UNDEFINED_TABLE) throw error
      await createTable(client, create)
    }
  }

  async #storeAll(client: PoolClient, records: readonly SinkRecord[]): Promise<void> {
    if (this.#rows !== undefined && records.length > 1) {
      this.#columns ??= (await columnsText(client, this.#rows)) ?? ''
      const columns = this.#insert.values.map((value) => records.map(value))
      // In a list, bytes would be read as text.
      const isPlain = !columns.some((column) => column.some((value) => Buffer.isBuffer(value)))
      if (this.#columns !== '' && isPlain) {
        try {
          await client.query({ name: 'robustmq', text: this.#columns, values: columns })
          return
        } catch (error) {
          // Row by row, the server says which value it was.
          if (classOf(error) !== '22') throw error
        }
      }
    }
    if (records.length <= this.#recordsMax) return await this.#run(client, records)
    await client.query('begin')
    for (let from = 0; from < records.length; from += this.#recordsMax)
      await this.#run(client, records.slice(from, from + this.#recordsMax))
    await client.query('commit')
  }

  async #run(client: PoolClient, records: readonly SinkRecord[]): Promise<void> {
    const { sql, values } = this.#insert
    const text = this.#rows === undefined || records.length === 1 ? oneText(sql) : valuesText(this.#rows, records.length)
    await client.query(
      text,
      records.flatMap((record) => values.map((value) => value(record))),
    )
  }

  /** The record that an error is about: the server names the value that it can't read, or shows the row. -1 when it says neither. */
  #culprit(error: unknown, rest: readonly { readonly record: SinkRecord }[]): number {
    if (rest.length === 1) return 0
    const { where = '', detail = '' } = error as DatabaseError
    const [, parameter] = /parameter \$(\d+)/.exec(where) ?? []
    if (parameter !== undefined && rest.length <= this.#recordsMax) return Math.floor((Number(parameter) - 1) / this.#insert.values.length)
    const words = new Set(detail.split(/[^\w-]+/))
    return rest.findIndex(({ record }) => words.has(record.id))
  }
}

const oneText = (sql: Template): string => statementText(sql, (number) => `$${number}`)

/** Of SQLSTATE; '' for errors that the server has not sent. */
function classOf(error: unknown): string {
  const code = codeOf(error)
  return typeof code === 'string' && /^[0-9A-Z]{5}$/.test(code) ? code.slice(0, 2) : ''
}

/** By the class of SQLSTATE (appendix A of the manual). */
function judge(error: unknown): WriteOutcome {
  const code = codeOf(error)
  const reason = messageOf(error) || String(code)
  const state = classOf(error)
  // What is wrong with values, constraints, and limits on what one row may be.
  if (['21', '22', '23', '44', '54'].includes(state)) return { kind: 'refused', reason }
  // Login, database, schema, and everything about names and rights.
  if (code === '08P01' || ['0A', '28', '3D', '3F', '42'].includes(state)) return { kind: 'blocked', reason }
  return { kind: 'retry', reason }
}

export const POSTGRESQL_SINK = sinkType({
  type: 'postgresql',
  summary: 'Writes each message as a row into a table of PostgreSQL or TimescaleDB: its own, mqtt_messages, or yours.',
  schema: SCHEMA,
  secrets: [],
  batch: ({ table, sql }) => ({ records: rowInsert(insertOf(table, sql).sql) === undefined ? SINGLES_MAX : 2000, waitMs: 1000 }),
  open: (settings) => new PostgresqlSink(settings),
  preview: ({ table, sql }, record) => {
    const { sql: statement, values } = insertOf(table, sql)
    return { sql: oneText(statement), values: values.map((value) => value(record)) }
  },
})
