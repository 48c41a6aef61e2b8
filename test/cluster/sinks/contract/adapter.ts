// SPDX-License-Identifier: Apache-2.0
// What a sink supplies to the contract suite: how to create a destination on its server, and how to read values back.
import type { SinkType } from '../../../../src/connector/sink/sink.ts'
import type { Arrived } from './messages.ts'
import type { DevicePayload } from './payloads.ts'

/** A scenario that does not apply to a sink, with the reason. */
export interface Omitted {
  readonly omitted: string
}

export interface DestinationOptions {
  /** Unique in the process, and valid as the name of a table, index, queue or key. */
  readonly name: string
  /** The loopback port that the sink must connect to. `read` connects to the server directly. */
  readonly port: number
}

/** An empty table, index, queue or the like. Record N has the topic `contract/N`, and its own id and millisecond. */
export interface Destination {
  /** Settings of the sink, as written in a connector. */
  readonly settings: Readonly<Record<string, unknown>>
  /** One value per stored record, in any order. Polled, so it must not consume what it returns. */
  read(): Promise<readonly unknown[]>
}

interface MessageDestination extends Pick<Destination, 'settings'> {
  /** Matches the title of the sink's row in the manual. By default, the row that names its type. */
  readonly route?: RegExp
  read(count: number): Promise<readonly Arrived[]>
}

type Create<Extra = unknown> = (options: DestinationOptions) => Promise<Destination & Extra> | (Destination & Extra)

/** Per column type: JSON text sent as `{"v":TEXT}`, and the value read back or a RegExp for the dead letter's reason. */
export type ColumnCases = Readonly<Record<string, readonly (readonly [json: string, expected: unknown])[]>>

export interface SinkAdapter {
  readonly type: SinkType
  /** The server's loopback port, for the fault proxy. Omitting it omits all network scenarios. */
  readonly port: number | Omitted
  /** Stores whole payloads. The network scenarios send it `{"v":N}`. */
  readonly destination: Create
  /** A destination with default settings, for generated messages. `read` gives `count` or more, in stored order if there is one. */
  readonly messages: (options: DestinationOptions) => Promise<MessageDestination> | MessageDestination
  /** What `read` returns for a payload, or a RegExp for the dead letter's reason. */
  expected(payload: DevicePayload): unknown
  /** Whether a record that is written twice is stored once. */
  readonly deduplicates: boolean
  /** Settings that make a write time out after about a second. */
  readonly shortTimeout: Readonly<Record<string, unknown>> | Omitted
  /** `destination` stores `${payload.v}` in a column of the given type. */
  readonly columns:
    | { readonly cases: ColumnCases; destination(options: DestinationOptions, column: string): Promise<Destination> | Destination }
    | Omitted
  /** A destination that accepts `{"v":N}`, read back as `expected` says, and whose server always rejects `payload`. */
  readonly poison: Create<{ readonly payload: string | Buffer; readonly reason: RegExp }> | Omitted
  /** A destination whose server rejects or delays writes until `release` is called. */
  readonly throttled: Create<{ release(): Promise<unknown> | undefined }> | Omitted
  /** Set only for a sink to which a web page with status 200 is a valid acknowledgement. */
  readonly falseSuccess?: Omitted
}
