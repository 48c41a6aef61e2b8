// SPDX-License-Identifier: Apache-2.0
// A connector at work on this node, whichever way its messages go.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Ingest } from '#contract/http/ingest'
import type { LastError, Trouble } from './standing.ts'

export interface RunFigures {
  readonly trouble: Trouble | undefined
  readonly lastError: LastError | undefined
  /** Since the connector runs on this node. */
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
  /** Retention will soon remove messages that were not carried. */
  readonly isAtRisk: boolean
}

export interface Run {
  start(): void
  /** Tries again now what waits to be tried again. */
  wake(): void
  /** Sends the dead letter of a record through the connector again, or all. Resolves with their number; some may be refused again. Rejects with conflict while others are under way. */
  replay?(id: string | undefined): Promise<number>
  /** Resolves when nothing of it runs any more; `places` is final then. */
  stop(): Promise<void>
  /** Where to go on in each log: everything before is written, or was not to be. */
  places(): readonly (readonly [LogId, Position])[]
  figures(): RunFigures
  /** Of a connector that is called. */
  readonly ingest?: Ingest | undefined
}
