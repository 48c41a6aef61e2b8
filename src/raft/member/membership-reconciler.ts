// SPDX-License-Identifier: Apache-2.0
// Reconciles the membership of automatically managed groups with their placement. Each group's leader adds missing replicas, removes
// departed ones, and promotes or demotes voters.

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { ConfChange, ConfOperation } from '../core/conf-change.ts'
import type { ConfState, GroupId, LogIndex, NodeId, Term } from '../core/message.ts'
import type { GroupStatus, RaftGroup } from '../raft-group.ts'
import { type ModeChange, nextModeChange, nextRebuildStep, type ReplicaMode, type ReplicaModes } from './replica-modes.ts'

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
  /** Nodes that keep their vote until a candidate takes it, and their replica until all followers are ready. */
  readonly departing?: readonly NodeId[]
}

export interface MembershipTarget extends GroupPlacement {
  readonly leader: NodeId
  /** Whether a replica is reachable, caught up and full. */
  readonly isReady: (node: NodeId) => boolean
}

/** The source of the groups' placement. */
export interface MembershipPolicy {
  /** Undefined if the group is to stay as it is. */
  placementOf(group: GroupId, conf: ConfState): GroupPlacement | undefined
  /** Resolves when `placementOf` reflects all decisions made before the call. */
  refresh(): Promise<void>
  /** Receives the groups that this node leads and that have no change in flight. None begins until it resolves. */
  report(groups: readonly RaftGroup[]): Promise<void>
}

export interface MembershipReconcilerOptions {
  readonly groups: () => readonly RaftGroup[]
  readonly policy: MembershipPolicy
  readonly modes: ReplicaModes
}

type Step = ModeChange | { readonly change: ConfChange } | { readonly successor: NodeId }

export class MembershipReconciler implements Component {
  readonly name = 'members of logs'
  readonly #logger: Ports['logger']
  readonly #options: MembershipReconcilerOptions
  /** The previous round's commit indexes. A replica that has reached them counts as in sync, whatever the write rate. */
  #committed: ReadonlyMap<RaftGroup, LogIndex> = new Map()
  /** After a change with an unknown outcome: the entry that must be applied before the group's state is known again. */
  readonly #unsettled = new WeakMap<RaftGroup, Pick<GroupStatus, 'term' | 'lastIndex'>>()
  readonly #rounds: PeriodicTask

  constructor({ clock, logger }: Pick<Ports, 'clock' | 'logger'>, options: MembershipReconcilerOptions) {
    this.#logger = logger
    this.#options = options
    this.#rounds = new PeriodicTask(clock, ROUND_MS, () => this.#round())
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  async #round(): Promise<void> {
    const { groups, policy } = this.#options
    const led = groups().filter(({ isLeader }) => isLeader)
    const due = led.filter((group) => this.#nextStep(group) !== undefined).map((group) => ({ group, term: group.term }))
    try {
      // A leader must not undo its predecessor's work from an older placement.
      if (due.length > 0) await policy.refresh()
      while (due.length > 0 && this.#rounds.isRunning)
        await Promise.all(due.splice(0, CHANGES_MAX).map(({ group, term }) => this.#advance(group, term)))
      if (this.#rounds.isRunning) await policy.report(led.filter((group) => this.#isSettled(group)))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('debug', 'membership changes postponed', { reason: messageOf(error) })
    }
    this.#committed = new Map(led.map((group) => [group, group.status().commit]))
  }

  #isSettled(group: RaftGroup): boolean {
    const pending = this.#unsettled.get(group)
    return group.isLeader && (pending === undefined || pending.term !== group.term || group.applied >= pending.lastIndex)
  }

  #nextStep(group: RaftGroup): Step | undefined {
    const { policy, modes } = this.#options
    const { id, commit, conf, leader } = group.status()
    if (!this.#isSettled(group)) return undefined
    const [tooFull] = group.tooFullForSnapshot
    const placement = policy.placementOf(id, conf)
    if (placement === undefined && tooFull === undefined) return undefined
    const index = this.#committed.get(group) ?? commit
    const modeOf = (node: NodeId): ReplicaMode => modes.of(id, node)
    const isReady = (node: NodeId): boolean => node === leader || (group.follows(node, index) && modeOf(node) === 'full')
    const isSpare = (node: NodeId): boolean => group.follows(node, index)
    // A replica that is to leave need not be rebuilt, and must not delay its replacement.
    const isRebuilt = tooFull !== undefined && placement?.fullReplicas?.includes(tooFull) !== false
    const rebuildStep = isRebuilt ? nextRebuildStep(conf, tooFull, { modeOf, isReady }) : undefined
    if (rebuildStep !== undefined || placement === undefined) return rebuildStep === 'wait' ? undefined : rebuildStep
    const { candidates, fullReplicas = [], partialReplicas = [] } = placement
    const modeChange = nextModeChange(conf, { fullReplicas, partialReplicas, modeOf, isReady, isSpare })
    if (modeChange !== undefined) return modeChange
    const change = changeTowards(conf, { ...placement, leader, isReady })
    if (!change.some(({ node }) => node === leader)) return change.length === 0 ? undefined : { change }
    // A leader that gave up its vote would cause an election, so its successor demotes it.
    const promotions = change.filter(({ kind }) => kind === 'addVoter')
    if (promotions.length > 0) return { change: promotions }
    const successor = candidates.find((node) => conf.voters.includes(node) && isReady(node))
    return successor === undefined ? undefined : { successor }
  }

  /** Chooses and proposes one step synchronously, while no earlier step is pending. */
  async #advance(group: RaftGroup, term: Term): Promise<void> {
    try {
      const step = group.term === term ? this.#nextStep(group) : undefined
      if (step === undefined) return
      if ('change' in step) await group.changeMembers(step.change)
      else if ('successor' in step) await group.transferLeadership(step.successor)
      else {
        await this.#options.modes.set(group.id, step.node, step.mode)
        this.#logger.log('info', MODE_MESSAGES[step.mode], { group: group.id, node: step.node })
      }
    } catch (error) {
      // Another change is pending, or leadership has moved. The next round retries.
      if (!isPlatformError(error)) throw error
      this.#unsettled.set(group, group.status())
      this.#logger.log('debug', 'membership change postponed', { group: group.id, reason: messageOf(error) })
    }
  }
}

const MODE_MESSAGES = Object.freeze({
  partial: 'a replica drops its older records, which the full replicas have',
  backfilling: 'a replica backfills older records, so that it may vote',
})

/**
 * The next membership change towards the target. New replicas join as learners and are promoted once caught up. Voters are removed
 * only if the remaining ones form a live quorum. The leader keeps its vote while it leads, and a departing voter until it has a
 * replacement.
 */
export function changeTowards(conf: ConfState, target: MembershipTarget): ConfChange {
  const { candidates, votesMax, followers, departing = [], leader, isReady } = target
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
  const leaving = conf.voters.filter((node) => !candidates.includes(node) && isReady(node)).sort((a, b) => rank(a) - rank(b))
  const lagging = conf.voters.filter((node) => departing.includes(node) && !isReady(node))
  let next = [...ranked, ...leaving, ...lagging].slice(0, votes)
  // Two voters tolerate no failure, so the second is promoted together with the third.
  if (next.length === 2 && staying.length === 1 && votes > 2) next = staying
  const added = operations(
    'addVoter',
    next.filter((node) => !conf.voters.includes(node)),
  )
  // One old voter must remain until the new ones can vote, to carry the committed entries over.
  if (staying.length === 0 || next.filter(isReady).length <= next.length / 2) return added
  // A departing voter stays a learner for one step, in which its node turns to the other replicas.
  const kept = [...members, ...departing.filter((node) => conf.voters.includes(node) || !members.every(isReady))]
  const demoted = conf.voters.filter((node) => kept.includes(node) && !next.includes(node))
  const gone = [...conf.voters, ...conf.learners].filter((node) => !kept.includes(node) && !next.includes(node))
  return [...added, ...operations('addLearner', demoted), ...operations('remove', gone)]
}

const operations = (kind: ConfOperation['kind'], nodes: readonly NodeId[]): ConfChange => nodes.map((node) => ({ kind, node }))
