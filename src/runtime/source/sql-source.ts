// SPDX-License-Identifier: Apache-2.0
// A PostgreSQL, MySQL or MariaDB database with a table of users. The first lookup opens a connection.
import type { RecordClient, SourceLimits, SourceRecord, SqlPool } from '#base/port/source-client'
import { openSqlPool } from '../sql/connect-sql.ts'
import { InputLimitedSocket } from './input-limited-socket.ts'

export class SqlSource implements RecordClient {
  readonly #statement: string
  readonly #timeoutMs: number
  readonly #pool: SqlPool

  constructor(url: string, statement: string, limits: SourceLimits) {
    this.#statement = `SELECT * FROM (${statement}) AS found LIMIT 2`
    // One timeout for getting a connection and one for the statement.
    this.#timeoutMs = 2 * limits.timeoutMs
    this.#pool = openSqlPool({ url, authority: undefined }, { ...limits, isWriter: false, createSocket: () => new InputLimitedSocket() })
  }

  find(values: readonly string[]): Promise<readonly SourceRecord[]> {
    return this.#pool.use((connection) => connection.query(this.#statement, values), AbortSignal.timeout(this.#timeoutMs))
  }

  close(): void {
    this.#pool.close()
  }
}
