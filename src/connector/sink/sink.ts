// SPDX-License-Identifier: Apache-2.0
// The port of connectors: what a target has to implement. Each has a folder of its own beside this file and a line in `sink-types.ts`; `../README.md` says how to add one.
//
// The runtime promises:
//   - `write` gets records in the order of their logs. Records with the same key come in one call or in calls that follow each other, never at the same time.
//   - Up to `lanes` calls are under way at once, each for other keys.
//   - A record comes again when its answer was lost, a node has died, or the outcome was 'retry', 'blocked' or 'refused'. It has the same id then.
//   - All that goes in and out is plain data, so that a sink can be moved into a thread of its own.

import type { z } from 'zod'
import type { Slots } from '#base/pace/slots'
import type { Backends } from '#base/port/backends'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { Hashing } from '#base/port/hashing'
import type { Logger } from '#base/port/logger'
import type { ServiceClient, SourceClients, SourceLimits } from '#base/port/source-client'
import type { Value } from '#base/value/value'
import type { MessageProperties } from '#contract/client/message-client'

/** A message on its way to a target. */
export interface SinkRecord {
  /** 'CLUSTER-LOG-POSITION'. The same whenever the record comes again, and never that of another one: a target that knows ids stores each record once. */
  readonly id: string
  readonly topic: string
  readonly payload: Buffer
  readonly properties: MessageProperties
  /** When the message was stored, ms since 1970. */
  readonly timeMs: number
  readonly qos: number
  readonly retain: boolean
  /** The payload as JSON, parsed once when it is first asked for; undefined when it is none. */
  readonly json: Value | undefined
  /** What `set` of the connector has computed, by name. */
  readonly fields: Readonly<Record<string, unknown>>
}

/** A record that the target refuses for what is in it. It would never be taken, and goes to the dead letters. */
export interface Refusal {
  /** Its place in the records that were written. */
  readonly index: number
  /** For people: what the target said. */
  readonly reason: string
  /** The sink could not encode the record, so the target never saw it. */
  readonly isUnsent?: true
}

/** The first records of a write, which are safe at the target, except those in `refused`. */
export interface Taken {
  readonly count: number
  readonly refused: readonly Refusal[]
}

/** Choose by one question: what has to change so that the records can be taken? */
export type WriteOutcome =
  /** Nothing. All records are safe at the target, except those in `refused`. */
  | { readonly kind: 'done'; readonly refused?: readonly Refusal[] }
  /**
   * One of the records, but the target does not say which. None was taken, or taking them again is harmless. The runtime writes halves until the culprit is
   * alone. Of a single record this means that it is the culprit.
   */
  | { readonly kind: 'refused'; readonly reason: string }
  /** Unknown: the target answered with an error that may be due to a record, the configuration or an outage. Writing again is harmless. */
  | { readonly kind: 'suspect'; readonly reason: string }
  /** The set-up: a login, a missing table, a missing package. Nothing is dropped. It is tried again once a minute, and when somebody resumes the connector. */
  | { readonly kind: 'blocked'; readonly reason: string }
  /** Nothing but time: the target is down, busy or out of reach. The same records come again, for as long as it takes, but for those that were `taken` before. */
  | { readonly kind: 'retry'; readonly reason: string; readonly afterMs?: number; readonly taken?: Taken }

/** An open way to one target. */
export interface Sink {
  /**
   * Connects, and looks whether records can be written, before there are any: people who set up a connector learn at once what is wrong. May create what `write` would create. Called
   * until the first write or success, with the same outcomes. Missing where only a write can tell.
   */
  reach?(): Promise<WriteOutcome>
  /** Must settle within some time-out of its own. A rejection counts as 'retry', or as 'blocked' when its code is platformUnsupported. */
  write(records: readonly SinkRecord[]): Promise<WriteOutcome>
  /** No write is under way, and none will follow. */
  close(): Promise<void>
}

/** What a sink may use of the node. */
export interface SinkServices {
  /** Name of the connector. */
  readonly name: string
  /** What ids of records begin with: no other cluster has the same. */
  readonly cluster: string
  readonly clock: Clock
  readonly hashing: Hashing
  readonly logger: Logger
  /** The data directory. */
  readonly disk: Disk
  /** Serializes appends on this node, because two connectors may name the same file. */
  readonly fileAppends: Slots
  /** Clients of object storage. The simulator has none. */
  readonly backends: Backends | undefined
  readonly sql: SourceClients['sqlWriter']
  /** Requests over HTTP, with connections of their own. */
  http(limits: SourceLimits & { readonly answerBytesMax: number; readonly ca?: string | undefined }): ServiceClient
}

/** How many records go into one write, when the connector does not say. */
export interface BatchSize {
  /** 1: never more, whatever the connector says. */
  readonly records: number
  /** So long a batch that is not full waits for more records. */
  readonly waitMs: number
}

/** One value of `type` in a connector. */
export interface SinkType<Settings = unknown> {
  readonly type: string
  /** One sentence for those who choose. */
  readonly summary: string
  /**
   * The keys that a connector of this type has besides the common ones, in snake_case, each with `.describe()`. Parsing gives the settings that `open` gets, so a
   * transform may compile templates. Forms and the documentation are made from this schema.
   */
  readonly schema: z.ZodObject
  /** Keys whose values are shown to nobody, unless they only refer to a secret: `${env:…}`, `${file:…}`. */
  readonly secrets: readonly string[]
  /** Why settings that the schema accepts can never work; each entry begins with its key. */
  defects?(settings: Settings): string[]
  batch(settings: Settings): BatchSize
  /** Connects to nothing: `reach` and the first write do. */
  open(settings: Settings, services: SinkServices): Sink
  /** What the target would be sent for a record, as JSON, for a dry run. Throws a PlatformError when the record can't be sent. */
  preview(settings: Settings, record: SinkRecord): unknown
}

/** Checks at compile time that `open` and `preview` fit the schema. */
export const sinkType = <S extends z.ZodObject>(type: Omit<SinkType<z.output<S>>, 'schema'> & { readonly schema: S }): SinkType =>
  type as unknown as SinkType
