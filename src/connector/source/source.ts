// SPDX-License-Identifier: Apache-2.0
// The interface that sources implement. Each source has its own folder and an entry in `source-types.ts`.
//
// The runtime promises:
//   - One node of the cluster receives at a time, except for a few seconds during failover. HTTP sources run at all nodes.
//   - A message reported as safe is stored, filtered out or permanently rejected. Only then may the source acknowledge it.

import type { z } from 'zod'
import type { PlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Hashing } from '#base/port/hashing'
import type { SourceClients } from '#base/port/source-client'
import type { AmqpGateway } from '#contract/client/amqp-gateway'
import type { MirrorSpec } from '#contract/client/kafka-mirror'
import type { NewMessage } from '#contract/client/message-client'
import type { Ingest } from '#contract/http/ingest'
import type { SinkRecord, SinkServices } from '../sink/sink.ts'
import type { ReceivedMessage } from './received-message.ts'

/** Receives the storage outcome of each message of a connection. */
export interface Receiver {
  /** `isSafe` is false when the message must be redelivered, for the given `reason`. Called in any order, possibly before `take` returns. */
  settled(tag: number, isSafe: boolean, reason?: string): void
  /** The message is permanently rejected. Without this method it is dead-lettered. */
  refused?(tag: number, error: PlatformError): void
}

/** The interface through which a source publishes. */
export interface Ingress {
  /**
   * Transforms and stores a message, then notifies the receiver with `tag`. A `sequence` other than -1 deduplicates the message until
   * it is released.
   */
  take(message: ReceivedMessage, sequence: number, tag: number): void
  /** Counts a message that would loop as filtered. */
  skip(): void
  /** Counts a message that cannot even become a dead letter, and raises the alarm. */
  lose(reason: string): void
  /** Set while the tenant's rates are exceeded, which `take` ignores. Resolves when the source may take more. */
  throttled(): Promise<void> | undefined
  /** The tenant's quota that refuses a new request, if any. */
  quotaRefusal(): string | undefined
  /** Unreleased sequences, including those of previous owners. */
  sequences(): Promise<ReadonlySet<number>>
  /** Resolves when the sequence can be reused. */
  release(sequence: number): Promise<void>
  /** Releases all. */
  forget(): Promise<void>
  /** Reports a healthy connection. */
  reportHealthy(): void
}

/** Called once for each connection. */
export type OpenIngress = (receiver: Receiver) => Ingress

/** Why receiving ended: 'blocked' needs an operator, 'retry' is transient. */
export interface SourceEnd {
  readonly kind: 'blocked' | 'retry'
  readonly reason: string
}

/** A client of one remote system. */
export interface Source {
  /** Receives until the connection ends. Called again after a backoff, never concurrently. A rejection counts as 'retry'. */
  receive(open: OpenIngress): Promise<SourceEnd>
  /** Ends `receive`. Unsettled messages are redelivered to the next owner. */
  close(): void
  /** The request handler of an HTTP source. */
  readonly ingest?: Ingest
}

/** What a source needs to drain a remote queue, whose messages it keeps until they are stored. */
export interface DrainServices extends Pick<Ingress, 'reportHealthy'> {
  readonly amqp: AmqpGateway
  /** Counts messages that the source has stored without an `Ingress`. */
  reportStored(messages: number): void
  /** Why nothing may be stored now, such as a disk alarm. */
  refusal(): string | undefined
  /** Stores a message that `Receiver.refused` was told of as a dead letter. Resolves with false if that must be repeated. */
  deadLetter(message: ReceivedMessage, reason: string): Promise<boolean>
}

/** The node services available to a source. */
export interface SourceServices {
  /** Name of the connector. */
  readonly name: string
  /** The unique id of this cluster. */
  readonly cluster: string
  readonly kafka: SinkServices['kafka']
  readonly kafkaClusterId: SinkServices['kafkaClusterId']
  /** The previous run's filters, whose subscriptions may still exist. */
  readonly filtersBefore: readonly string[]
  readonly clock: Clock
  readonly hashing: Pick<Hashing, 'hmac' | 'isEqual'>
  readonly socket: SourceClients['socket']
  /** The ids of this tenant's connections with a client id, on all nodes. A source finds its own there if its url leads back here. */
  readonly connectionsOf: (protocol: 'mqtt' | 'amqp', clientId: string) => Promise<readonly string[]>
  /** Reports a problem that the source waits out without ending `receive`. */
  reportTrouble(trouble: SourceEnd): void
  /** Reports how many messages the remote system still has. */
  reportBacklog(messages: number): void
  /** Absent on a node that runs without AMQP. */
  readonly drain: DrainServices | undefined
  /** A larger message can't be stored. */
  readonly messageBytesMax: number
}

/** A source `type` with its settings schema and factory. */
export interface SourceType<Settings = unknown> {
  readonly type: string
  /** A one-sentence description for the API and console. */
  readonly summary: string
  /** The type-specific settings, each with `.describe()`. */
  readonly schema: z.ZodObject
  readonly secrets: readonly string[]
  /** Why settings that the schema accepts can never work; each entry begins with its key. */
  defects?(settings: Settings): string[]
  /** Warnings on saving. `adviceOf` names the consumers that one would expect to get a local topic, and that do not. */
  notices?(settings: Settings, filters: readonly string[], adviceOf: (topic: string) => readonly string[]): readonly string[]
  /** The source runs on every node, since any node may receive a request. */
  readonly isEverywhere?: boolean
  /** The remote system has no topics to select from, so there is no `filter` setting. */
  readonly hasNoFilter?: boolean
  /** Connects to nothing: `receive` does. */
  open(settings: Settings, filters: readonly string[], services: SourceServices): Source
  /** Builds the local message, or throws a PlatformError. `cluster` is '' for a preview. */
  publishedAs(settings: Settings, message: SinkRecord, cluster: string): NewMessage
  /** The local topic or filter that a refused message was meant for, which decides who may read its dead letter. */
  destinationOf?(settings: Settings, message: SinkRecord): string
}

/** A source that copies whole Kafka partitions. It publishes no messages, so it has no `where`, `set` or preview. */
export interface MirrorType extends Omit<SourceType, 'open' | 'publishedAs' | 'destinationOf'> {
  specOf(settings: unknown, name: string): MirrorSpec
}

/** Checks at compile time that `open` and `publishedAs` fit the schema. */
export const sourceType = <S extends z.ZodObject>(type: Omit<SourceType<z.output<S>>, 'schema'> & { readonly schema: S }): SourceType =>
  type as unknown as SourceType
