// SPDX-License-Identifier: Apache-2.0
// I/O for archive backends: directories, HTTP servers and databases. Aborted calls end as soon as the system allows.
import type { RoleSource } from '../s3-credentials.ts'
import type { Dialer } from './dialer.ts'

export interface FileStat {
  readonly bytes: number
  /** By the clock of the file system. */
  readonly modifiedMs: number
  readonly isDirectory: boolean
}

/**
 * A directory outside data_path, possibly a network mount. Paths are relative; '' is the root. Rejects like `Disk`, with
 * `detail.errno`. A hung mount never exhausts the threads that the node's own disk needs.
 */
export interface ExternalDirectory {
  /** Creates a file, whose bytes are durable when it resolves. */
  write(path: string, parts: readonly Buffer[], signal: AbortSignal, progressed?: () => void): Promise<void>
  /** A buffer is shorter than its range only at the end of the file. */
  read(
    path: string,
    ranges: readonly { readonly offset: number; readonly length: number }[],
    signal: AbortSignal,
    progressed?: () => void,
  ): Promise<Buffer[]>
  /** Undefined if the path does not exist. */
  stat(path: string, signal: AbortSignal): Promise<FileStat | undefined>
  /** The names of files and directories, in any order. None when there is no such directory. */
  entries(path: string, signal: AbortSignal): Promise<readonly string[]>
  /** Not recursive. Succeeds if the directory exists. */
  makeDirectory(path: string, signal: AbortSignal): Promise<void>
  rename(from: string, to: string, signal: AbortSignal): Promise<void>
  /** Succeeds if the file is already gone. */
  remove(path: string, signal: AbortSignal): Promise<void>
  /** False if the directory could not be removed, for example because it is not empty. */
  removeDirectory(path: string, signal: AbortSignal): Promise<boolean>
  syncDirectory(path: string, signal: AbortSignal): Promise<void>
  /** Resolves symbolic links. `path` may be absolute. */
  realPath(path: string, signal: AbortSignal): Promise<string>
}

export interface WebRequest {
  readonly method: string
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body: readonly Buffer[]
  /** A longer response body is truncated. */
  readonly answerBytesMax: number
  /** Called whenever the socket has taken more of the body, or more of the response has arrived. */
  readonly progressed?: (() => void) | undefined
  /** For TLS, instead of the URL's host (`base/server-name`). */
  readonly serverName?: string | undefined
}

export interface WebResponse {
  readonly status: number
  /** By name in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: Buffer
}

/** Uses keep-alive connections and does not follow redirects. */
export interface WebClient {
  /** Rejects if the response is missing or incomplete. */
  send(request: WebRequest, signal: AbortSignal): Promise<WebResponse>
  close(): void
}

export interface DatabaseAddress {
  /** Includes credentials. SQL URLs may list several hosts. */
  readonly url: string
  /** MySQL: use verified TLS even without an `authority`. */
  readonly requiresTls?: boolean
  /** CA certificate in PEM. If set, TLS is required and the server is verified against it. */
  readonly authority: string | undefined
  /** SQL: if set, TLS is required and the server is verified under this name (`base/server-name`). */
  readonly serverName?: string | undefined
}

/** Calls reject with what the client library throws. */
export interface DatabaseConnection {
  /** False once the connection is lost. */
  isOpen(): boolean
}

/** Arrays are for PostgreSQL only. For MySQL, a bigint must fit 64 bits. */
export type SqlValue = string | number | bigint | boolean | Buffer | null | readonly SqlValue[]

export interface SqlConnection extends DatabaseConnection {
  /** Values are bound to the server's own parameter markers, '$1' or '?'. Resolves with the rows, if it gives any. */
  query(statement: string, values?: readonly SqlValue[]): Promise<readonly Readonly<Record<string, unknown>>[]>
  /** Runs a write. `warnings` counts what MySQL's SHOW WARNINGS would list. */
  execute(statement: string, values: readonly SqlValue[]): Promise<{ readonly warnings: number }>
  /** Has the server check a statement without running it. PostgreSQL returns the type OID of each parameter, MySQL nothing. */
  describe(statement: string): Promise<readonly number[]>
}

export interface RedisConnection extends DatabaseConnection {
  /** Commands run in call order. Reply strings are Buffers. */
  send(command: readonly (string | Buffer)[]): Promise<unknown>
}

export interface TemporaryKey {
  readonly accessKey: string
  readonly secretKey: string
  readonly sessionToken: string
  readonly expiresAtMs: number
}

/** A database connection lasts until `lifetime` is aborted. Drivers load on first use; a missing one rejects with platformUnsupported. */
export interface Backends {
  /** PostgreSQL, MySQL or MariaDB, by the scheme of the URL. */
  sql(address: DatabaseAddress, lifetime: AbortSignal): Promise<SqlConnection>
  redis(address: DatabaseAddress, lifetime: AbortSignal): Promise<RedisConnection>
  /** `authority` is a CA certificate in PEM; undefined uses the Node.js defaults. */
  web(authority: string | undefined, dialer?: Dialer): WebClient
  /** Fetches credentials of the node's IAM role, without caching. Rejects with a PlatformError only if an operator has to act. */
  nodeRole(source: RoleSource): Promise<TemporaryKey>
  /** Hashes input of any size without blocking the event loop. */
  digest(algorithm: 'md5' | 'sha256', parts: readonly Buffer[]): Promise<Buffer>
  /** Performs no I/O. */
  directory(root: string): ExternalDirectory
}
