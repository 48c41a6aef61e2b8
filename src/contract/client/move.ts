// SPDX-License-Identifier: Apache-2.0
// A move of messages that an operator has started. The broker tracks it, and a protocol's mover does the work.

export const MOVE_KINDS = ['amqp-queue', 'amqp-dead-letters', 'rocketmq-dead-letters'] as const
export const MOVE_STATES = ['running', 'done', 'stopped', 'cancelled'] as const

export interface MovePlan {
  readonly kind: (typeof MOVE_KINDS)[number]
  readonly vhost?: string | undefined
  /** A queue, or a RocketMQ group. */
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
  /** The messages are stored at their target. */
  onMoved(count: number): void
  /** The messages stay where they are. The first reason is kept. */
  onSkipped(count: number, reason: string): void
  /** Waits before a retry. Resolves with false if the mover should give up instead. */
  mayRetry(target: 'full' | 'unavailable'): Promise<boolean>
  stop(problem: string): void
}
