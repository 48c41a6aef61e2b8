// SPDX-License-Identifier: Apache-2.0
// Applies an operator's choice of replicas and leaders. A reassignment only rewrites the log's row in the placement table; the log's
// leader then moves the replicas as it does for the balancer.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import {
  type PlacementAdmin,
  type QuorumStatus,
  type Reassignment,
  type ReassignmentRefusal,
  roundedFactor,
} from '#contract/client/cluster/placement-admin'
import type { LogId } from '#contract/client/engine-client'
import type { GroupStatus, RaftGroup, RaftHost } from '#raft'
import type { NodeProfiles } from '../node-profiles.ts'
import { type Assignment, hostsIn, reassigned } from './assignment.ts'
import { budgetOf, type Host, isActive, repair } from './balancer.ts'
import type { DiskBudget } from './disk-budget.ts'
import type { DiskSurvey } from './disk-survey.ts'
import { type PlacementTable, ROWS_PER_COMMIT } from './placement-table.ts'

/** All leaders and the planner write the same table, so commits can collide. */
const COMMIT_ATTEMPTS = 16
const TRANSFER_MS = 5_000
const DISK_FIGURES_AGE_MS_MAX = 1_000

export interface ManualPlacementOptions {
  /** The group id of log 0. */
  readonly firstLogGroup: number
  readonly queries: Pick<ClusterQueries, 'share'>
  readonly root: Pick<RaftGroup, 'status'>
  readonly replicas: RaftHost['replicas']
  readonly disks: Pick<DiskSurvey, 'usage' | 'refresh'>
}

export class ManualPlacement implements PlacementAdmin {
  readonly #table: PlacementTable
  readonly #nodes: NodeProfiles
  readonly #options: ManualPlacementOptions
  readonly #peers: ClusterQueryClient<{ rootStatus: () => Promise<GroupStatus>; transfer: (log: LogId, to: NodeId) => Promise<void> }>

  constructor(table: PlacementTable, nodes: NodeProfiles, options: ManualPlacementOptions) {
    this.#table = table
    this.#nodes = nodes
    this.#options = options
    this.#peers = options.queries.share('placement', {
      rootStatus: async () => options.root.status(),
      transfer: (log: LogId, to: NodeId) => this.#transfer(log, to),
    })
  }

  assignmentOf(log: LogId): Assignment | undefined {
    return this.#table.assignmentOf(this.#options.firstLogGroup + log)
  }

  upToDate(): Promise<void> {
    return this.#table.upToDate()
  }

  async reassign(targets: ReadonlyMap<LogId, Reassignment>): Promise<ReadonlyMap<LogId, ReassignmentRefusal>> {
    await this.#options.disks.refresh(this.#nodes.hostsFor('log'), DISK_FIGURES_AGE_MS_MAX)
    await this.upToDate()
    const refusals = new Map<LogId, ReassignmentRefusal>()
    for (const pending = [...targets]; pending.length > 0; )
      for (const [log, refusal] of await this.#commit(pending.splice(0, ROWS_PER_COMMIT))) refusals.set(log, refusal)
    return refusals
  }

  async transferLeadership(log: LogId, from: NodeId, to: NodeId): Promise<void> {
    await this.#peers.at(from, 'transfer', [log, to], TRANSFER_MS)
  }

  async #transfer(log: LogId, to: NodeId): Promise<void> {
    const group = this.#options.replicas.get(this.#options.firstLogGroup + log)
    if (group === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the log has moved; try again')
    // A transfer that cannot succeed would stall appends until it times out.
    if (!this.#nodes.mayLead(to) || group.status().absent.includes(to))
      throw new PlatformError(ERROR_CODES.notReady, `node ${to} is down, lagging, drained or short of disk space`)
    await group.transferLeadership(to)
  }

  async describeQuorum(): Promise<QuorumStatus | undefined> {
    const { answers } = await this.#peers.all('rootStatus', [])
    const statuses = new Map(answers.map(({ node, value }) => [node, value]))
    const [newest] = [...statuses.values()].filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term)
    if (newest === undefined) return undefined
    const { leader, term, commit, conf } = newest
    const replicaOf = (node: NodeId) => {
      const status = statuses.get(node)
      // A follower that responded after the leader must not show a negative lag.
      return { node, lastIndex: status && Math.min(status.lastIndex, newest.lastIndex) }
    }
    return { leader, term, commit, voters: conf.voters.map(replicaOf), learners: conf.learners.map(replicaOf) }
  }

  async #commit(targets: readonly (readonly [LogId, Reassignment])[]): Promise<ReadonlyMap<LogId, ReassignmentRefusal>> {
    for (let attempt = 0; attempt < COMMIT_ATTEMPTS; attempt++) {
      const hosts = this.#nodes.hostsFor('log')
      const refusals = new Map<LogId, ReassignmentRefusal>()
      const rows: [number, Assignment][] = []
      const logs = [...this.#table.groups.keys()].flatMap((id) => this.#table.assignmentOf(id) ?? [])
      const budget = budgetOf(this.#options.disks.usage, logs, hosts)
      for (const [log, target] of targets) {
        const outcome = nextAssignment(this.assignmentOf(log), target, hosts, budget)
        if ('reason' in outcome) refusals.set(log, outcome)
        else rows.push([outcome.id, outcome])
      }
      if (rows.length === 0 || (await this.#table.commit(rows))) return refusals
    }
    throw new PlatformError(ERROR_CODES.conflict, 'the placement is being changed concurrently; try again')
  }
}

function nextAssignment(
  before: Assignment | undefined,
  { voters: target, factorRevision, fixedBecause }: Reassignment,
  hosts: readonly Host[],
  budget: DiskBudget,
): Assignment | ReassignmentRefusal {
  if (before === undefined) return { reason: 'not-ready', message: 'The log has not been placed yet; try again.' }
  const withCount = (replicas = before.replicas): Assignment =>
    replicas === before.replicas ? before : { ...before, replicas, factorRevision }
  if (target !== null) {
    const count = validateNodes(before, target, hosts) ?? replicaCountFor(before, target.length, hosts, fixedBecause)
    if (typeof count !== 'number') return count
    return reserveSpace(before, target, budget) ?? { ...pinned(withCount(count), target, hosts), original: originalOf(before, target) }
  }
  const { original } = before
  if (original === undefined) return { reason: 'not-in-progress', message: 'No reassignment is in progress.' }
  const restored = reassigned(withCount(original.replicas), repair({ ...before, ...original }, hosts))
  return { ...restored, isPinned: original.isPinned, original: undefined }
}

function validateNodes(before: Assignment, target: readonly NodeId[], hosts: readonly Host[]): ReassignmentRefusal | undefined {
  const usable = hosts.filter((host) => isActive(host) && (!host.isFull || hostsIn(before).includes(host.id))).map(({ id }) => id)
  const unusable = target.find((node) => !usable.includes(node))
  if (unusable === undefined) return undefined
  const message = `Node ${unusable} is not an engine, or is unpromoted, drained or short of disk space. Usable nodes: ${usable.join(', ')}.`
  return { reason: 'node', message }
}

/** The replica count that yields this many voters. It is higher if the cluster has too few engines for it. */
function replicaCountFor(
  { replicas }: Assignment,
  voters: number,
  hosts: readonly Host[],
  fixedBecause: string | undefined,
): number | ReassignmentRefusal {
  const engines = hosts.filter(({ mayVote }) => mayVote).length
  const current = Math.min(replicas, engines)
  if (voters === current) return replicas
  const count = roundedFactor(voters)
  const problem = fixedBecause ?? (Math.min(count, engines) === voters ? undefined : 'a write needs a quorum, so name 1, 3 or 5 replicas')
  if (problem === undefined) return count
  return { reason: 'replica-count', message: `The replication factor cannot be changed from ${current} to ${voters}: ${problem}.` }
}

function reserveSpace(
  { id, voters, learners }: Assignment,
  target: readonly NodeId[],
  budget: DiskBudget,
): ReassignmentRefusal | undefined {
  const added = target.filter((node) => !voters.includes(node) && !learners.includes(node))
  const short = added.find((node) => !budget.fits(id, node))
  if (short !== undefined) return { reason: 'node', message: `Node ${short} lacks the disk space for ${budget.bytesOf(id)} bytes.` }
  budget.reassign(id, [], added)
  return undefined
}

function pinned(before: Assignment, target: readonly NodeId[], hosts: readonly Host[]): Assignment {
  // A log with few voters also has learners, which are chosen among its present hosts.
  const others = [...before.learners, ...before.voters].filter((node) => !target.includes(node))
  return { ...reassigned(before, repair({ ...before, voters: target, learners: others }, hosts)), isPinned: true }
}

function originalOf(
  { original, replicas, voters, learners, isPinned = false }: Assignment,
  target: readonly NodeId[],
): Assignment['original'] {
  const isReordering = target.length === voters.length && target.every((node) => voters.includes(node))
  return original ?? (isReordering ? undefined : { replicas, voters, learners, isPinned })
}
