// SPDX-License-Identifier: Apache-2.0
// The port of connectors that bring messages in: what another system has to implement. Each has a folder of its own beside this file and a line in `source-types.ts`.
//
// The runtime promises:
//   - One node of the cluster receives at a time, but for a few seconds in which one takes over from another that does not answer. Types that are called run at all nodes.
//   - A message of which it says that it is safe is stored, or nobody is to have it. Only then may the other system forget it.
import type { z } from 'zod'
import type { PlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Hashing } from '#base/port/hashing'
import type { SourceClients } from '#base/port/source-client'
import type { NewMessage } from '#contract/client/message-client'
import type { Ingest } from '#contract/http/ingest'
import type { SinkRecord } from '../sink/sink.ts'
import type { ReceivedMessage } from './received-message.ts'

/** Who waits for messages to be stored: one object for all of a connection. */
export interface Receiver {
  /** In any order. False when the message is perhaps not stored, and has to come again. May be called before `take` has returned. */
  settled(tag: number, isSafe: boolean): void
  /** The message can't be published, and never could. Without this method it goes to the dead letters. */
  refused?(tag: number, error: PlatformError): void
}

/** Where a source hands its messages in. */
export interface Inlet {
  /**
   * Stores what becomes of a message. With a `sequence` (else -1) the message is stored once, however often it comes, until the sequence is released.
   * The receiver is told under `tag`.
   */
  take(message: ReceivedMessage, sequence: number, tag: number): void
  /** Sequences that were not released, also of other nodes that ran the connector. */
  sequences(): Promise<ReadonlySet<number>>
  /** Resolves when the sequence may stand for another message. */
  release(sequence: number): Promise<void>
  /** Releases all. */
  forget(): Promise<void>
  /** Messages come: all is well. */
  worked(): void
}

/** Called once for each connection. */
export type OpenInlet = (receiver: Receiver) => Inlet

/** Why nothing comes any more. Choose as for `WriteOutcome` of a target: does it take people to mend it, or only time? */
export interface SourceEnd {
  readonly kind: 'blocked' | 'retry'
  readonly reason: string
}

/** An open way from one system. */
export interface Source {
  /** Hands messages in for as long as it can. Called again some time after it has resolved, and never twice at a time. A rejection counts as 'retry'. */
  receive(open: OpenInlet): Promise<SourceEnd>
  /** Ends `receive`. What is not settled comes again, here or to another node. */
  close(): void
  /** Of a source that is called. */
  readonly ingest?: Ingest
}

/** What a source may use of the node. */
export interface SourceServices {
  /** Name of the connector. */
  readonly name: string
  /** No other cluster has the same. */
  readonly cluster: string
  /** Of the connector, when it ran last: what they brought may still come. */
  readonly filtersBefore: readonly string[]
  readonly clock: Clock
  readonly hashing: Pick<Hashing, 'hmac' | 'isEqual'>
  readonly socket: SourceClients['socket']
  /** The records of a Kafka batch, by the number of its codec. Throws invalid and tooLarge. */
  readonly decompress: (codec: number, bytes: Buffer) => Buffer | Promise<Buffer>
  /** A larger message can't be stored. */
  readonly messageBytesMax: number
}

/** One value of `type` in a connector that brings messages in. */
export interface SourceType<Settings = unknown> {
  readonly type: string
  /** One sentence for those who choose. */
  readonly summary: string
  /** As that of a target: the keys besides the common ones, each with `.describe()`. */
  readonly schema: z.ZodObject
  readonly secrets: readonly string[]
  /** Why settings that the schema accepts can never work; each entry begins with its key. */
  defects?(settings: Settings): string[]
  /** Every node runs it, since any of them may be called. */
  readonly isEverywhere?: boolean
  /** Connects to nothing: `receive` does. */
  open(settings: Settings, filters: readonly string[], services: SourceServices): Source
  /** What is published here. Throws a PlatformError when the message can't be. `cluster` is '' for a dry run. */
  publishedAs(settings: Settings, message: SinkRecord, cluster: string): NewMessage
}

/** Checks at compile time that `open` and `publishedAs` fit the schema. */
export const sourceType = <S extends z.ZodObject>(type: Omit<SourceType<z.output<S>>, 'schema'> & { readonly schema: S }): SourceType =>
  type as unknown as SourceType
