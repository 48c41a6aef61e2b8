// SPDX-License-Identifier: Apache-2.0
// What publishers need to know before they append: which topics are refused, and whether an external log's uploads keep up.
import type { LogId } from './engine-client.ts'

/** Shared by all logs of one tenant and archive, on one broker. */
export interface LogIntake {
  /** The batches without an outcome have used up the archive's budget, so its publishers should pause. */
  readonly isFull: boolean
  /** Why the last upload failed, until one succeeds. */
  readonly failure: string | undefined
  /** Why the tenant may store no payload in the archive: it has no grant, or has used up its quota. */
  readonly refusal: string | undefined
  /** Calls `submit` once, just before the next upload, which includes what `submit` appends. A batch can thus grow at no cost in latency. */
  beforeUpload(submit: () => void): void
}

/** The topics that may store nothing more for now, because their unread messages fill a disk. */
export interface RefusedTopics {
  readonly hasAny: boolean
  /** `isPartitioned`: the message would go to the partitions of a Kafka topic. */
  has(topic: string, isPartitioned: boolean): boolean
}

export interface LogIntakes {
  readonly refusedTopics?: RefusedTopics
  /** Undefined for a log that stores its payloads itself. The answer follows the topic settings, so callers must not keep it for long. */
  intakeOf?(log: LogId): LogIntake | undefined
}
