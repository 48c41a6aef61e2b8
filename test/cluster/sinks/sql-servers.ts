// SPDX-License-Identifier: Apache-2.0
// PgBouncer, and administrative access to the SQL servers of a test.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { createConnection } from 'mysql2/promise'
import pg from 'pg'
import { freePort } from '../server-process.ts'
import { find, launch, owned, PASSWORD, type UserServer } from '../sources/user-servers.ts'

/** Runs statements in one session, and returns the column `v` of the result. */
export type Session = (sql: string) => Promise<readonly unknown[]>

const authority = (ports: readonly number[]): string =>
  `robustmq:${encodeURIComponent(PASSWORD)}@${ports.map((port) => `127.0.0.1:${port}`)}`
export const postgresqlUrl = (...ports: readonly number[]): string => `postgresql://${authority(ports)}/postgres`
export const mysqlUrl = (...ports: readonly number[]): string => `mysql://${authority(ports)}/users`

/** The session ends with the test. */
export async function postgresqlSession(context: TestContext, port: number): Promise<Session> {
  const client = new pg.Client({ connectionString: postgresqlUrl(port), options: '-c timezone=UTC' }).on('error', () => undefined)
  await client.connect()
  context.after(() => client.end())
  return async (sql) => (await client.query(sql)).rows?.map(({ v }) => v) ?? []
}

/** Logs in as root. The session ends with the test. */
export async function mysqlSession(context: TestContext, port: number): Promise<Session> {
  const connection = await createConnection(`mysql://root@127.0.0.1:${port}/users`)
  connection.on('error', () => undefined)
  context.after(() => connection.destroy())
  return async (sql) => {
    const [rows] = await connection.query(sql)
    return Array.isArray(rows) ? rows.map((row) => (row as { readonly v: unknown }).v) : []
  }
}

/** Pools transactions, and rotates through its server connections so that any reliance on session state shows. */
export async function startPgbouncer(context: TestContext, serverPort: number): Promise<UserServer | undefined> {
  const program = find(context, 'pgbouncer', '/usr/sbin/pgbouncer')
  if (program === undefined) return undefined
  const { directory, owner } = owned(context, 'postgres')
  const port = await freePort()
  writeFileSync(join(directory, 'users'), `"robustmq" "${PASSWORD}"\n`)
  writeFileSync(
    join(directory, 'pgbouncer.ini'),
    `[databases]
postgres = host=127.0.0.1 port=${serverPort}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = plain
auth_file = users
pool_mode = transaction
min_pool_size = 3
server_round_robin = 1
`,
  )
  return await launch(context, directory, port, [program, 'pgbouncer.ini'], owner)
}
