// SPDX-License-Identifier: Apache-2.0
// What differs between the databases. Their table is the same:
//
//   name, chunk      the key; names compare by their bytes
//   object_bytes     size of the whole object
//   content          the chunk
import type { Backends, DatabaseAddress, SqlConnection } from '#base/port/backends'

export type ErrorKind = 'no-table' | 'read-only' | 'lasting' | 'passing'

export interface Dialect {
  connect(backends: Backends, address: DatabaseAddress, life: AbortSignal): Promise<SqlConnection>
  /** Stands on both sides of a name. */
  readonly quote: string
  /** Statements that create the table unless it is there. */
  create(table: string): readonly string[]
  /** Statements that begin a transaction. The server ends it when its client has fallen silent: its locks would keep out the next attempt. */
  readonly begin: readonly string[]
  /** Takes name, chunk, object_bytes and content, and replaces a row that is there: that locks it against a removal in the middle of the object. */
  upsert(table: string): string
  /** What may lose a commit of this server, if anything. Rejects when the server can't hold an archive. */
  inspect(connection: SqlConnection): Promise<string | undefined>
  /** Gives one row, whose column `replica` is 1 or 0. */
  readonly askReplica: string
  kindOf(error: unknown): ErrorKind
}

/** Longer than the pause between two chunks ever is on a line that works. */
export const SILENCE_SECONDS_MAX = 120
