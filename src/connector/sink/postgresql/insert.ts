// SPDX-License-Identifier: Apache-2.0
// The statement and parameters that write a record, for the default table or custom SQL.

import { formatRfc3339 } from '#base/text/rfc3339'
import { payloadOf } from '#contract/record/payload'
import type { SinkRecord } from '../sink.ts'
import { type RowInsert, rowInsert, statementText } from '../statement.ts'
import { type StatementTarget, statementTarget } from '../statement-target.ts'
import { parseTemplate, type Template, valueAt } from '../template.ts'

export interface Insert {
  readonly sql: Template
  /** The statement for one record. */
  readonly text: string
  /** Undefined for a statement that takes one record at a time. */
  readonly rows: RowInsert | undefined
  readonly target: StatementTarget | undefined
  /** One per placeholder. */
  readonly values: (record: SinkRecord) => readonly unknown[]
  /** The CREATE TABLE statement; undefined with custom SQL. */
  readonly create: string | undefined
}

/** `table` may be schema-qualified. */
export const insertOf = (table: string, sql: Template | undefined): Insert => (sql === undefined ? ownInsert(table) : customInsert(sql))

const customInsert = (sql: Template): Insert => ({
  sql,
  text: statementText(sql, (number) => `$${number}`),
  rows: rowInsert(sql),
  target: statementTarget(sql),
  values: (record) => sql.places.map((placeholder) => valueAt(placeholder, record)),
  create: undefined,
})

/** Names between quotes, so that a table can have the name of a keyword. */
function ownInsert(table: string): Insert {
  const name = table
    .split('.')
    .map((part) => `"${part}"`)
    .join('.')
  const sql = parseTemplate(
    `insert into ${name} (id, topic, time, qos, retain, payload, payload_bytes) values (\${id}, \${topic}, \${time}, \${qos}, \${retain}, \${payload}, \${payload}) on conflict do nothing`,
  )
  return {
    ...customInsert(sql),
    values: (record) => {
      const text = textOf(record)
      return [
        record.id,
        record.topic,
        formatRfc3339(record.timeMs),
        record.qos,
        record.retain,
        text,
        text === undefined ? record.payload : null,
      ]
    },
    create: `create table if not exists ${name} (id text primary key, topic text not null, time timestamptz not null, qos smallint not null, retain boolean not null, payload text, payload_bytes bytea)`,
  }
}

/** Undefined unless the payload is UTF-8 without NUL, as PostgreSQL's text type requires. */
function textOf(record: SinkRecord): string | undefined {
  const payload = payloadOf(record)
  return typeof payload === 'string' && !payload.includes('\0') ? payload : undefined
}
