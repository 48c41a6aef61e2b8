// SPDX-License-Identifier: Apache-2.0
// The statement that writes a record, and the values for it.
import { formatRfc3339 } from '#base/text/rfc3339'
import { payloadOf } from '#contract/record/payload'
import type { SinkRecord } from '../sink.ts'
import { rowInsert, statementText } from '../statement.ts'
import { type StatementTarget, statementTarget } from '../statement-target.ts'
import { type Placeholder, parseTemplate, type Template, valueAt } from '../template.ts'

export interface Insert {
  /** For one record. */
  readonly text: string
  readonly places: readonly Placeholder[]
  readonly target: StatementTarget | undefined
  /** One per placeholder. */
  readonly values: (record: SinkRecord) => readonly unknown[]
  /** For many records: `row` comes once for each. Undefined when the statement takes one at a time. */
  readonly rows: { readonly before: string; readonly row: string; readonly after: string } | undefined
  /** Records that one statement takes. */
  readonly rowsMax: number
  /** The CREATE TABLE statement; undefined with custom SQL. */
  readonly create: string | undefined
}

const ROWS_MAX = 1000
/** The protocol counts the values of a statement with two bytes. */
const VALUES_MAX = 65_535

const mark = (): string => '?'

export function insertOf(table: string, sql: Template | undefined): Insert {
  if (sql === undefined) return ownInsert(table)
  const rows = rowInsert(sql)
  return {
    text: statementText(sql, mark),
    places: sql.places,
    target: statementTarget(sql),
    values: (record) => sql.places.map((placeholder) => (placeholder[0] === 'time' ? dateTime(record) : valueAt(placeholder, record))),
    rows: rows && { before: rows.before, row: statementText(rows.row, mark), after: rows.after },
    rowsMax: rows === undefined ? 1 : Math.min(ROWS_MAX, Math.floor(VALUES_MAX / sql.places.length)),
    create: undefined,
  }
}

export const rowsText = ({ rows, text }: Insert, count: number): string =>
  rows === undefined ? text : rows.before + Array.from({ length: count }, () => rows.row).join(', ') + rows.after

function ownInsert(table: string): Insert {
  const row = '(${id}, ${topic}, ${time}, ${qos}, ${retain}, ${payload}, ${payload})'
  const sql = `insert into \`${table}\` (id, topic, time, qos, retain, payload, payload_bytes) values ${row} on duplicate key update id = id`
  return {
    ...insertOf(table, parseTemplate(sql)),
    values: (record) => {
      const payload = payloadOf(record)
      const isText = typeof payload === 'string'
      const { id, topic, qos, retain } = record
      return [id, topic, dateTime(record), qos, retain, isText ? payload : null, isText ? null : payload]
    },
    create: `create table if not exists \`${table}\` (
  id varchar(100) character set ascii collate ascii_bin not null primary key,
  topic text character set utf8mb4 not null,
  time datetime(3) not null,
  qos tinyint not null,
  retain boolean not null,
  payload longtext character set utf8mb4,
  payload_bytes longblob,
  key (time))`,
  }
}

/** In UTC. MariaDB takes no "T" and "Z" from bound values. */
const dateTime = ({ timeMs }: SinkRecord): string => formatRfc3339(timeMs).replace('T', ' ').replace('Z', '')
