// SPDX-License-Identifier: Apache-2.0
// Online splits raise the number of data groups, offset groups or stripes. The operator's request is a row in the root group, and a
// driver calls the kind's splitter until the request is met. Groups split one at a time, and there is no rollback.

export const SPLIT_KINDS = ['data', 'offset', 'stripes'] as const
export type SplitKind = (typeof SPLIT_KINDS)[number]

export const SPLIT_GROUPS_MAX = 256

export interface SplitRequest {
  readonly kind: SplitKind
  /** The number of groups afterwards. */
  readonly to: number
  /** Accepts that Kafka views and RocketMQ FIFO groups lose their order across the split. */
  readonly force: boolean
}

/** The division of one group. */
export interface SplitStep {
  /** Raft group ids. */
  readonly parent: number
  readonly child: number
  readonly phase: string
  /** Rows moved so far, if the phase moves any. */
  readonly movedRows?: number | undefined
}

export interface SplitProgress {
  /** The number of groups whose split is complete, including the initial ones. */
  readonly groups: number
  readonly step?: SplitStep | undefined
}

/** Splits the groups of one kind. Its phases are replicated, so a splitter on any eligible node resumes them. */
export interface GroupSplitter {
  /** Whether this node should call `advance` now. Safety does not depend on only one node doing so. */
  drivesHere(): boolean
  /** Works on every node. */
  progress(): Promise<SplitProgress>
  /** Why the request cannot start, for reasons that are specific to the kind. Works on every node. */
  refusal(request: SplitRequest): Promise<string | undefined>
  /** Performs the next bounded, idempotent step, and resolves to true once the request is met and no group is half split. A failed step is retried. */
  advance(request: SplitRequest): Promise<boolean>
}
