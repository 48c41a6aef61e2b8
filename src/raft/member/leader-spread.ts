// SPDX-License-Identifier: Apache-2.0
// Balances leadership across voters. Each group has a preferred leader derived from its id, so no coordination is needed: any other
// leader transfers to it. A node that may not lead transfers all its groups.
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import { Rounds } from '#base/pace/rounds'
import type { Ports } from '#base/port/ports'
import type { GroupId, NodeId } from '../core/message.ts'
import type { GroupStatus, RaftGroup } from '../raft-group.ts'

/** Transfers run one at a time, so publishers wait for at most one log. */
const ROUND_MS = 2_000
/** One transfer per round for this many led groups, which balances thousands of partitions within a minute or two. */
const GROUPS_OF_MOVE = 32
/** A new leader keeps the group this long: followers may still be catching up, or an operator may have chosen it. */
const STAY_MS = 60_000
/** How long a voter must have been preferred and in sync before it gets the group. */
const STEADY_MS = 10_000

/** The policy that picks preferred leaders. */
export interface LeaderPlaces {
  /** Candidates in order of preference. Non-voters are skipped. */
  orderOf(group: GroupStatus): readonly NodeId[]
  /** False for a node that is drained or short of disk space. */
  mayLead(node: NodeId): boolean
}

const IN_TURN: LeaderPlaces = {
  orderOf: ({ id, conf }) => inTurn(conf.voters, id),
  mayLead: () => true,
}

/** The nodes in ascending order, rotated by the group id. */
export function inTurn(nodes: readonly NodeId[], group: GroupId): readonly NodeId[] {
  const ascending = [...nodes].sort((a, b) => a - b)
  const first = group % Math.max(1, ascending.length)
  return [...ascending.slice(first), ...ascending.slice(0, first)]
}

/** Balancing state of a group that this node leads. */
interface Lead {
  /** The preferred leader in the last round. */
  heir: NodeId | undefined
  /** The earliest time for a transfer, unless this node may not lead. */
  dueMs: number
  /** The earliest time for any transfer after a failed one, which stalled proposals. */
  retryMs: number
}

export class LeaderSpread implements Component {
  readonly name = 'leaders'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #node: NodeId
  readonly #groups: () => readonly RaftGroup[]
  #leads: ReadonlyMap<RaftGroup, Lead> = new Map()
  readonly #places: LeaderPlaces
  readonly #rounds: Rounds

  /** `groups` is read every round, because logs are added and removed. */
  constructor(ports: Pick<Ports, 'clock' | 'logger'>, node: NodeId, groups: () => readonly RaftGroup[], places = IN_TURN) {
    this.#ports = ports
    this.#node = node
    this.#groups = groups
    this.#places = places
    this.#rounds = new Rounds(ports.clock, ROUND_MS, () => this.#round())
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
    const isLeaving = !this.#places.mayLead(this.#node)
    const led = this.#groups().filter((group) => group.leads)
    this.#leads = new Map(led.map((group) => [group, this.#leads.get(group) ?? { heir: undefined, dueMs: nowMs + STAY_MS, retryMs: 0 }]))
    const due = [...this.#leads].flatMap(([group, lead]) => {
      const to = this.#heirDue(group.status(), lead, isLeaving)
      return to === undefined ? [] : [{ group, lead, to }]
    })
    let movesLeft = isLeaving ? due.length : Math.ceil(led.length / GROUPS_OF_MOVE)
    for (const { group, lead, to } of due) {
      lead.dueMs = nowMs + STAY_MS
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
  #heirDue(status: GroupStatus, lead: Lead, isLeaving: boolean): NodeId | undefined {
    const { conf, absent } = status
    if (conf.outgoing.length > 0) return undefined
    const nowMs = this.#ports.clock.monotonic()
    const order = this.#places.orderOf(status).filter((node) => conf.voters.includes(node))
    const able = order.filter((node) => this.#places.mayLead(node))
    const heir = (isLeaving ? able.find((node) => !absent.includes(node)) : undefined) ?? able[0] ?? order[0]
    if (heir === undefined) return undefined
    // The preference changed, for example because a node joined, so the minimum tenure no longer applies.
    if (lead.heir !== undefined && lead.heir !== heir) lead.dueMs = nowMs + STEADY_MS
    lead.heir = heir
    if (absent.includes(heir)) lead.dueMs = Math.max(lead.dueMs, nowMs + STEADY_MS)
    return heir !== this.#node && nowMs >= lead.retryMs && (isLeaving || nowMs >= lead.dueMs) ? heir : undefined
  }
}
