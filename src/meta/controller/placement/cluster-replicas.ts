// SPDX-License-Identifier: Apache-2.0
// Implements ReplicaDirectory by asking the hosts. While a group moves, each of its replicas measures its own growth: that of the target
// is the rate of the move, and that of the leader is what the move has to outrun.
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { ClusterQueries, ClusterQueryClient, NodeResponses } from '#contract/client/cluster/cluster-queries'
import type { Collected, GroupReplicas, ReplicaDirectory, ReplicaMove } from '#contract/client/cluster/replica-directory'
import type { GroupStatus } from '#raft'
import { hostsIn } from './assignment.ts'
import type { PlacementTable } from './placement-table.ts'
import { joiningHosts, movesOf, type ReplicaReport, type ReportedGroup, replicasOf } from './replica-view.ts'

const SAMPLE_MS = 1_000
/** Rates are the mean over this many samples. */
const SAMPLES_MAX = 10
const QUERY_MS = 2_000

/** What a node knows about groups without asking another. */
export interface LocalGroups {
  /** The local replicas. */
  readonly ids: () => Iterable<number>
  /** Looks up local replicas. It may be used only until the next `await`. */
  readonly statuses: () => (group: number) => GroupStatus | undefined
  readonly contentOf: (group: number) => string
  /** Undefined for a metadata group. */
  readonly storedBytes: (group: number) => number | undefined
  readonly receivedBytes: (group: number) => number
  readonly isPartial: (group: number, node: NodeId) => boolean
}

export interface ReplicaPlacement {
  readonly table: Pick<PlacementTable, 'groups' | 'assignmentOf' | 'changedGroups'>
}

interface Sample {
  readonly atMs: number
  readonly bytes: number
}

type Reports = readonly ReplicaReport[]

export class ClusterReplicas implements ReplicaDirectory, Component {
  readonly name = 'replica directory'
  readonly #clock: Clock
  readonly #self: NodeId
  readonly #local: LocalGroups
  readonly #table: ReplicaPlacement['table'] | undefined
  readonly #limit: { readonly bytesPerSecond: number }
  readonly #hosts: ClusterQueryClient<{ report: (groups: readonly number[]) => Promise<Reports>; moving: () => Promise<Reports> }>
  readonly #sampling: PeriodicTask
  /** By group, the oldest first. */
  #samples: ReadonlyMap<number, readonly Sample[]> = new Map()

  /** A standalone node has no `placement`. */
  constructor(
    clock: Clock,
    queries: Pick<ClusterQueries, 'self' | 'share'>,
    local: LocalGroups,
    limit: { readonly bytesPerSecond: number },
    placement?: ReplicaPlacement,
  ) {
    this.#clock = clock
    this.#self = queries.self
    this.#local = local
    this.#limit = limit
    this.#table = placement?.table
    this.#hosts = queries.share('replicas', {
      report: async (groups: readonly number[]) => this.#reports(groups),
      moving: async () => this.#movingReports(),
    })
    this.#sampling = new PeriodicTask(clock, SAMPLE_MS, async () => this.#sample())
  }

  async start(): Promise<void> {
    this.#sampling.start()
  }

  async stop(): Promise<void> {
    this.#sampling.stop()
  }

  get moveRate(): number {
    return this.#limit.bytesPerSecond
  }

  groupIds(node?: NodeId): readonly number[] {
    const all = new Set([...this.#local.ids(), ...(this.#table?.groups.keys() ?? [])])
    const statusOf = this.#local.statuses()
    const hostsOf = (group: number): readonly NodeId[] => {
      const assignment = this.#table?.assignmentOf(group)
      if (assignment !== undefined) return hostsIn(assignment)
      const { voters = [], learners = [] } = statusOf(group)?.conf ?? {}
      return [...voters, ...learners]
    }
    return [...all].filter((group) => node === undefined || hostsOf(group).includes(node)).sort((a, b) => a - b)
  }

  async describe(groups: readonly number[]): Promise<Collected<GroupReplicas>> {
    const responses = await this.#hosts.all('report', [groups], { withinMs: QUERY_MS })
    const reports = byGroup(responses)
    const existing = groups.filter((group) => reports.has(group) || this.#table?.groups.has(group) === true)
    return { entries: existing.map((group) => replicasOf(this.#reported(group, reports))), missing: responses.missing }
  }

  async moves(): Promise<Collected<ReplicaMove>> {
    const responses = await this.#hosts.all('moving', [], { withinMs: QUERY_MS })
    const reports = byGroup(responses)
    const hasLeavingHost = (group: number): boolean => (this.#table?.assignmentOf(group)?.leaving.length ?? 0) > 0
    // Only a leader knows whether a move is complete.
    const isLed = (group: number): boolean => [...(reports.get(group)?.values() ?? [])].some(({ isLeader }) => isLeader)
    const moving = (this.#table?.changedGroups() ?? []).filter((group) => hasLeavingHost(group) || isLed(group)).sort((a, b) => a - b)
    return { entries: moving.flatMap((group) => movesOf(this.#reported(group, reports))), missing: responses.missing }
  }

  #reported(group: number, reports: ReadonlyMap<number, ReportedGroup['reports']>): ReportedGroup {
    const assignment = this.#table?.assignmentOf(group)
    return { group, content: this.#local.contentOf(group), assignment, reports: reports.get(group) ?? new Map() }
  }

  #reports(groups: readonly number[]): Reports {
    const local = this.#local
    const statusOf = local.statuses()
    return groups.flatMap((group) => {
      const status = statusOf(group)
      if (status === undefined) return []
      const { term, role, absent, conf } = status
      const { voters, learners } = conf
      const partial = learners.filter((node) => local.isPartial(group, node))
      const sizes = { storedBytes: local.storedBytes(group), receivedBytes: local.receivedBytes(group) }
      const bytesPerSecond = rateOf(this.#samples.get(group) ?? [])
      return {
        group,
        content: local.contentOf(group),
        term,
        isLeader: role === 'leader',
        voters,
        learners,
        absent,
        partial,
        ...sizes,
        bytesPerSecond,
      }
    })
  }

  /** The local replicas that take part in a move. A learner cannot tell whether it has caught up, so it always does. */
  #movingReports(): Reports {
    const statusOf = this.#local.statuses()
    const unsettled = (this.#table?.changedGroups() ?? []).filter((group) => {
      const { leaving = [], joined = [] } = this.#table?.assignmentOf(group) ?? {}
      const voters = statusOf(group)?.conf.voters
      return voters !== undefined && (leaving.length > 0 || joined.some(({ node }) => !voters.includes(node)))
    })
    return this.#reports(unsettled).filter((report) => {
      const assignment = this.#table?.assignmentOf(report.group)
      if (assignment === undefined) return false
      if (report.isLeader) return assignment.leaving.length > 0 || joiningHosts(assignment, report).length > 0
      return !report.voters.includes(this.#self) || assignment.leaving.includes(this.#self)
    })
  }

  #sample(): void {
    const atMs = this.#clock.monotonic()
    this.#samples = new Map(
      this.#movingReports().map(({ group, storedBytes = 0, receivedBytes }) => {
        const earlier = this.#samples.get(group)?.slice(1 - SAMPLES_MAX) ?? []
        return [group, [...earlier, { atMs, bytes: Math.max(storedBytes, receivedBytes) }]]
      }),
    )
  }
}

/** Counts only growth, because retention and a restarted snapshot shrink a replica. */
function rateOf(samples: readonly Sample[]): number {
  const elapsedMs = (samples.at(-1)?.atMs ?? 0) - (samples[0]?.atMs ?? 0)
  const grownBytes = samples.reduce((sum, { bytes }, at) => sum + Math.max(0, bytes - (samples[at - 1]?.bytes ?? bytes)), 0)
  return elapsedMs > 0 ? Math.round((1000 * grownBytes) / elapsedMs) : 0
}

function byGroup({ answers }: NodeResponses<Reports>): ReadonlyMap<number, ReportedGroup['reports']> {
  const groups = new Map<number, Map<NodeId, ReplicaReport>>()
  for (const { node, value } of answers)
    for (const report of value) groups.set(report.group, (groups.get(report.group) ?? new Map()).set(node, report))
  return groups
}
