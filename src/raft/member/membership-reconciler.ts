// SPDX-License-Identifier: Apache-2.0
// Reconciles the membership of automatically managed groups with their placement. Each group's leader adds missing replicas, removes
// departed ones, and promotes or demotes voters.

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { ConfChange, ConfOperation } from '../core/conf-change.ts'
import type { ConfState, GroupId, LogIndex, NodeId } from '../core/message.ts'
import type { RaftGroup } from '../raft-group.ts'
import { ALL_FULL, nextModeChange, type ReplicaMode, type ReplicaModes } from './replica-modes.ts'

const ROUND_MS = 1_000
/** Groups changed concurrently, so that their writes share fsyncs. */
const CHANGES_MAX = 16

/** The desired replicas of a group. */
export interface GroupPlacement {
  /** Eligible voters, in order of preference. */
  readonly candidates: readonly NodeId[]
  /** The desired number of voters. */
  readonly votesMax: number
  /** Nodes that need a replica even if they do not vote. */
  readonly followers: readonly NodeId[]
  /** Nodes that should keep all records, and those that need only recent ones. Without these lists every replica is full. */
  readonly fullReplicas?: readonly NodeId[]
  readonly partialReplicas?: readonly NodeId[]
  /** The nodes in `partialReplicas` that will never be needed as full replicas, and so get no grace period. */
  readonly alwaysPartial?: readonly NodeId[]
}

export interface MembershipTarget extends GroupPlacement {
  readonly leader: NodeId
  /** Whether a replica is reachable, caught up and full. */
  readonly isReady: (node: NodeId) => boolean
}

export interface MembershipReconcilerOptions {
  readonly groups: () => readonly RaftGroup[]
  /** Undefined while the cluster's membership is unknown. */
  readonly placementOf: (group: GroupId) => GroupPlacement | undefined
  readonly modes?: ReplicaModes
  /** The grace period before a surplus full replica becomes partial. */
  readonly spareAfterMs?: number | undefined
}

const SPARE_AFTER_MS = 60_000

export class MembershipReconciler implements Component {
  readonly name = 'members of logs'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #options: MembershipReconcilerOptions
  readonly #modes: ReplicaModes
  /** The previous round's commit index of each group that this node leads. */
  #committed = new Map<GroupId, LogIndex>()
  /** Since when each replica has been surplus, by group and node. */
  #spareSinceMs = new Map<string, number>()
  /** After a change with an unknown outcome: the index that must be applied before the group's state is known again. */
  readonly #unsettled = new Map<GroupId, LogIndex>()
  readonly #rounds: PeriodicTask

  constructor(ports: Pick<Ports, 'clock' | 'logger'>, options: MembershipReconcilerOptions) {
    this.#ports = ports
    this.#options = options
    this.#modes = options.modes ?? ALL_FULL
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#round())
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
      if (!group.isLeader) {
        this.#unsettled.delete(group.id)
        continue
      }
      const { id, commit } = group.status()
      // A replica counts as in sync if it has the previous round's commit index, whatever the write rate.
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
    if (!this.#modes.areSupported()) return
    for (const node of this.#options.placementOf(id)?.partialReplicas ?? []) {
      const key = `${id} ${node}`
      sinceMs.set(key, this.#spareSinceMs.get(key) ?? this.#ports.clock.monotonic())
    }
  }

  /** Decides and proposes one step synchronously, while no earlier step is pending. */
  async #change(group: RaftGroup): Promise<void> {
    const { id, applied, conf, leader } = group.status()
    const placement = this.#options.placementOf(id)
    if (!group.isLeader || placement === undefined || applied < (this.#unsettled.get(id) ?? 0)) return
    const index = this.#committed.get(id) ?? applied
    const areKnown = this.#modes.areSupported()
    const modeOf = (node: NodeId): ReplicaMode => (areKnown ? this.#modes.of(id, node) : 'whole')
    const isReady = (node: NodeId): boolean => node === leader || (group.follows(node, index) && modeOf(node) === 'whole')
    const { fullReplicas = [], partialReplicas = [], alwaysPartial = [] } = placement
    const isPastGrace = (node: NodeId): boolean =>
      this.#ports.clock.monotonic() - (this.#spareSinceMs.get(`${id} ${node}`) ?? Number.POSITIVE_INFINITY) >=
      (this.#options.spareAfterMs ?? SPARE_AFTER_MS)
    const isSpare = (node: NodeId): boolean => group.follows(node, index) && (alwaysPartial.includes(node) || isPastGrace(node))
    const step = areKnown ? nextModeChange(conf, { fullReplicas, partialReplicas, modeOf, isReady, isSpare }) : undefined
    const change = step === undefined ? changeTowards(conf, { ...placement, leader, isReady }) : []
    if (step === undefined && change.length === 0) return
    try {
      if (step === undefined) await group.changeMembers(change)
      else {
        await this.#modes.set(id, step.node, step.mode)
        this.#ports.logger.log('info', MODE_MESSAGES[step.mode], { group: id, node: step.node })
      }
    } catch (error) {
      // Another change is pending, or leadership has moved. The next round retries.
      if (!isPlatformError(error)) throw error
      this.#unsettled.set(id, group.status().lastIndex)
      this.#ports.logger.log('debug', 'membership change postponed', { group: id, reason: messageOf(error) })
    }
  }
}

const MODE_MESSAGES = Object.freeze({
  newest: 'a replica drops its older records: enough full replicas exist',
  filling: 'a replica backfills older records, so that it may vote',
})

/**
 * The next membership change towards the target. New replicas join as learners and are promoted once caught up. Voters are removed
 * only if the remaining ones form a live quorum. The leader keeps its vote while it leads, and a departing voter until it has a
 * replacement.
 */
export function changeTowards(conf: ConfState, { candidates, votesMax, followers, leader, isReady }: MembershipTarget): ConfChange {
  if (candidates.length === 0 || conf.outgoing.length > 0) return []
  const votes = Math.min(votesMax, candidates.length)
  const wanted = candidates.slice(0, votes)
  const members = [...new Set([...wanted, ...followers])]
  const missing = members.filter((node) => !conf.voters.includes(node) && !conf.learners.includes(node))
  if (missing.length > 0) return operations('addLearner', missing)
  const staying = conf.voters.filter((node) => candidates.includes(node))
  const promotable = conf.learners.filter((node) => candidates.includes(node) && isReady(node))
  // The preferred leader ranks second, so it gets a vote even while a departing leader holds one.
  const rank = (node: NodeId): number => (node === leader ? 0 : node === wanted[0] ? 1 : wanted.includes(node) ? 2 : isReady(node) ? 3 : 4)
  const ranked = [...staying, ...promotable].sort((a, b) => rank(a) - rank(b)).slice(0, votes)
  const leaving = conf.voters.filter((node) => !candidates.includes(node) && isReady(node))
  let next = [...ranked, ...leaving].slice(0, votes)
  // Two voters tolerate no failure, so the second is promoted together with the third.
  if (next.length === 2 && staying.length === 1 && votes > 2) next = staying
  const added = operations(
    'addVoter',
    next.filter((node) => !conf.voters.includes(node)),
  )
  // One old voter must remain until the new ones can vote, to carry the committed entries over.
  if (staying.length === 0 || next.filter(isReady).length <= next.length / 2) return added
  const demoted = conf.voters.filter((node) => members.includes(node) && !next.includes(node))
  const gone = [...conf.voters, ...conf.learners].filter((node) => !members.includes(node) && !next.includes(node))
  return [...added, ...operations('addLearner', demoted), ...operations('remove', gone)]
}

const operations = (kind: ConfOperation['kind'], nodes: readonly NodeId[]): ConfChange => nodes.map((node) => ({ kind, node }))
