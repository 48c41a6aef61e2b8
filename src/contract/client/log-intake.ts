// SPDX-License-Identifier: Apache-2.0
// What publishers need to know about an external log, whose appends first wait for an upload.
import type { LogId } from './engine-client.ts'

/** Shared by all logs of one archive, on one broker. */
export interface LogIntake {
  /** The batches without an outcome have used up the archive's budget, so its publishers should pause. */
  readonly isFull: boolean
  /** Why the last upload failed, until one succeeds. */
  readonly failure: string | undefined
  /** Calls `submit` once, just before the next upload, which includes what `submit` appends. A batch can thus grow at no cost in latency. */
  beforeUpload(submit: () => void): void
}

export interface LogIntakes {
  /** Undefined for a log that stores its payloads itself. The answer follows the topic settings, so callers must not keep it for long. */
  intakeOf?(log: LogId): LogIntake | undefined
}
