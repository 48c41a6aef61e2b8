// SPDX-License-Identifier: Apache-2.0
// What a database client library has to provide for `connectSql`.
import type { Socket } from 'node:net'
import type { DatabaseAddress, SqlConnection } from '#base/port/backends'

export interface ConnectOptions {
  /** Deadline for connecting and for each statement. Undefined when the caller enforces its own. */
  readonly timeoutMs?: number
  /** Skips the read-only servers of a URL that lists several hosts. */
  readonly isWriter: boolean
  /** Drivers own their sockets, because the libraries close gracefully and would wait for a server that hangs. */
  readonly createSocket: () => Socket
}

export interface Driver {
  /** Connects to a single host. The connection is closed when `signal` aborts. */
  connect(address: DatabaseAddress, signal: AbortSignal, options: ConnectOptions): Promise<SqlConnection>
  /** Returns one row whose `read_only` is 1 or 0. */
  readonly readOnlyQuery: string
}

/** Separates the query parameters without parsing the rest, which each library does more leniently than the URL class. */
export function splitParameters(url: string): readonly [base: string, parameters: URLSearchParams] {
  const at = url.indexOf('?')
  return at === -1 ? [url, new URLSearchParams()] : [url.slice(0, at), new URLSearchParams(url.slice(at))]
}
