// SPDX-License-Identifier: Apache-2.0
// HTTP ingestion: POST /ingest/NAME. The server authenticates the caller, and the connector NAME turns the request into messages.
import type { Caller } from './route.ts'

export interface IngestRequest {
  /** Connector name. */
  readonly name: string
  /** The remaining path segments, as topic levels. */
  readonly levels: readonly string[]
  /** Undefined if unauthenticated. */
  readonly caller: Caller | undefined
  header(name: string): string | undefined
}

export interface Ingest {
  /** Called before the body is read. Returns the maximum body size, or throws a PlatformError to reject the request. */
  admit(request: IngestRequest): number
  /** Resolves once all messages are stored. A retriable PlatformError asks the sender to retry. */
  take(request: IngestRequest, body: Buffer): Promise<void>
}
