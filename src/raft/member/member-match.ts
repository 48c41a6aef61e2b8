// SPDX-License-Identifier: Apache-2.0
// Sees to the members of groups that no operator changes: the leader of each brings in who is missing, lets go who has left, and gives votes to those who are to have them.
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import { Rounds } from '#base/pace/rounds'
import type { Ports } from '#base/port/ports'
import type { ConfChange, ConfOperation } from '../core/conf-change.ts'
import type { ConfState, GroupId, LogIndex, NodeId } from '../core/message.ts'
import type { RaftGroup } from '../raft-group.ts'
import { ALL_WHOLE, holdingTowards, type ReplicaHolding, type ReplicaHoldings } from './holding-match.ts'

const ROUND_MS = 1_000
/** Groups that are changed at a time: their writes share fsyncs. */
const CHANGES_MAX = 16

/** Who is to have a group. */
export interface GroupPlaces {
  /** Those who may vote, the best first. */
  readonly candidates: readonly NodeId[]
  /** So many of them are to vote. */
  readonly votesMax: number
  /** Those who are to have a replica in any case. */
  readonly followers: readonly NodeId[]
  /** Those who are to have all that the state machines keep, and those for whom the newest is enough. Without these lists all have everything. */
  readonly keepers?: readonly NodeId[]
  readonly others?: readonly NodeId[]
  /** The nodes in `others` that will never be needed as full replicas, and so get no grace period. */
  readonly alwaysPartial?: readonly NodeId[]
}

export interface MatchTarget extends GroupPlaces {
  readonly leader: NodeId
  /** Whether a replica is there, has caught up, and has all that the state machines keep. */
  readonly isReady: (node: NodeId) => boolean
}

export interface MemberMatchOptions {
  readonly groups: () => readonly RaftGroup[]
  /** Undefined while it is not known who belongs to the cluster. */
  readonly placesOf: (group: GroupId) => GroupPlaces | undefined
  readonly holdings?: ReplicaHoldings
  /** A replica that is whole, and need not be, stays so for this time. */
  readonly spareAfterMs?: number | undefined
}

const SPARE_AFTER_MS = 60_000

export class MemberMatch implements Component {
  readonly name = 'members of logs'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #options: MemberMatchOptions
  readonly #holdings: ReplicaHoldings
  /** What was committed in the round before, of groups that are led here. */
  #committed = new Map<GroupId, LogIndex>()
  /** Since when replicas are whole that need not be: by group and node. */
  #spareSinceMs = new Map<string, number>()
  /** What was proposed last may be anywhere up to this entry: before that is applied, nobody knows how the group stands. */
  readonly #unsettled = new Map<GroupId, LogIndex>()
  readonly #rounds: Rounds

  constructor(ports: Pick<Ports, 'clock' | 'logger'>, options: MemberMatchOptions) {
    this.#ports = ports
    this.#options = options
    this.#holdings = options.holdings ?? ALL_WHOLE
    this.#rounds = new Rounds(ports.clock, ROUND_MS, () => this.#round())
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  async #round(): Promise<void> {
    const committed = new Map<GroupId, LogIndex>()
    const spareSinceMs = new Map<string, number>()
    const changing: RaftGroup[] = []
    for (const group of this.#options.groups()) {
      if (!group.leads) {
        this.#unsettled.delete(group.id)
        continue
      }
      const { id, commit } = group.status()
      // Who has all of a second ago keeps up, however much is written.
      committed.set(id, this.#committed.get(id) ?? commit)
      this.#noteSpare(group, spareSinceMs)
      changing.push(group)
    }
    this.#committed = committed
    this.#spareSinceMs = spareSinceMs
    while (changing.length > 0 && this.#rounds.isRunning)
      await Promise.all(changing.splice(0, CHANGES_MAX).map((group) => this.#change(group)))
    for (const group of this.#options.groups()) if (committed.has(group.id)) committed.set(group.id, group.status().commit)
  }

  #noteSpare({ id }: RaftGroup, sinceMs: Map<string, number>): void {
    if (!this.#holdings.areKnown()) return
    for (const node of this.#options.placesOf(id)?.others ?? []) {
      const key = `${id} ${node}`
      sinceMs.set(key, this.#spareSinceMs.get(key) ?? this.#ports.clock.monotonic())
    }
  }

  /** One step, decided and proposed in one turn: nothing else that this replica has proposed is open. */
  async #change(group: RaftGroup): Promise<void> {
    const { id, applied, conf, leader } = group.status()
    const places = this.#options.placesOf(id)
    if (!group.leads || places === undefined || applied < (this.#unsettled.get(id) ?? 0)) return
    const index = this.#committed.get(id) ?? applied
    const areKnown = this.#holdings.areKnown()
    const holdingOf = (node: NodeId): ReplicaHolding => (areKnown ? this.#holdings.of(id, node) : 'whole')
    const isReady = (node: NodeId): boolean => node === leader || (group.follows(node, index) && holdingOf(node) === 'whole')
    const { keepers = [], others = [], alwaysPartial = [] } = places
    const isPastGrace = (node: NodeId): boolean =>
      this.#ports.clock.monotonic() - (this.#spareSinceMs.get(`${id} ${node}`) ?? Number.POSITIVE_INFINITY) >=
      (this.#options.spareAfterMs ?? SPARE_AFTER_MS)
    const isSpare = (node: NodeId): boolean => group.follows(node, index) && (alwaysPartial.includes(node) || isPastGrace(node))
    const step = areKnown ? holdingTowards(conf, { keepers, others, holdingOf, isReady, isSpare }) : undefined
    const change = step === undefined ? changeTowards(conf, { ...places, leader, isReady }) : []
    if (step === undefined && change.length === 0) return
    try {
      if (step === undefined) await group.changeMembers(change)
      else {
        await this.#holdings.set(id, step.node, step.holding)
        this.#ports.logger.log('info', TOLD[step.holding], { group: id, node: step.node })
      }
    } catch (error) {
      // Another change is under way, or another node leads by now: the next round looks again.
      if (!isPlatformError(error)) throw error
      this.#unsettled.set(id, group.status().lastIndex)
      this.#ports.logger.log('debug', 'the members of a group stay for now', { group: id, reason: messageOf(error) })
    }
  }
}

const TOLD = Object.freeze({
  newest: 'a replica lets go of the older records: enough others have them',
  filling: 'a replica is to get the older records, so that it may vote',
})

/**
 * The next step on the way there. Who is new learns first, and votes once it has caught up. Votes are taken away only while those that remain can decide without them. The leader keeps its vote
 * until another one leads, and a voter that is to go until there is one in its place.
 */
export function changeTowards(conf: ConfState, { candidates, votesMax, followers, leader, isReady }: MatchTarget): ConfChange {
  if (candidates.length === 0 || conf.outgoing.length > 0) return []
  const votes = Math.min(votesMax, candidates.length)
  const wanted = candidates.slice(0, votes)
  const members = [...new Set([...wanted, ...followers])]
  const missing = members.filter((node) => !conf.voters.includes(node) && !conf.learners.includes(node))
  if (missing.length > 0) return operations('addLearner', missing)
  const staying = conf.voters.filter((node) => candidates.includes(node))
  const heirs = conf.learners.filter((node) => candidates.includes(node) && isReady(node))
  // The first of those who are wanted is to lead: it votes also while a leader that is to go takes up a place.
  const rank = (node: NodeId): number => (node === leader ? 0 : node === wanted[0] ? 1 : wanted.includes(node) ? 2 : isReady(node) ? 3 : 4)
  const lasting = [...staying, ...heirs].sort((a, b) => rank(a) - rank(b)).slice(0, votes)
  const leaving = conf.voters.filter((node) => !candidates.includes(node) && isReady(node))
  let next = [...lasting, ...leaving].slice(0, votes)
  // Of two voters either one stops the other, so the second comes with the third.
  if (next.length === 2 && staying.length === 1 && votes > 2) next = staying
  const added = operations(
    'addVoter',
    next.filter((node) => !conf.voters.includes(node)),
  )
  // Somebody must remain who knows what was committed: the last old voter goes when the new ones have a vote.
  if (staying.length === 0 || next.filter(isReady).length <= next.length / 2) return added
  const demoted = conf.voters.filter((node) => members.includes(node) && !next.includes(node))
  const gone = [...conf.voters, ...conf.learners].filter((node) => !members.includes(node) && !next.includes(node))
  return [...added, ...operations('addLearner', demoted), ...operations('remove', gone)]
}

const operations = (kind: ConfOperation['kind'], nodes: readonly NodeId[]): ConfChange => nodes.map((node) => ({ kind, node }))
