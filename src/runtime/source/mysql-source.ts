// SPDX-License-Identifier: Apache-2.0
// Connections to MySQL or MariaDB.
import type { RowDataPacket } from 'mysql2/promise'
import { loadOptional } from '#base/optional-package'
import type { SourceLimits } from '#base/port/source-client'
import type { SqlPool } from './sql-source.ts'
import { WatchedSocket } from './watched-socket.ts'

interface Place {
  readonly config: { readonly host: string; readonly port: number }
}

export async function openMysql(url: string, { timeoutMs, connectionsMax }: SourceLimits): Promise<SqlPool> {
  const { createPool } = await loadOptional('mysql2', () => import('mysql2/promise'))
  const stream = ({ config: { host, port } }: Place): WatchedSocket => new WatchedSocket().connect({ host, port, noDelay: true })
  const pool = createPool({ uri: url, connectionLimit: connectionsMax, connectTimeout: timeoutMs, stream })
  // The pool listens for the first error of a connection only, and one that nobody hears would end the process.
  pool.pool.on('connection', (connection) => connection.on('error', () => undefined))
  return {
    async find(sql, values) {
      const connection = await pool.getConnection()
      try {
        // Prepared by the server: `query` would write the values into the text.
        const [rows] = await connection.execute<RowDataPacket[]>({ sql, timeout: timeoutMs }, [...values])
        connection.release()
        return rows
      } catch (error) {
        // The answer may still come, and belongs to nobody.
        connection.destroy()
        throw error
      }
    },
    end: () => pool.end(),
  }
}
