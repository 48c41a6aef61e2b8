// SPDX-License-Identifier: Apache-2.0
// A rescue copies one object from a backup into the running cluster. A child process restores the backup, and each kind of object has a
// half in both processes: one reads the restored copy, and the other writes to the cluster.
import { RESCUED_PREFIX } from '../record/copy-origin.ts'
import type { LogId } from './engine-client.ts'
import type { Move } from './move.ts'
import type { QueueId } from './queue-client.ts'

/** A backup file is uploaded in parts of this size. */
export const RESCUE_PART_BYTES = 1024 * 1024

export interface RescueRequest {
  readonly kind: 'queue' | 'kafka-topic' | 'topic'
  /** The object's name in the backup, or a filter of MQTT topics. */
  readonly name: string
  /** Set for a queue. */
  readonly vhost: string | undefined
  /** Another name for the copy, or a prefix for MQTT topics. */
  readonly as: string | undefined
  readonly isMerge: boolean
}

/** The name of the copy, or the filter of its topics. */
export const targetOf = ({ kind, name, as }: RescueRequest): string => (kind === 'topic' ? (as ?? RESCUED_PREFIX) + name : (as ?? name))

export interface UnsettledMessage {
  readonly headers: Buffer
  readonly payload: Buffer
  /** A dead letter that no target has taken yet. */
  readonly isDiscarded: boolean
}

/** The queues of a restored copy have no leaders, so `QueueClient` cannot read them. */
export interface RestoredQueues {
  /** Ready, leased and discarded messages, in the order in which to enqueue them. */
  messagesOf(queue: QueueId): AsyncIterable<UnsettledMessage>
}

/** The entry of a cluster table that defines an object. */
export interface DefiningRow {
  readonly table: string
  readonly key: string
  /** The member that tells apart the objects that have had this name. */
  readonly idMember: string
  /** That of the object which has the name now. */
  readonly liveId: string | number | undefined
}

/**
 * Runs in the child, on a protocol that is constructed but not started. Only the metadata, the engine and the topic settings run there,
 * so nothing changes the copy. A kind adds its own methods, which must be asynchronous. Their arguments and results are cloned, and a
 * PlatformError keeps its code.
 */
export interface RescueSource {
  /** Called first. Loads what the other methods need, and what retention needs to know of the object. */
  open(queues: RestoredQueues): Promise<void>
  /** The logs to restore; all others are empty. Undefined if the backup has no such object. The logs may all be empty during this call. */
  logsOf(request: RescueRequest): Promise<readonly LogId[] | undefined>
}

export interface Rescue<Source> {
  readonly request: RescueRequest
  readonly source: Source
  /** The time of the backup. */
  readonly takenAtMs: number
  /** A random number of 48 bits, which an interrupted rescue keeps when it is resumed. */
  readonly id: number
  /** What the interrupted attempt has passed to `save`. Undefined for a new rescue, and if that attempt had saved nothing. */
  readonly saved: unknown
  /** Stores a small JSON value until the rescue is complete. Only `copy` may call it. */
  save(state: unknown): Promise<void>
}

export interface PreparedRescue {
  /** The number of messages, and the disk space that one replica of them takes. */
  readonly total: number
  readonly bytes: number
  /** What the operator should know, such as a binding that cannot be restored. */
  readonly notes: readonly string[]
  /**
   * Creates the target, copies, and finishes. Reports with `move.onMoved`, also what an earlier attempt has stored. Returns early once
   * `move.isInterrupted`, and the rescue then stays unfinished, as it does after a PlatformError.
   */
  copy(move: Move): Promise<void>
}

export interface RescueKind<Source extends RescueSource = RescueSource> {
  readonly kind: RescueRequest['kind']
  readonly source: Source
  /** Lets the rescue find the last point before a deletion. Undefined if the metadata does not know such objects. */
  rowOf(request: RescueRequest): Promise<DefiningRow | undefined>
  /**
   * Runs before anything is restored, and again before `prepare`. Rejects with conflict if the target's name is taken, and with invalid
   * for a bad name or option. `unfinished` is given if the same command was interrupted. Resolves with whether its target still exists,
   * so that the rescue is resumed.
   */
  checkTarget(request: RescueRequest, unfinished: Pick<Rescue<Source>, 'id' | 'saved'> | undefined): Promise<boolean>
  /** Writes nothing, because a dry run ends here. Rejects if the object cannot be rescued. */
  prepare(rescue: Rescue<Source>): Promise<PreparedRescue>
}
