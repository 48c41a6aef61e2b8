// SPDX-License-Identifier: Apache-2.0
// Connects the leaders on this node to the placement table: tells them the membership to reach, and records when a move is complete.
//
// Unlisting a node makes it delete its replica, so no leader may count on that node afterwards. The leader reads the row, confirms its
// leadership, finds the node outside the committed configuration, and unlists it only if the row is unchanged. Any later leader reads
// the table before its first change, and so cannot act on an older row (D-1002).

import { ignoreFailure } from '#base/error'
import type { NodeId } from '#base/port/peer-transport'
import type { ChangedFactor } from '#contract/client/cluster/placement-admin'
import {
  type ConfState,
  type GroupPlacement,
  type GroupStatus,
  type LeaderPolicy,
  type MembershipPolicy,
  membersOf,
  type RaftGroup,
  type ReplicaModes,
  roundRobin,
} from '#raft'
import type { NodeProfiles } from '../node-profiles.ts'
import { type Assignment, reassigned, withoutHosts } from './assignment.ts'
import { repair } from './balancer.ts'
import { adopt, rotatedPlacement, rotationOf } from './before-placement.ts'
import { type KnownGroup, type PlacementTable, ROWS_PER_COMMIT } from './placement-table.ts'

/** All leaders and the planner write the same table, so commits can collide. */
const COMMIT_ATTEMPTS = 4

/** What the settings ask for a log, by group id. Meta-only nodes do not know them. */
export interface LogSettings {
  /** The number of voters. */
  readonly votesMax: (group: number) => number
  /** Whether `votesMax` is certain enough to remove replicas by. */
  readonly mayShrink: (group: number) => boolean
  readonly changedFactorOf: (group: number) => ChangedFactor | undefined
  /** `chosen` replaces the number of voters. */
  readonly copiesOf: (group: number, chosen?: number) => 1 | undefined
  /** Whether `copiesOf` is certain enough to delete copies by. */
  readonly mayDropCopies: () => boolean
}

export class AssignedMembership implements MembershipPolicy, LeaderPolicy {
  readonly #table: PlacementTable
  readonly #nodes: NodeProfiles
  readonly #modes: ReplicaModes
  readonly #settings: LogSettings

  constructor(table: PlacementTable, nodes: NodeProfiles, modes: ReplicaModes, settings: LogSettings) {
    this.#table = table
    this.#nodes = nodes
    this.#modes = modes
    this.#settings = settings
  }

  mayLead(node: NodeId): boolean {
    return this.#nodes.mayLead(node)
  }

  orderOf({ id, conf }: GroupStatus): readonly NodeId[] {
    const known = this.#table.groups.get(id)
    const preferred = this.#table.assignmentOf(id)?.voters ?? (known === undefined ? [] : rotationOf(known, this.#nodes))
    return [...preferred, ...roundRobin(conf.voters, id)]
  }

  /** Whether the node's replica is still joining its group or is leaving it. Such a replica may hear no leader although there is one. */
  isMoving(node: NodeId, replica: RaftGroup | undefined): boolean {
    const assignment = replica && this.#table.assignmentOf(replica.id)
    if (replica === undefined || assignment === undefined) return false
    const { voters, learners } = replica.status().conf
    return !voters.includes(node) && !(learners.includes(node) && assignment.learners.includes(node))
  }

  refresh(): Promise<void> {
    return this.#table.upToDate()
  }

  placementOf(group: number, conf: ConfState): GroupPlacement | undefined {
    if (!this.#table.isLoaded || !this.#nodes.isMembershipStable) return undefined
    if (this.#table.state === undefined)
      return this.#isLog(group) ? rotatedPlacement(group, this.#settings.votesMax(group), this.#nodes) : undefined
    const assignment = this.#table.assignmentOf(group)
    if (assignment === undefined || this.#isMiscounted(assignment)) return undefined
    const { voters, learners, leaving } = assignment
    if (hasVoters(conf, voters) && learners.length + conf.learners.length === 0) return undefined
    const hosts = this.#nodes.hostsFor(this.#isLog(group) ? 'log' : 'meta')
    const wanted = [...voters, ...learners]
    return {
      candidates: voters,
      votesMax: voters.length,
      followers: wanted,
      fullReplicas: wanted,
      departing: [...learners, ...leaving].filter((node) => hosts.some(({ id }) => id === node)),
    }
  }

  async report(groups: readonly RaftGroup[]): Promise<void> {
    if (this.#table.state === undefined) return
    await this.#adoptStripes(groups)
    const due = groups.flatMap((group) => {
      const before = this.#table.assignmentOf(group.id)
      if (before === undefined) return []
      return this.#isMiscounted(before) || removedFrom(group, before).length > 0 || isReassignmentComplete(group, before)
        ? { group, before }
        : []
    })
    const updates = await Promise.all(
      due
        .slice(0, ROWS_PER_COMMIT)
        .map(async ({ group, before }) => ({ before, after: await this.#update(group, before).catch(ignoreFailure) })),
    )
    for (let attempt = 0; attempt < COMMIT_ATTEMPTS; attempt++) {
      const valid = updates.filter(({ before, after }) => after !== undefined && this.#table.isCurrent(before))
      if (valid.length === 0 || (await this.#table.commit(valid.map(({ before, after }) => [before.id, after])))) return
    }
  }

  async #adoptStripes(led: readonly RaftGroup[]): Promise<void> {
    const table = this.#table
    const stripes = led.map(({ id }) => table.groups.get(id)).filter((group): group is KnownGroup => group?.isInitialStripe === true)
    const unassigned = (): readonly KnownGroup[] => stripes.filter(({ id }) => table.assignmentOf(id) === undefined)
    if (unassigned().length > 0) await table.upToDate()
    for (let attempt = 0; attempt < COMMIT_ATTEMPTS && unassigned().length > 0; attempt++)
      await table.commit(unassigned().map((stripe) => [stripe.id, adopt(stripe, this.#nodes)]))
  }

  async #update(group: RaftGroup, before: Assignment): Promise<Assignment | undefined> {
    if (this.#isMiscounted(before)) return this.#recounted(before)
    if (isReassignmentComplete(group, before)) return { ...before, original: undefined }
    const { term } = group
    const removed = removedFrom(group, before)
    // If such a node returns, it must not conclude from replayed entries that its empty replica is full.
    if (this.#isLog(group.id)) await Promise.all(removed.map((node) => this.#modes.set(group.id, node, 'partial')))
    await group.readIndex()
    return group.isLeader && group.term === term ? withoutHosts(before, removed, { term, index: group.status().commit }) : undefined
  }

  #recounted(before: Assignment): Assignment {
    const counts = this.#countsDue(before)
    // Cancelling an earlier reassignment must not bring the former count back.
    const recounted = { ...before, ...counts, ...(counts.replicas !== before.replicas && { original: undefined }) }
    // The planner chooses additional hosts, because it knows their disks.
    if (counts.replicas >= before.replicas && (counts.copies === undefined || before.copies === 1)) return recounted
    const hosts = this.#nodes.hostsFor('log')
    const isDown = (node: NodeId): boolean => hosts.some((host) => host.id === node && host.isDown)
    const liveFirst = before.voters.toSorted((a, b) => Number(isDown(a)) - Number(isDown(b)))
    return reassigned(recounted, repair({ ...recounted, voters: liveFirst }, hosts))
  }

  #isMiscounted(assignment: Assignment): boolean {
    if (!this.#isLog(assignment.id)) return false
    const { replicas, copies } = this.#countsDue(assignment)
    return replicas !== assignment.replicas || copies !== assignment.copies
  }

  /** Replicas and copies are added at once, and removed only by the cluster's decision. */
  #countsDue(assignment: Assignment): Pick<Assignment, 'replicas' | 'copies' | 'factorRevision'> {
    const { id, replicas } = assignment
    const settings = this.#settings
    const factor = latestFactor(assignment, settings.changedFactorOf(id))
    const copies = assignment.copies === 1 || settings.mayDropCopies() ? settings.copiesOf(id, factor?.replicas) : undefined
    if (factor !== undefined) return { replicas: factor.replicas, copies, factorRevision: factor.revision }
    const wanted = settings.votesMax(id)
    return { replicas: wanted >= replicas || settings.mayShrink(id) ? wanted : replicas, copies }
  }

  #isLog(group: number): boolean {
    return this.#table.groups.get(group)?.kind === 'log'
  }
}

/** At the same revision the row wins: a reassignment has changed that one partition since. */
const latestFactor = ({ replicas, factorRevision: revision }: Assignment, ofTopic: ChangedFactor | undefined): ChangedFactor | undefined =>
  revision !== undefined && revision >= (ofTopic?.revision ?? 0) ? { replicas, revision } : ofTopic

const hasVoters = (conf: ConfState, voters: readonly NodeId[]): boolean =>
  conf.voters.length === voters.length && voters.every((node) => conf.voters.includes(node))

const isReassignmentComplete = (group: RaftGroup, { original, voters, leaving }: Assignment): boolean =>
  original !== undefined && leaving.length === 0 && hasVoters(group.status().conf, voters)

const removedFrom = (group: RaftGroup, { leaving }: Assignment): readonly NodeId[] =>
  leaving.filter((node) => !membersOf(group.status().conf).includes(node))
