// SPDX-License-Identifier: Apache-2.0
// Retention holds: the records that readers still need. A record that a durable reader needs is *owed*, and neither the default limits nor
// low disk space delete it. The needs of other readers only decide what is deleted first when space runs out.
import type { LogId, Position } from './engine-client.ts'

export const READER_KINDS = Object.freeze([
  'session',
  'shared-subscription',
  'connector',
  'dead-letters',
  'link',
  'site',
  'amqp-binding',
  'rocketmq-group',
  'kafka-group',
  /** Stands for the future consumers to whom a Kafka topic's retention is promised. */
  'kafka-topic',
] as const)

/** A reader whose position is stored, and so outlasts its connection and the node. */
export interface DurableReader {
  readonly kind: (typeof READER_KINDS)[number]
  readonly name: string
  /** The arguments of the `robustmq ctl` command that releases its messages. */
  readonly release: readonly string[]
  /** A limit that the user has set, beyond which the reader skips a record. */
  readonly maxAgeMs?: number | undefined
}

export interface RetentionHoldSink {
  /** The reader is owed all matching records except those before its positions in `reached`. A log without a position is owed whole. */
  owe(reader: DurableReader, filter: string, reached: ReadonlyMap<LogId, Position>): void
  /** A record that a durable reader has been sent, and has not acknowledged. */
  oweRecord(log: LogId, position: Position): void
  /** A Kafka group is owed the records of a partition from `offset` on. */
  owePartition(topic: string, index: number, offset: number): void
  /** A connected reader needs the matching records of `log` starting at `from`. */
  behind(filter: string, log: LogId, from: Position): void
  /** `owe` for a reader that is not durable. */
  offline(filter: string, reached: ReadonlyMap<LogId, Position>): void
  /** `oweRecord` for a reader that is not durable. */
  inFlight(log: LogId, position: Position): void
}

export interface CachingHoldSink extends RetentionHoldSink {
  /**
   * Adds the holds that `read` reports. While `inputs` stay the same, the holds of an earlier call may be used instead, for a time that
   * grows with their number. So the inputs must change whenever a hold is added, and need not change when one advances or ends.
   */
  cached(inputs: readonly unknown[], read: (sink: RetentionHoldSink) => Promise<void>): Promise<void>
}

/**
 * Reports every durable reader that was acknowledged before the call, from stored state, wherever it runs. Rejects if it cannot. Records
 * appended after the call starts need not be covered.
 */
export type RetentionHoldSource = (sink: CachingHoldSink) => Promise<void>
