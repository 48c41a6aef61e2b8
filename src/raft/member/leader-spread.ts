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
const ROUND_MS = 10_000
/** Of so many groups that are led here one moves in a round: thousands of partitions are spread in minutes, too. */
const GROUPS_OF_MOVE = 32
/** A leader stays for so long: after an election the others may still be busy catching up. */
const STAY_MS = 60_000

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

export class LeaderSpread implements Component {
  readonly name = 'leaders'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #node: NodeId
  readonly #groups: () => readonly RaftGroup[]
  /** Since when this node leads a group. */
  #ledSinceMs: ReadonlyMap<RaftGroup, number> = new Map()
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
    const nowMs = this.#ports.clock.monotonic()
    const led = this.#groups().filter((group) => group.leads)
    const ledSinceMs = new Map(led.map((group) => [group, this.#ledSinceMs.get(group) ?? nowMs]))
    this.#ledSinceMs = ledSinceMs
    const isLeaving = !this.#places.mayLead(this.#node)
    let movesLeft = Math.ceil(led.length / GROUPS_OF_MOVE)
    for (const [group, sinceMs] of ledSinceMs) {
      const to = this.#preferredLeader(group)
      if (to === undefined || to === this.#node || (nowMs - sinceMs < STAY_MS && !isLeaving)) continue
      ledSinceMs.set(group, nowMs)
      try {
        await group.transferLeadership(to)
        if (!isLeaving && --movesLeft === 0) return
      } catch (error) {
        // It is away, or behind: the next round after its stay tries again.
        if (!isPlatformError(error)) throw error
        this.#ports.logger.log('debug', 'a group stays with its leader', { group: group.id, reason: messageOf(error) })
      }
    }
  }

  /** Undefined while the membership changes. */
  #preferredLeader(group: RaftGroup): NodeId | undefined {
    const status = group.status()
    const { voters, outgoing } = status.conf
    if (outgoing.length > 0) return undefined
    const order = this.#places.orderOf(status).filter((node) => voters.includes(node))
    return order.find((node) => this.#places.mayLead(node)) ?? order[0]
  }
}
