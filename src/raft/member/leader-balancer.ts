// SPDX-License-Identifier: Apache-2.0
// Balances leadership across voters. Each group has a preferred leader derived from its id, so no coordination is needed: any other
// leader transfers to it. A node that may not lead transfers all its groups.

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { GroupId, NodeId } from '../core/message.ts'
import type { GroupStatus, RaftGroup } from '../raft-group.ts'

/** Transfers run one at a time, so publishers wait for at most one log. */
const ROUND_MS = 2_000
/** One transfer per round for this many led groups, which balances thousands of partitions within a minute or two. */
const GROUPS_PER_TRANSFER = 32
/** A new leader keeps the group this long: followers may still be catching up, or an operator may have chosen it. */
const TENURE_MIN_MS = 60_000
/** How long a voter must have been preferred, in sync and without a slow disk before it gets the group. */
const STEADY_MS = 10_000

/** The policy that picks preferred leaders. */
export interface LeaderPolicy {
  /** Candidates in order of preference. Non-voters are skipped. */
  orderOf(group: GroupStatus): readonly NodeId[]
  /** False for a node that is drained or short of disk space. */
  mayLead(node: NodeId): boolean
}

const ROUND_ROBIN: LeaderPolicy = {
  orderOf: ({ id, conf }) => roundRobin(conf.voters, id),
  mayLead: () => true,
}

/** The nodes in ascending order, rotated by the group id. */
export function roundRobin(nodes: readonly NodeId[], group: GroupId): readonly NodeId[] {
  const ascending = [...nodes].sort((a, b) => a - b)
  const first = group % Math.max(1, ascending.length)
  return [...ascending.slice(first), ...ascending.slice(0, first)]
}

/** Balancing state of a group that this node leads. */
interface LedGroup {
  /** The preferred leader in the last round. */
  preferred: NodeId | undefined
  /** The earliest time for a transfer, unless this node may not lead. */
  dueMs: number
  /** The earliest time for any transfer after a failed one, which stalled proposals. */
  retryMs: number
}

export class LeaderBalancer implements Component {
  readonly name = 'leaders'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #node: NodeId
  readonly #groups: () => readonly RaftGroup[]
  #leads: ReadonlyMap<RaftGroup, LedGroup> = new Map()
  readonly #policy: LeaderPolicy
  readonly #isSlowNode: (node: NodeId) => boolean
  readonly #rounds: PeriodicTask

  /** `groups` is read every round, because logs are added and removed. */
  constructor(
    ports: Pick<Ports, 'clock' | 'logger'>,
    node: NodeId,
    groups: () => readonly RaftGroup[],
    policy = ROUND_ROBIN,
    isSlowNode = (_node: NodeId): boolean => false,
  ) {
    this.#ports = ports
    this.#node = node
    this.#groups = groups
    this.#policy = policy
    this.#isSlowNode = isSlowNode
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#round())
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  async #round(): Promise<void> {
    const { clock, logger } = this.#ports
    const nowMs = clock.monotonic()
    const isLeaving = !this.#policy.mayLead(this.#node)
    const led = this.#groups().filter((group) => group.isLeader)
    this.#leads = new Map(
      led.map((group) => [group, this.#leads.get(group) ?? { preferred: undefined, dueMs: nowMs + TENURE_MIN_MS, retryMs: 0 }]),
    )
    const due = [...this.#leads].flatMap(([group, lead]) => {
      const to = this.#transferTarget(group.status(), lead, isLeaving)
      return to === undefined || (group.catchUpBytes > 0 && !isLeaving) ? [] : [{ group, lead, to }]
    })
    let movesLeft = isLeaving ? due.length : Math.ceil(led.length / GROUPS_PER_TRANSFER)
    for (const { group, lead, to } of due) {
      lead.dueMs = nowMs + TENURE_MIN_MS
      try {
        await group.transferLeadership(to)
        if (--movesLeft === 0) return
      } catch (error) {
        if (!isPlatformError(error)) throw error
        lead.retryMs = clock.monotonic() + STEADY_MS
        logger.log('debug', 'leadership transfer failed', { group: group.id, reason: messageOf(error) })
      }
    }
  }

  /** Updates `lead`, and returns the voter to transfer to now, if any. */
  #transferTarget(status: GroupStatus, lead: LedGroup, isLeaving: boolean): NodeId | undefined {
    const { conf } = status
    if (conf.outgoing.length > 0) return undefined
    const absent = [...status.absent, ...conf.voters.filter(this.#isSlowNode)]
    const nowMs = this.#ports.clock.monotonic()
    const order = this.#policy.orderOf(status).filter((node) => conf.voters.includes(node))
    const eligible = order.filter((node) => this.#policy.mayLead(node))
    const preferred = (isLeaving ? eligible.find((node) => !absent.includes(node)) : undefined) ?? eligible[0] ?? order[0]
    if (preferred === undefined) return undefined
    // The preference changed, for example because a node joined, so the minimum tenure no longer applies.
    if (lead.preferred !== undefined && lead.preferred !== preferred) lead.dueMs = nowMs + STEADY_MS
    lead.preferred = preferred
    if (absent.includes(preferred)) lead.dueMs = Math.max(lead.dueMs, nowMs + STEADY_MS)
    return preferred !== this.#node && nowMs >= lead.retryMs && (isLeaving || nowMs >= lead.dueMs) ? preferred : undefined
  }
}
