// SPDX-License-Identifier: Apache-2.0
// Servers outside the cluster that know users or have messages, and the keys by which tokens are verified. Every call ends within the time-out that its client was
// opened with, and rejects with a message for the log: it names the server and no secret.
import type { DatabaseAddress, SqlConnection } from './backends.ts'
import type { HttpClient } from './http.ts'

/** What a server has about a user, by name of column or field. */
export type SourceRecord = Readonly<Record<string, unknown>>

/** A database. */
export interface RecordClient {
  /** The records that match, two at most. `values` take the places that the query leaves open, and are sent beside it. */
  find(values: readonly string[]): Promise<readonly SourceRecord[]>
  close(): void
}

/** Connections to PostgreSQL, MySQL or MariaDB. A statement that times out is cancelled. */
export interface SqlPool {
  /** Lends a connection. If `work` rejects, that connection and the idle ones are closed, which rolls back an open transaction. */
  use<T>(work: (connection: SqlConnection) => Promise<T>, signal?: AbortSignal): Promise<T>
  close(): void
}

export type DirectoryAnswer = 'right' | 'wrong' | 'unknown'

/** An LDAP server, which checks passwords itself. */
export interface DirectoryClient {
  check(userName: string, password: Buffer): Promise<DirectoryAnswer>
  close(): void
}

/** With connections of its own, so that others do not wait for this server. */
export interface ServiceClient extends HttpClient {
  close(): void
}

export interface SourceLimits {
  readonly timeoutMs: number
  /** At a time. */
  readonly connectionsMax: number
}

export interface DirectorySettings {
  readonly url: string
  /** Who may search; undefined for anybody. */
  readonly bindDn: string | undefined
  readonly bindPassword: string | undefined
  readonly base: string
  /** That holds the user name. */
  readonly userAttribute: string
  /** Which entries are users, as LDAP writes filters. */
  readonly filter: string
}

/** RFC 7517. */
export type JsonWebKey = Readonly<Record<string, unknown>>

/** Where a server listens. */
export interface SocketAddress {
  readonly host: string
  readonly port: number
  /** Undefined for plain TCP. `ca`: who is trusted besides nobody else; undefined for those that Node.js trusts. */
  readonly tls:
    | { readonly ca: Buffer | undefined; readonly cert: Buffer | undefined; readonly key: Buffer | undefined; readonly isVerified: boolean }
    | undefined
}

export interface SocketHandler {
  /** Bytes can be written; with TLS after the handshake. */
  opened(): void
  received(chunk: Buffer): void
  /** What was written has been taken. */
  drained(): void
  /** Once. `reason` is what the system says, undefined when the server has closed. */
  closed(reason: string | undefined): void
}

export interface OutgoingSocket {
  /** False when much waits already. */
  write(bytes: Buffer): boolean
  /** Stops, or goes on, reading. */
  pause(): void
  resume(): void
  /** What was written before still leaves. */
  destroy(): void
}

/** Opening connects to nothing: the first question does. */
export interface SourceClients {
  /** `statement` with a place for each value, as the server writes them: '$1' or '?'. */
  sql(url: string, statement: string, limits: SourceLimits): RecordClient
  /** Connections to the first host of the address that accepts writes. */
  sqlWriter(address: DatabaseAddress, limits: SourceLimits): SqlPool
  /** Each value is the key of a hash. */
  redis(url: string, limits: SourceLimits): RecordClient
  ldap(settings: DirectorySettings, limits: SourceLimits): DirectoryClient
  http(limits: SourceLimits & { readonly answerBytesMax: number }): ServiceClient
  /** Connects at once. The handler is told nothing before this has returned. */
  socket(address: SocketAddress, handler: SocketHandler): OutgoingSocket
  /** Reads a public key or a certificate. Undefined unless it has a key that can verify tokens. */
  publicKey(pem: Buffer): JsonWebKey | undefined
}
