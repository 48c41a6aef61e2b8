// SPDX-License-Identifier: Apache-2.0
// What an engine is given when it is composed.
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogDescription } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { StateMachine } from '#raft'
import type { ArchiveOptions } from '../archive/archiving.ts'
import type { AppendReserve } from '../log/append/append.ts'
import type { ScrubbedPlaces } from '../log/care/scrubber.ts'
import type { TopicLimits } from '../log/care/topic-retention.ts'
import type { PlaceLog } from './care/replica-care.ts'
import type { RoomOptions } from './care/room-keeper.ts'

export interface EngineOptions {
  readonly node: NodeId
  /** Logs of each storage type. */
  readonly stripes: number
  /** Bound of what the memory logs keep, over all of them. */
  readonly memoryBytes: number
  /** Bound of the recent records kept in memory of the rocksdb logs, over all of them, and of the segment logs. */
  readonly tailBytes: number
  /** How long applied batches wait to be written to the store together. Without it as long as a chunk may span, since a write costs as much as several lone messages. */
  readonly lingerMs?: number
  readonly retention: EngineRetention
  /** False on a node without data, which keeps the newest records in memory. True by default. */
  readonly keepsRecords?: boolean
  /** Bytes of stored records verified in the background in a second; 0, the default, for none. */
  readonly scrubRate?: number
  /** Logs that belong to one topic. */
  readonly independentLogsMax: number
  /** The disk that may run short of room; without it nobody looks. */
  readonly room?: RoomOptions
  /** Of an engine that keeps records and takes batches from other nodes. */
  readonly reserve?: AppendReserve | undefined
  /** Absent on a node without data. */
  readonly archives?: ArchiveOptions
  /** Absent for an engine on its own. */
  readonly placeLog?: PlaceLog
  /** What is verified besides; nothing by default. */
  readonly scrubbed?: ScrubbedPlaces
}

export interface EngineRetention {
  /** 0 for no limit. */
  readonly maxAgeMs: number
  /** Over all rocksdb stripes, of the files of the segment stripes, and of each log that belongs to one topic; 0 for no limit. */
  readonly maxBytes: number
  /** Limits of single topics; none by default. */
  readonly topics?: readonly TopicLimits[]
  /** Time between two rounds. */
  readonly intervalMs: number
}

export type EnginePorts = Pick<Ports, 'kv' | 'clock' | 'logger' | 'metrics' | 'crash' | 'probe'>

/** A log whose group is to be created by the composition: durable for rocksdb, in the segments for segment. One in memory gets a `MemoryProposer` instead. */
export interface EngineMachine extends LogDescription {
  readonly machine: StateMachine
}

/** What the engine asks of meta. */
export type EngineMeta = Pick<MetaClient, 'retain' | 'createLog' | 'removeLog' | 'logs'>
