// SPDX-License-Identifier: Apache-2.0
// The differences between SQL databases. All use the same table layout:
//
//   name, chunk      the key; names compare by their bytes
//   object_bytes     size of the whole object
//   content          the chunk
import type { Backends, DatabaseAddress, SqlConnection } from '#base/port/backends'

export type ErrorKind = 'no-table' | 'read-only' | 'permanent' | 'transient'

export interface Dialect {
  connect(backends: Backends, address: DatabaseAddress, lifetime: AbortSignal): Promise<SqlConnection>
  /** Identifier quote character. */
  readonly quote: string
  /** Statements that create the table unless it is there. */
  create(table: string): readonly string[]
  /** Statements that begin a transaction. The server must abort it if the client goes idle, or its locks would block the retry. */
  readonly begin: readonly string[]
  /** Binds name, chunk, object_bytes and content. Replacing an existing row locks it against concurrent deletion of the object. */
  upsert(table: string): string
  /** Describes any setting that could lose a commit. Rejects if the server cannot hold an archive. */
  inspect(connection: SqlConnection): Promise<string | undefined>
  /** A warning if the server has replicas that a commit does not wait for. */
  inspectReplicas(connection: SqlConnection): Promise<string | undefined>
  /** Returns one row, whose column `replica` is 1 or 0. */
  readonly replicaQuery: string
  kindOf(error: unknown): ErrorKind
}

/** Longer than any pause between two chunks on a working connection. */
export const IDLE_SECONDS_MAX = 120

export const asynchronousReplicas = (remedy: string): string =>
  `the server commits without waiting for its replicas, so a failover can lose acknowledged messages: ${remedy}`
