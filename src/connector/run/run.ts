// SPDX-License-Identifier: Apache-2.0
// The common interface of running sink and source connectors.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Ingest } from '#contract/http/ingest'
import type { DegradedState, LastError } from './connector-status.ts'

export interface RunStats {
  readonly trouble: DegradedState | undefined
  readonly lastError: LastError | undefined
  /** The counters start when the connector starts on this node. */
  readonly written: number
  readonly deadLetters: number
  /** Since the last record that was written. Absent for sources. */
  readonly deadLettersInARow?: number
  readonly lost: number
  /** Read and not written yet. */
  readonly buffered: number
  /** Still to be read; messages of other topics in the same logs are counted with them. */
  readonly unread: number
  /** When the oldest message that is not written was stored, ms since 1970. Undefined when there is none. */
  readonly oldestMs: number | undefined
  /** That message is behind an open Kafka transaction, and `oldestMs` is when the connector reached the transaction. */
  readonly isHeld?: boolean
  /** Retention will soon remove messages that were not forwarded. */
  readonly isAtRisk: boolean
}

export interface Run {
  start(): void
  /** Runs pending retries now. */
  wake(): void
  /** Replays one dead letter or all, and resolves with the count. Rejects with conflict during another replay. */
  replay?(id: string | undefined): Promise<number>
  /** Resolves once the run has stopped and its offsets are final. */
  stop(): Promise<void>
  /** The resume offset in each log. All earlier records are finished or filtered out. */
  offsets(): readonly (readonly [LogId, Position])[]
  stats(): RunStats
  /** The request handler of an HTTP source. */
  readonly ingest?: Ingest | undefined
}
