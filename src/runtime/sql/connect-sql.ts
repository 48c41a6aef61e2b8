// SPDX-License-Identifier: Apache-2.0
// Opens connections to PostgreSQL, MySQL and MariaDB for sinks, archives and authentication: host selection and deadlines.

import { ConnectionPool } from '#base/async/connection-pool'
import { untilAborted } from '#base/async/until-aborted'
import { isPlatformError, messageOf } from '#base/error'
import type { DatabaseAddress, SqlConnection } from '#base/port/backends'
import type { SourceLimits, SqlPool } from '#base/port/source-client'
import { hostsOf, hostUrls } from '#base/text/host-urls'
import { NodeClock } from '../node-clock.ts'
import { type ConnectOptions, type Driver, splitParameters } from './driver.ts'
import { MYSQL_DRIVER } from './mysql-driver.ts'
import { POSTGRESQL_DRIVER } from './postgresql-driver.ts'

/** The longest that one of several hosts may take before the next is tried. */
const HOST_TIMEOUT_MS = 10_000
const CLOCK = new NodeClock()

export function openSqlPool(address: DatabaseAddress, options: ConnectOptions & SourceLimits): SqlPool {
  const pool = new ConnectionPool(CLOCK, (signal) => connectSql(address, signal, options), options.connectionsMax)
  let isClosed = false
  return {
    use: (work, signal = new AbortController().signal) => pool.use(signal, work).finally(() => isClosed && pool.closeIdle()),
    close() {
      isClosed = true
      pool.closeIdle()
    },
  }
}

/** Connects to the first suitable host of the URL. The connection is closed when `signal` aborts. */
export async function connectSql(address: DatabaseAddress, signal: AbortSignal, options: ConnectOptions): Promise<SqlConnection> {
  const driver = /^postgres/i.test(address.url) ? POSTGRESQL_DRIVER : MYSQL_DRIVER
  const urls = hostUrls(address.url)
  const [, parameters] = splitParameters(address.url)
  const needsPrimary = urls.length > 1 && (options.isWriter || /^(read-write|primary)$/.test(parameters.get('target_session_attrs') ?? ''))
  const connectMs =
    urls.length === 1 ? options.timeoutMs : Math.min(HOST_TIMEOUT_MS, (options.timeoutMs ?? Number.POSITIVE_INFINITY) / urls.length)
  const failures: string[] = []
  for (const url of urls) {
    signal.throwIfAborted()
    const host = new AbortController()
    signal.addEventListener('abort', () => host.abort(signal.reason), { signal: host.signal })
    try {
      const connecting = driver.connect({ ...address, url }, host.signal, options)
      const connection = await within(
        connectMs,
        host,
        needsPrimary ? connecting.then((opened) => requirePrimary(driver, opened)) : connecting,
      )
      return {
        isOpen: () => !host.signal.aborted && connection.isOpen(),
        query: (statement, values) => within(options.timeoutMs, host, connection.query(statement, values)),
        execute: (statement, values) => within(options.timeoutMs, host, connection.execute(statement, values)),
        describe: (statement) => within(options.timeoutMs, host, connection.describe(statement)),
      }
    } catch (error) {
      host.abort()
      if (urls.length === 1 || isPlatformError(error)) throw error
      failures.push(`${hostsOf(url)}: ${messageOf(error) || (error as NodeJS.ErrnoException).code}`)
    }
  }
  throw new Error(`no host is usable: ${failures.join('; ')}`)
}

async function requirePrimary(driver: Driver, connection: SqlConnection): Promise<SqlConnection> {
  const [row] = await connection.query(driver.readOnlyQuery)
  if (Number(row?.['read_only']) === 1) throw new Error('the server is read-only')
  return connection
}

/** Closes the connection if `work` misses the deadline. */
function within<T>(timeoutMs: number | undefined, connection: AbortController, work: Promise<T>): Promise<T> {
  if (timeoutMs === undefined) return work
  const timer = CLOCK.after(timeoutMs, () =>
    connection.abort(new Error(`timeout: the database did not answer within ${Math.round(timeoutMs)} ms`)),
  )
  return untilAborted(connection.signal, work).finally(() => timer.cancel())
}
