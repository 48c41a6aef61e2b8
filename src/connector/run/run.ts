// SPDX-License-Identifier: Apache-2.0
// The common interface of running sink and source connectors.

import type { LogId, Position } from '#contract/client/engine-client'
import type { Mirror } from '#contract/client/kafka-mirror'
import type { MessagePlace, ReaderState } from '#contract/client/message-readers'
import type { Ingest } from '#contract/http/ingest'
import type { LinkState } from '../link/link-state.ts'
import type { TableProgress } from './batch-journal.ts'
import type { DegradedState, LastError } from './connector-status.ts'
import type { Totals } from './progress-store.ts'

export interface RunStats {
  readonly trouble: DegradedState | undefined
  readonly lastError: LastError | undefined
  /** The counters start when the connector starts on this node. */
  readonly written: number
  readonly deadLetters: number
  /** Since the last record that was written. Absent for sources. */
  readonly deadLettersInARow?: number
  readonly lost: number
  /** When a source last acknowledged a message that it could not store. */
  readonly lostAtMs?: number | undefined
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

export interface LinkProgress {
  readonly isConnected: boolean
  /** When retention last removed unsent messages on either side, if it has during this run. */
  readonly lostAtMs: number | undefined
  state(): LinkState
  /** A result of `state` is durable now. */
  saved(state: LinkState): void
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
  /** Absent for bridges and links, which have no expressions. */
  accounts?(): Pick<Totals, 'inputs' | 'whereErrors'>
  /** For a run without `accounts`: changes whenever it has finished a matching record, even by skipping it. */
  finishedCount?(): number
  /** Absent for a source. Undefined if the run does not read the message's topic. */
  stateOf?(place: MessagePlace): ReaderState | undefined
  /** The request handler of an HTTP source. */
  readonly ingest?: Ingest | undefined
  readonly mirror?: Mirror
  /** Set for a link, whose state is saved with the progress. */
  readonly link?: LinkProgress
  /** Set for a table. It is saved together with the offsets. */
  readonly table?: TableProgress | undefined
  /** The run only had to repeat a table's open batch, and has done so. */
  readonly isFinished?: boolean
}
