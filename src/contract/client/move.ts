// SPDX-License-Identifier: Apache-2.0
// A move of messages that an operator has started. The broker tracks it, and a protocol's mover does the work.

export const MOVE_KINDS = ['amqp-queue', 'amqp-dead-letters', 'rocketmq-dead-letters', 'rescue'] as const
export const MOVE_STATES = ['running', 'done', 'stopped', 'cancelled'] as const

/** What a rescue learns while it runs. */
export interface RescueState {
  /** Equal for the rescues that resume each other. */
  readonly identity?: string | undefined
  /** The point or file. */
  readonly source?: string | undefined
  /** What it does before it copies. */
  readonly step?: string | undefined
  readonly notes?: readonly string[] | undefined
  /** It has begun to write. */
  readonly isResumable?: boolean | undefined
}

export interface MovePlan extends RescueState {
  readonly kind: (typeof MOVE_KINDS)[number]
  readonly vhost?: string | undefined
  /** A queue, a RocketMQ group, or the object of a rescue. */
  readonly from: string
  /** Absent for dead letters, each of which has its own target. */
  readonly to?: string | undefined
  /** The most messages that will be moved. */
  readonly total: number
  readonly startedBy: string
}

export interface MoveReport extends MovePlan {
  readonly id: string
  readonly state: (typeof MOVE_STATES)[number]
  readonly startedMs: number
  readonly moved: number
  readonly skipped: number
  readonly problem?: string | undefined
}

/** What a mover reports to, and asks whether to go on. */
export interface Move {
  readonly id: string
  readonly plan: MovePlan
  readonly report: MoveReport
  /** How many more messages the mover may take. 0 once the move is stopped or cancelled. */
  readonly remaining: number
  /** The move is stopped or cancelled. */
  readonly isInterrupted: boolean
  /** A new `total` starts the counts again. */
  update(changes: RescueState & Partial<Pick<MovePlan, 'total'>>): void
  /** The messages are stored at their target. */
  onMoved(count: number): void
  /** The messages stay where they are. The first reason is kept. */
  onSkipped(count: number, reason: string): void
  /** Waits before a retry. Resolves with false if the mover should give up instead. */
  mayRetry(target: 'full' | 'unavailable'): Promise<boolean>
  stop(problem: string): void
}
