// SPDX-License-Identifier: Apache-2.0
// Reads and empties the table that the PostgreSQL connector writes.
import { setTimeout as pause } from 'node:timers/promises'
import pg from 'pg'
import { type Consume, onAbort } from './client.ts'

export function sinkTableReader(connectionString: string): Consume {
  return async (connection, ledger, state) => {
    const client = new pg.Client({ connectionString }).on('error', () => {})
    await client.connect()
    onAbort(connection, () => client.end())
    for (;;) {
      const { rows } = await client.query('select id as record, topic, payload from mqtt_messages')
      state.isSubscribed = true
      for (const row of rows) ledger.receive(row)
      await client.query('delete from mqtt_messages where id = any($1)', [rows.map(({ record }) => record)])
      await pause(2000, undefined, { signal: connection.signal })
    }
  }
}
