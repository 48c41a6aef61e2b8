// SPDX-License-Identifier: Apache-2.0
// An archive in PostgreSQL.
import { messageOf } from '#base/error'
import { asynchronousReplicas, type Dialect, IDLE_SECONDS_MAX } from './dialect.ts'

/** SQLSTATE classes: unsupported feature, authorization, database, schema, and syntax or access rule. */
const PERMANENT_CODES = /^(0A|28|3D|3F|42)...$/
/** Another node has created the table at the same moment. */
const CREATED_TWICE = ['42P07', '42710']
/** Needs no privilege. A physical slot stands for a standby that may be disconnected; logical subscribers are not failed over to. */
const REPLICATION = `select current_setting('synchronous_standby_names') as names, current_setting('synchronous_commit') as level
  where exists (select from pg_replication_slots where slot_type = 'physical' and not temporary)
  or exists (select from pg_stat_replication where application_name <> 'pg_basebackup'
    and not exists (select from pg_replication_slots where active_pid = pid and slot_type = 'logical'))`

export const POSTGRESQL: Dialect = {
  async connect(backends, address, lifetime) {
    const connection = await backends.sql(address, lifetime)
    return { ...connection, query: (statement, values) => connection.query(numberParameters(statement), values) }
  },
  quote: '"',
  create: (table) => [
    'begin',
    `create table if not exists ${table} (name text collate "C", chunk integer, object_bytes bigint not null, content bytea not null, primary key (name, chunk))`,
    // Not compressed: the server then reads only the pages of a range.
    `alter table ${table} alter column content set storage external`,
    'commit',
  ],
  begin: ['begin', `set local idle_in_transaction_session_timeout = '${IDLE_SECONDS_MAX}s'`],
  upsert: (table) =>
    `insert into ${table} (name, chunk, object_bytes, content) values (?, ?, ?, ?) on conflict (name, chunk) do update set object_bytes = excluded.object_bytes, content = excluded.content`,
  async inspect(connection) {
    const off = await connection.query(
      "select name from pg_settings where name in ('fsync', 'synchronous_commit') and setting = 'off' order by name",
    )
    return off.length === 0 ? undefined : off.map(({ name }) => `${name} = off`).join(' and ')
  },
  async inspectReplicas(connection) {
    const [{ names, level } = {}] = await connection.query(REPLICATION)
    if (names === '') return asynchronousReplicas('set synchronous_standby_names')
    return level === 'local' || level === 'off' ? asynchronousReplicas('set synchronous_commit = on') : undefined
  },
  replicaQuery: 'select pg_is_in_recovery()::integer as replica',
  kindOf(error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (code === '42P01') return 'no-table'
    if (code === '25006') return 'read-only'
    const isClientError = /password must be|does not support SSL/.test(messageOf(error))
    return isClientError || (PERMANENT_CODES.test(code) && !CREATED_TWICE.includes(code)) ? 'permanent' : 'transient'
  },
}

function numberParameters(statement: string): string {
  let count = 0
  return statement.replaceAll('?', () => `$${++count}`)
}
