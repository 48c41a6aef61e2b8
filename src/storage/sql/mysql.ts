// SPDX-License-Identifier: Apache-2.0
// The dialect of MySQL and MariaDB, which share error numbers.
import type { SqlConnection } from '#base/port/backends'
import { misconfigured } from '../backend.ts'
import { CHUNK_BYTES } from '../chunks.ts'
import { asynchronousReplicas, type Dialect, IDLE_SECONDS_MAX } from './dialect.ts'

const NO_TABLE = 1146
const READ_ONLY = [1290, 1792, 1836]
/**
 * Errors about the database, login, host, permissions, table schema, authentication plugin, password expiry, required TLS or a locked
 * account.
 */
const PERMANENT_CODES = [1044, 1045, 1049, 1054, 1130, 1142, 1143, 1227, 1251, 1524, 1698, 1820, 1862, 3118, 3159, 4151]

export const MYSQL: Dialect = {
  async connect(backends, address, lifetime) {
    const connection = await backends.sql(address, lifetime).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'PUBLIC_KEY_RETRIEVAL_NOT_ALLOWED') throw error
      throw misconfigured(
        'the server takes this password over TLS only: set ca, or in a network that you trust add ?allowPublicKeyRetrieval=true to url',
      )
    })
    await connection.query(`set session autocommit = 1, wait_timeout = ${IDLE_SECONDS_MAX}`)
    return connection
  },
  quote: '`',
  create: (table) => [
    `create table if not exists ${table} (name varbinary(255), chunk integer, object_bytes bigint not null, content mediumblob not null, primary key (name, chunk)) engine = InnoDB`,
  ],
  begin: ['start transaction'],
  upsert: (table) => `replace into ${table} (name, chunk, object_bytes, content) values (?, ?, ?, ?)`,
  async inspect(connection) {
    const [{ flush, packet } = {}] = await connection.query(
      'select @@innodb_flush_log_at_trx_commit as flush, @@max_allowed_packet as packet',
    )
    // The server would end the connection, and may not say why.
    if (Number(packet) < 2 * CHUNK_BYTES) throw misconfigured(`max_allowed_packet of the server is ${packet}: set it to 2M or more`)
    // 3 is MariaDB's, and syncs more often than 1.
    return [1, 3].includes(Number(flush)) ? undefined : `innodb_flush_log_at_trx_commit = ${flush}`
  },
  async inspectReplicas(connection) {
    const rows = await connection.query(
      "show global status where variable_name in ('Rpl_semi_sync_master_status', 'Rpl_semi_sync_source_status', 'Slaves_connected')",
    )
    const status = new Map(rows.map(({ Variable_name: name, Value: value }) => [String(name), String(value)]))
    if ([...status.values()].includes('ON')) return undefined
    const replicas = Number(status.get('Slaves_connected') ?? (await countBinlogReaders(connection)))
    return replicas > 0 ? asynchronousReplicas('enable semisynchronous replication, or find out why it has timed out') : undefined
  },
  replicaQuery: "select concat(@@read_only) not in ('0', 'OFF') as replica",
  kindOf(error) {
    const { errno = 0, code = '' } = error as NodeJS.ErrnoException
    if (errno === NO_TABLE) return 'no-table'
    if (READ_ONLY.includes(errno)) return 'read-only'
    return PERMANENT_CODES.includes(errno) || /^(AUTH_SWITCH_PLUGIN|HANDSHAKE_NO_SSL_SUPPORT)/.test(String(code))
      ? 'permanent'
      : 'transient'
  },
}

/** For MySQL, which has no status variable that counts replicas. Rejects without the PROCESS privilege. */
async function countBinlogReaders(connection: SqlConnection): Promise<number> {
  const [{ logs } = {}] = await connection.query('select @@log_bin as logs')
  if (Number(logs) === 0) return 0
  // This table demands the privilege, whereas the process list would silently omit other users.
  await connection.query('select 1 from information_schema.innodb_metrics limit 1')
  return (await connection.query("select id from information_schema.processlist where command like 'Binlog Dump%'")).length
}
