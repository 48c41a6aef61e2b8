// SPDX-License-Identifier: Apache-2.0
// The statement that writes a record, and its values: one for a table that the connector makes, or any other.

import { payloadOf } from '#contract/record/payload'
import type { SinkRecord } from '../sink.ts'
import { type BoundValue, boundValues } from '../statement.ts'
import { parseTemplate, type Template } from '../template.ts'

export interface Insert {
  readonly sql: Template
  /** One for each place. */
  readonly values: readonly ((record: SinkRecord) => BoundValue)[]
  /** Makes the table. Undefined for a table of somebody else. */
  readonly create: string | undefined
}

/** `table`: with its schema, when it is in another one than the user's. */
export const insertOf = (table: string, sql: Template | undefined): Insert =>
  sql === undefined ? ownInsert(table) : { sql, values: boundValues(sql), create: undefined }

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
    sql,
    values: [
      ...boundValues(sql).slice(0, -2),
      (record) => textOf(record) ?? null,
      (record) => (textOf(record) === undefined ? record.payload : null),
    ],
    create: `create table if not exists ${name} (id text primary key, topic text not null, time timestamptz not null, qos smallint not null, retain boolean not null, payload text, payload_bytes bytea)`,
  }
}

/** Undefined for a payload that is no text for PostgreSQL, whose texts have no NUL. */
function textOf(record: SinkRecord): string | undefined {
  const payload = payloadOf(record)
  return typeof payload === 'string' && !payload.includes('\0') ? payload : undefined
}
