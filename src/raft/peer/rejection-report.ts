// SPDX-License-Identifier: Apache-2.0
// Tells the operator about rejected input from peers: a counter, a rate-limited log line with the remedy, and the alarm `divergence`.
import type { Alarms } from '#base/alarms'
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import { type GroupId, NODE_NONE, type NodeId } from '../core/message.ts'
import type { Rejection } from '../core/validation.ts'

export const REJECTION_LINE = 'rejected input from another node'

/** One line is logged per peer and reason in this time. The alarm outlasts the last rejection by as much. */
const REPORT_MS = 60_000

const CONFLICT_REMEDY =
  'A node has probably voted with a stale, truncated or foreign disk, and acknowledged messages may be lost. This node keeps its data. ' +
  'Copy the data directories, then choose the history to keep and replace the other nodes: docs/operate/recovery.md has the steps'

const EXPLANATIONS: Readonly<Record<Rejection, string>> = {
  malformed: 'sent a malformed Raft message. Check its version and its log',
  secondLeader: `claims to lead a term that has another leader. ${CONFLICT_REMEDY}`,
  conflictingLeader: `leads without entries that are committed on this node. ${CONFLICT_REMEDY}`,
  conflictingFollower: `has committed entries that this leader lacks. ${CONFLICT_REMEDY}`,
  conflictingState: `has a different state than this node after the same log index. ${CONFLICT_REMEDY}`,
  unfoundedLoss: `remembers acknowledged entries that are missing from the history of this node. ${CONFLICT_REMEDY}`,
}

export class RejectionReport {
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #alarms: Pick<Alarms, 'report'> | undefined
  readonly #rejected: Counter
  /** When the last line was logged, by peer and reason. */
  readonly #loggedAtMs = new Map<string, number>()
  #problem: string | undefined
  #rejectedAtMs = 0

  constructor(ports: Pick<Ports, 'clock' | 'logger' | 'metrics'>, alarms: Pick<Alarms, 'report'> | undefined) {
    this.#ports = ports
    this.#alarms = alarms
    this.#rejected = ports.metrics.counter(
      'robustmq_raft_messages_rejected_total',
      'Raft messages of other nodes that were malformed or conflicted with the data of this node.',
    )
  }

  /** The latest rejection and its remedy, while the alarm is raised. */
  get problem(): string | undefined {
    return this.#problem
  }

  add(group: GroupId, peer: NodeId, reason: Rejection): void {
    const nowMs = this.#ports.clock.monotonic()
    this.#rejected.add(1)
    this.#rejectedAtMs = nowMs
    const key = `${peer} ${reason}`
    if (nowMs - (this.#loggedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < REPORT_MS) return
    this.#loggedAtMs.set(key, nowMs)
    this.#problem = `raft group ${group}: ${peer === NODE_NONE ? 'an earlier leader' : `node ${peer}`} ${EXPLANATIONS[reason]}`
    this.#ports.logger.log('error', REJECTION_LINE, { reason, problem: this.#problem })
    this.#alarms?.report('divergence', this.#problem)
  }

  /** Clears the alarm once rejections have stopped and no replica is diverged. */
  tick(groups: readonly { readonly isDiverged: boolean }[]): void {
    if (this.#problem === undefined || this.#ports.clock.monotonic() - this.#rejectedAtMs < REPORT_MS) return
    if (groups.some(({ isDiverged }) => isDiverged)) return
    this.#problem = undefined
    this.#loggedAtMs.clear()
    this.#alarms?.report('divergence', undefined)
  }
}
