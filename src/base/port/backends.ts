// SPDX-License-Identifier: Apache-2.0
// The places in which archives are: directories, web servers, databases. A call whose signal is aborted ends as soon as the system lets it.

export interface DirectoryEntry {
  readonly name: string
  readonly isDirectory: boolean
}

export interface FileFacts {
  readonly bytes: number
  /** By the clock of the file system. */
  readonly modifiedMs: number
}

/**
 * A directory that is not the node's, and may be on another machine. Paths are relative to it; '' is the directory itself. Rejects as `Disk` does, with the
 * system's code as `detail.errno`. However long it hangs, it never takes the threads that the node's own disk needs.
 */
export interface OutsideDirectory {
  /** Creates a file, whose bytes are durable when it resolves. */
  write(path: string, parts: readonly Buffer[], signal: AbortSignal): Promise<void>
  /** A buffer is shorter than its range only at the end of the file. */
  read(path: string, ranges: readonly { readonly offset: number; readonly length: number }[], signal: AbortSignal): Promise<Buffer[]>
  /** Undefined when there is nothing. */
  facts(path: string, signal: AbortSignal): Promise<FileFacts | undefined>
  /** Files and directories, in any order. None when there is no such directory. */
  entries(path: string, signal: AbortSignal): Promise<readonly DirectoryEntry[]>
  /** One level, unless it is there. */
  makeDirectory(path: string, signal: AbortSignal): Promise<void>
  rename(from: string, to: string, signal: AbortSignal): Promise<void>
  /** A file, unless it is gone. */
  remove(path: string, signal: AbortSignal): Promise<void>
  /** False when it stays, as when it is not empty. */
  removeDirectory(path: string, signal: AbortSignal): Promise<boolean>
  syncDirectory(path: string, signal: AbortSignal): Promise<void>
  /** Absolute and without links. Here `path` may be absolute too. */
  realPath(path: string, signal: AbortSignal): Promise<string>
}

export interface WebRequest {
  readonly method: string
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body: readonly Buffer[]
  /** The rest of a longer answer is not read. */
  readonly answerBytesMax: number
}

export interface WebAnswer {
  readonly status: number
  /** By name in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: Buffer
}

/** Keeps its connections for the next request. Redirects are not followed. */
export interface WebClient {
  /** Rejects when there is no answer, or only a part of one. */
  send(request: WebRequest, signal: AbortSignal): Promise<WebAnswer>
  close(): void
}

export interface DatabaseAddress {
  /** With the login. For SQL databases it may list several hosts. */
  readonly url: string
  /** MySQL: use verified TLS even without an `authority`. */
  readonly requiresTls?: boolean
  /** In PEM. With one, the connection is encrypted, and the server must have a certificate of it. */
  readonly authority: string | undefined
}

/** Calls reject with what the client library throws. */
export interface DatabaseConnection {
  /** False once the server or the network has ended it. */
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
  /** Commands are done in the order of the calls. Strings of the answer are buffers. */
  send(command: readonly (string | Buffer)[]): Promise<unknown>
}

/** A connection to a database lasts until `life` is aborted. The client library is loaded for the first; without it that rejects with platformUnsupported. */
export interface Backends {
  /** PostgreSQL, MySQL or MariaDB, by the scheme of the URL. */
  sql(address: DatabaseAddress, life: AbortSignal): Promise<SqlConnection>
  redis(address: DatabaseAddress, life: AbortSignal): Promise<RedisConnection>
  /** `authority`: in PEM; undefined for those that Node.js trusts. */
  web(authority: string | undefined): WebClient
  /** Of any number of bytes, without holding the loop. */
  digest(algorithm: 'md5' | 'sha256', parts: readonly Buffer[]): Promise<Buffer>
  /** Touches nothing yet. */
  directory(root: string): OutsideDirectory
}
