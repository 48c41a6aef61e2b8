// SPDX-License-Identifier: Apache-2.0
// The interface that sinks implement. Each sink has its own folder and an entry in `sink-types.ts`; `../README.md` explains how to add
// one.
//
// The runtime promises:
//   - `write` gets records in the order of their logs. Records with the same key come in one call or in calls that follow each other, never at the same time.
//   - Up to `lanes` calls are in flight at once, with disjoint keys.
//   - A record is redelivered when its acknowledgement was lost, a node has died, or the outcome was 'retry', 'blocked' or 'refused'. It has the same id then.
//   - All that goes in and out is plain data, so that a sink can be moved into a thread of its own.

import type { z } from 'zod'
import type { Semaphore } from '#base/async/semaphore'
import type { Backends } from '#base/port/backends'
import type { Clock } from '#base/port/clock'
import type { Dialer } from '#base/port/dialer'
import type { Disk } from '#base/port/disk'
import type { Hashing } from '#base/port/hashing'
import type { Logger } from '#base/port/logger'
import type { ServiceClient, SourceClients, SourceLimits } from '#base/port/source-client'
import type { Value } from '#base/value/value'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { KafkaGateway } from '#contract/client/kafka-gateway'
import type { MessageProperties } from '#contract/client/message-client'
import type { PayloadType } from '#contract/record/payload'
import type { RecordAuthor } from '#contract/record/record-author'
import type { OutgoingMessage } from '#messaging'
import type { RecordSchemas, TableJournal } from './table-journal.ts'

/** Where a record was read, from which a rule or link derives its origin mark. */
export interface InputPlace {
  /** 'CLUSTER-LOG'. */
  readonly source: string
  readonly position: number
  /** The element of `each`, or 0. */
  readonly index: number
  /** All records of the source before this position are finished. */
  readonly floor: number
}

/** A message to be written to a sink. */
export interface SinkRecord {
  /** 'CLUSTER-LOG-POSITION', with `each` followed by '.INDEX': unique and stable across redelivery, so the destination can deduplicate by it. */
  readonly id: string
  /** Undefined for a replayed dead letter. */
  readonly input?: InputPlace | undefined
  readonly topic: string
  /** JSON after `decode`, and with `each` the element. */
  readonly payload: Buffer
  readonly properties: MessageProperties
  /** When the message was stored, ms since 1970. */
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
  /** When the message expires, ms since 1970; 0 or absent for never. */
  readonly expiryMs?: number | undefined
  /** The id of the session or source connector that published the message. */
  readonly publisher?: number | undefined
  /** Known only if a connector needed it when the message was published. */
  readonly author?: RecordAuthor | undefined
  /** The connector's `payload_type`. */
  readonly payloadType?: PayloadType | undefined
  /** With `each`: the message that the element came from, if a template inserts all of it. */
  readonly parent?: SinkRecord | undefined
  /** With `decode` or `each`: the message as it is stored. */
  readonly original?: Pick<SinkRecord, 'payload'> | undefined
  /** Why `decode` or an expression failed. Only a table gets such records. */
  readonly failure?: string | undefined
  /** The lazily parsed payload; undefined when it is not JSON. */
  readonly json: Value | undefined
  /** Frees `json`, which is parsed again on demand. */
  forgetJson?(): void
  /** With `each`: the parsed message that the element came from. */
  readonly whole?: Value | undefined
  /** Whether the payload is valid JSON. Computed in advance for large payloads only. */
  readonly isJson?: boolean | undefined
  /** What `set` of the connector has computed, by name. */
  readonly fields: Readonly<Record<string, unknown>>
}

/** A record that is permanently rejected for its content, and is dead-lettered. */
export interface Refusal {
  /** The record's index in the batch. */
  readonly index: number
  /** The destination's error message. */
  readonly reason: string
  /** The sink could not encode the record, so the target never saw it. */
  readonly isUnsent?: true
  /** The record is not meant for the target, because it has expired or would loop. It counts as filtered, and is no dead letter. */
  readonly isSkipped?: true
}

/** The prefix of a batch that is durably written, except for the records in `refused`. */
export interface WrittenPrefix {
  readonly count: number
  readonly refused: readonly Refusal[]
}

/** The result of a write, classified by what must change before it can succeed. */
export type WriteOutcome =
  /** All records are durably written, except those in `refused`. */
  | { readonly kind: 'done'; readonly refused?: readonly Refusal[] }
  /**
   * An unidentified record was rejected. Nothing was written, or rewriting is harmless. The runtime bisects the batch and dead-letters
   * a record that is rejected alone.
   */
  | { readonly kind: 'refused'; readonly reason: string }
  /** Unknown: the target answered with an error that may be due to a record, the configuration or an outage. Writing again is harmless. */
  | { readonly kind: 'suspect'; readonly reason: string }
  /**
   * A configuration error, such as bad credentials or a missing table or package. Nothing is dropped; the runtime retries every minute
   * and on resume.
   */
  | { readonly kind: 'blocked'; readonly reason: string }
  /** A transient failure. The runtime retries indefinitely, without the records in `taken`. */
  | { readonly kind: 'retry'; readonly reason: string; readonly afterMs?: number; readonly taken?: WrittenPrefix }
  /** The write was abandoned because the connector is stopping. */
  | { readonly kind: 'stopped' }

/** A client of one destination. */
export interface Sink {
  /** The runtime divides a larger batch. At least 1, and may change after any write. */
  readonly recordsMax?: number
  /**
   * Checks the connection before the first record, so that configuration errors show at once. May create what `write` would create.
   * Retried until it succeeds or a write starts. Omit it when only a write can tell.
   */
  reach?(): Promise<WriteOutcome>
  /** Throws a RecordError if `write` would refuse any of one message's outputs, so that none of them is written. */
  checkTogether?(records: readonly SinkRecord[]): void
  /** Must settle within some time-out of its own. A rejection counts as 'retry', or as 'blocked' when its code is platformUnsupported. */
  write(records: readonly SinkRecord[]): Promise<WriteOutcome>
  /** Called once, after the last write. */
  close(): Promise<void>
}

/** The part of a `ClientScope` that rules and links use. */
export interface MarkedScope {
  /** Why no message can be stored now, such as a disk alarm. */
  refusal(): string | undefined
  /** Why no retained message can be stored now. */
  metadataRefusal(): string | undefined
  /** Why a publisher must pause, or 'none'. */
  gate(): string
  resumed(): Promise<void>
  /** Accounts for deliveries, and returns whether the next ones must wait for the tenant's rate. */
  sent(messages: number, bytes: number, messageBytes?: number): boolean
  readonly deliveryWaitMs: number
  charge(messages: number, bytes: number, messageBytes?: number): void
  precheck(message: OutgoingMessage): string | undefined
  submitAll(messages: readonly OutgoingMessage[]): Promise<readonly AppendOutcome[]>
}

export interface LocalTopics {
  readonly scope: MarkedScope
  /** The publisher id of the rule or link, which owns its marks. */
  readonly publisher: number
  readonly messageBytesMax: number
  readonly encode: (properties: MessageProperties) => Buffer
}

export interface TableServices {
  readonly journal: TableJournal
  /** A string says why they are unavailable. */
  schemasOf(record: SinkRecord): Promise<RecordSchemas | string>
}

/** The node services available to a sink. */
export interface SinkServices {
  /** Name of the connector. */
  readonly name: string
  /** The cluster's unique record id prefix. */
  readonly cluster: string
  /** Clients of other Kafka clusters, confined to a tenant's hosts. */
  readonly kafka: KafkaGateway
  /** Undefined if the cluster has never served Kafka, and for a tenant, which shares the id with others. */
  readonly kafkaClusterId: () => Promise<string | undefined>
  readonly clock: Clock
  readonly hashing: Hashing
  readonly logger: Logger
  /** The data directory. */
  readonly disk: Disk
  /** Serializes appends on this node, because two connectors may name the same file. */
  readonly fileAppends: Semaphore
  /** Clients of object storage. The simulator has none. */
  readonly backends: Backends | undefined
  /** Set for a tenant. A sink whose client library opens its own sockets must connect through it. */
  readonly dialer: Dialer | undefined
  readonly local: LocalTopics
  /** Set if the sink `writesTable`. */
  readonly table?: TableServices | undefined
  readonly sql: SourceClients['sqlWriter']
  /** Creates an HTTP client with its own connection pool. */
  http(
    limits: SourceLimits & { readonly answerBytesMax: number; readonly ca?: string | undefined; readonly serverName?: string | undefined },
  ): ServiceClient
}

/** A sink's default batching. */
export interface BatchSize {
  /** 1 disables batching, regardless of `batch_records`. */
  readonly records: number
  /** How long a partial batch waits for more records. */
  readonly waitMs: number
}

/** A sink `type` with its settings schema and factory. */
export interface SinkType<Settings = unknown> {
  readonly type: string
  /** A one-sentence description for the API and console. */
  readonly summary: string
  /**
   * The keys that a connector of this type has besides the common ones, in snake_case, each with `.describe()`. Parsing gives the settings that `open` gets, so a
   * transform may compile templates. Forms and the documentation are made from this schema.
   */
  readonly schema: z.ZodObject
  /** Settings whose values are masked, unless they are references: `${env:…}`, `${file:…}`. */
  readonly secrets: readonly string[]
  /** Why settings that the schema accepts can never work; each entry begins with its key. */
  defects?(settings: Settings, filters: readonly string[]): string[]
  /** Whether the sink repeats the deletion of a retained message, for which `set` has no payload to read. */
  forwardsDeletions?(settings: Settings): boolean
  /** The destination is the node's data directory. */
  readonly writesFiles?: boolean
  /** The destination is this cluster, so a stop can afford to finish the inputs that were begun. */
  readonly isLocal?: boolean
  /** The destination orders messages across topics, so without a `key` all records share one lane. */
  readonly keepsLogOrder?: boolean
  /** The destination recognises a repeat only of the same batch, so a batch that has timed out is not divided. */
  readonly deduplicatesBatches?: boolean
  /** A table gets every record, in one lane and in batches of whole inputs, and makes no dead letters. */
  writesTable?(settings: Settings): boolean
  batch(settings: Settings): BatchSize
  /** Connects to nothing: `reach` and the first write do. */
  open(settings: Settings, services: SinkServices): Sink
  /** What the target would be sent for a record, as JSON, for a dry run. Throws a PlatformError when the record can't be sent. */
  preview(settings: Settings, record: SinkRecord, schemas?: RecordSchemas['schemas']): unknown
}

/** Checks at compile time that `open` and `preview` fit the schema. */
export const sinkType = <S extends z.ZodObject>(type: Omit<SinkType<z.output<S>>, 'schema'> & { readonly schema: S }): SinkType =>
  type as unknown as SinkType
