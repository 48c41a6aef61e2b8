// SPDX-License-Identifier: Apache-2.0
// Logs that are partitions of a topic, and what else is asked by those who address a log by itself, as Kafka's clients do. They append to it and read it through the EngineClient.
import type { Sliced } from '#base/pace/slicer'
import type { RecordBatch } from '../record/record-batch.ts'
import type { LogId, PartitionName, Position } from './engine-client.ts'

/** How much of a partition is kept. Neither the limits of the node nor those of `[[topic]]` tables apply. */
export interface PartitionKeeping {
  /** 0 for no limit. */
  readonly maxAgeMs: number
  /** 0 for no limit. */
  readonly maxBytes: number
  /** There when only the latest message of each key has to be kept. */
  readonly compaction?: Compaction | undefined
}

export interface Compaction {
  /** Younger messages stay. */
  readonly lagMinMs: number
  /** A log is compacted when a message that has come since the last time is older than this, however little has come. No limit by default. */
  readonly lagMaxMs?: number
  /** A tombstone, a message without a value, says that its key is gone. It stays so long after the messages before it have gone. */
  readonly tombstoneMs: number
  /** A log is compacted when at least this part of its bytes has come since the last time; from 0 to 1. */
  readonly dirtyRatioMin: number
}

/** Which nodes have a log, as this node knows. */
export interface LogPlace {
  /** Undefined while none is known. */
  readonly leader: number | undefined
  /** Those that vote. */
  readonly replicas: readonly number[]
}

/** The last packed record that a producer with an id has appended to a log. */
export interface LastProduced {
  readonly producer: number
  readonly epoch: number
  /** Of the last message in it. */
  readonly sequence: number
  readonly appendTimeMs: number
}

/** The key of a message, `bytes[start, end)`. Holds only during the call that it is given to. */
export interface MessageKey {
  readonly bytes: Buffer
  readonly start: number
  readonly end: number
}

/** Whether a message stays. `delta` is its distance to the position of its packed record; `key` is undefined for none. */
export type KeepsMessage = (delta: number, key: MessageKey | undefined, isTombstone: boolean) => boolean

/** What is left of a packed record: all of it, nothing, or a payload with some of its messages, each at its own position. */
export type Remainder = 'all' | 'none' | { readonly payload: Buffer; readonly newestMs: number }

/** The messages of a packed record at positions in [from, to), in batches small enough to deliver without a pause. */
export interface Unpacked {
  readonly from: Position
  readonly to: Position
  /** They have the base position, time and term of the packed record. */
  readonly batches: readonly RecordBatch[]
}

/** The messages of a packed record, as the logs have to know them. The protocol whose format it is says so. */
export interface PackedFormat {
  /**
   * Unpacks a range that includes `position` from a batch that is one packed record: the whole record, unless it is unusually large. Unreadable messages are
   * left out, counted and logged.
   */
  unpack(log: LogId, batch: RecordBatch, position: Position): Sliced<Unpacked>
  /** Asks `keeps` about each message in the payload of a packed record, in order. Of a payload that can't be read, all is left. */
  thin(payload: Buffer, keeps: KeepsMessage): Sliced<Remainder>
}

export interface PartitionClient {
  /** Undefined while this node knows no log of the partition: nothing was appended to it yet. */
  find(partition: PartitionName): LogId | undefined
  /**
   * Resolves with the log of the partition when this node can append to it; makes it when there is none. `replicas`: 1, 3 or 5, undefined for the usual number. Rejects with
   * a code that may be retried.
   */
  create(partition: PartitionName, replicas: number | undefined): Promise<LogId>
  /** Removes the log of the partition with all that is in it, on all nodes. Does nothing when there is none. */
  remove(partition: PartitionName): Promise<void>
  /** Asked in each round of retention. Of a partition for which it answers undefined, and of all before this is called, everything is kept. */
  keepBy(keeping: (partition: PartitionName) => PartitionKeeping | undefined): void
  /** Of any log that is stored. */
  placeOf(log: LogId): LogPlace
  /** About how many bytes a log that is a partition takes on the disk of this node. */
  bytesOf(log: LogId): number
  /** One for each producer that the log remembers, as this node knows. */
  producersOf(log: LogId): readonly LastProduced[]
  /** Resolves when this node knows all logs that there were at the call, and has all that was committed to these `logs` before. Rejects with notReady when it can't tell within a few seconds. */
  catchUp(logs: readonly LogId[]): Promise<void>
  /** `grown` is called, synchronously, whenever a log that is stored has got records or was removed. Once. */
  follow(grown: (log: LogId) => void): void
  /** Gives up the records of a partition before `position`, which is not past its end, on all replicas. Resolves when that is committed and holds here. */
  trim(log: LogId, position: Position): Promise<void>
  /** First position of the first packed record whose `newestMs` is not before `timeMs`; undefined when there is none. For Infinity, of the first one with the highest `newestMs`. */
  packedAt(log: LogId, timeMs: number): Promise<Position | undefined>
  /** Position after the last record that is kept and whose topic matches, exactly; undefined when there is none. Cheap when it is asked again. */
  endOfMatching(log: LogId, filter: string): Promise<Position | undefined>
}
