// SPDX-License-Identifier: Apache-2.0
// Sees to it that the voters share the work of leading. Each group has a voter that should lead it, by its id, so that nobody has to be asked; whoever leads in its place hands over.
// A node that is not to lead gives all of it away.
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import { Rounds } from '#base/pace/rounds'
import type { Ports } from '#base/port/ports'
import type { GroupId, NodeId } from '../core/message.ts'
import type { GroupStatus, RaftGroup } from '../raft-group.ts'

/** One group at a time, so that what is published waits for one log at most. */
const ROUND_MS = 2_000
/** Of so many groups that are led here one moves in a round: thousands of partitions are spread in a minute or two. */
const GROUPS_OF_MOVE = 32
/** A new leader stays for so long: after an election the others may still be busy catching up, and an operator may have chosen it. */
const STAY_MS = 60_000
/** The voter that should lead takes over when it has had that place, and has kept up with the log, for so long. */
const STEADY_MS = 10_000

/** Who is to lead what. */
export interface LeaderPlaces {
  /** The best first. Nodes that do not vote in the group are passed over. */
  orderOf(group: GroupStatus): readonly NodeId[]
  /** False for a node that is drained, or has no room. */
  mayLead(node: NodeId): boolean
}

const IN_TURN: LeaderPlaces = {
  orderOf: ({ id, conf }) => inTurn(conf.voters, id),
  mayLead: () => true,
}

/** The nodes in ascending order, beginning with another one for each group. */
export function inTurn(nodes: readonly NodeId[], group: GroupId): readonly NodeId[] {
  const ascending = [...nodes].sort((a, b) => a - b)
  const first = group % Math.max(1, ascending.length)
  return [...ascending.slice(first), ...ascending.slice(0, first)]
}

/** Of a group that is led here. */
interface Lead {
  /** The voter that should lead, when that was last known. */
  heir: NodeId | undefined
  /** No hand-over before this time, unless this node is not to lead. */
  dueMs: number
  /** No hand-over at all before this time: the last one has failed, and proposals have waited for it. */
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

  /** `groups` are those of now: logs come and go. */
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
        logger.log('debug', 'a group stays with its leader', { group: group.id, reason: messageOf(error) })
      }
    }
  }

  /** Brings `lead` up to date. Returns the voter that is to take over now, if there is one. */
  #heirDue(status: GroupStatus, lead: Lead, isLeaving: boolean): NodeId | undefined {
    const { conf, absent } = status
    if (conf.outgoing.length > 0) return undefined
    const nowMs = this.#ports.clock.monotonic()
    const order = this.#places.orderOf(status).filter((node) => conf.voters.includes(node))
    const able = order.filter((node) => this.#places.mayLead(node))
    const heir = (isLeaving ? able.find((node) => !absent.includes(node)) : undefined) ?? able[0] ?? order[0]
    if (heir === undefined) return undefined
    // The places have changed, as when a node has joined: whatever made this node the leader is no reason to stay.
    if (lead.heir !== undefined && lead.heir !== heir) lead.dueMs = nowMs + STEADY_MS
    lead.heir = heir
    if (absent.includes(heir)) lead.dueMs = Math.max(lead.dueMs, nowMs + STEADY_MS)
    return heir !== this.#node && nowMs >= lead.retryMs && (isLeaving || nowMs >= lead.dueMs) ? heir : undefined
  }
}
