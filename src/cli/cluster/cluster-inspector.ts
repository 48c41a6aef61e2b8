// SPDX-License-Identifier: Apache-2.0
// Discovers a cluster's nodes and merges their reports into one status, which `ctl cluster status --json` prints as it is.

import { partitionPoint } from '#base/collection/binary-search'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasLogs } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RejoinClient } from '#contract/client/cluster/rejoin-client'
import { FIRST_LOG_GROUP, type ReplicaMove } from '#contract/client/cluster/replica-directory'
import type {
  GroupAssignment,
  KnownNode,
  MetaAdminClient,
  MetaGroupStatus,
  MetaMember,
  MetaMembers,
  NodeHealth,
  ProgramIdentity,
  UpgradeSummary,
} from '#contract/client/meta-admin-client'

/** RPC access to the cluster's nodes. */
export interface ClusterAccess {
  admin(node: NodeId, deadlineMs: number): MetaAdminClient
  /** Absent if the nodes do not track disk identities. */
  rejoin?(node: NodeId, deadlineMs: number): RejoinClient
  /** Replaces the known node addresses. */
  setPeers(peers: ReadonlyMap<NodeId, string>): void
  /** Creates a join token that lists these members. Throws configInvalid if the cluster has no secret. */
  joinToken?(validMs: number, members: ReadonlyMap<NodeId, string>): string
}

/** `roles` and `unready` are absent when the node does not answer. */
export interface NodeSummary extends Partial<Pick<NodeHealth, 'roles' | 'unready'>>, ProgramIdentity {
  readonly node: NodeId
  /** A slow node did not answer in time, but the root leader is getting its heartbeats. */
  readonly state: 'up' | 'slow' | 'down'
  /** The roles that the node last reported. Like its program, they are known even if it does not answer. */
  readonly knownRoles?: readonly string[]
  readonly drained?: NonNullable<KnownNode['drained']>
  /** Absent if the node has none, or is a broker-only node that does not answer. */
  readonly zone?: string
  /** '' when it is not known. */
  readonly address: string
  readonly programVersion: number
  /** The node's own view of its groups, sorted by id; empty if it is unreachable. */
  readonly groups: readonly MetaGroupStatus[]
  /** Why the node is unreachable; undefined if it responded. */
  readonly problem: string | undefined
}

export interface GroupSummary {
  readonly group: number
  /** 0 while none is known. */
  readonly leader: NodeId
  readonly term: number
  readonly commit: number
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
  /** A log's target number of voters, which it maintains itself. 0 for a metadata group. */
  readonly votesMax: number
  /** Members that hold only the log's most recent records. */
  readonly partial: readonly NodeId[]
  /** True if the leader reported this state. Followers may be stale, and a node that has just started knows no members. */
  readonly isSaidByLeader: boolean
  /** The membership that the group is to reach. Absent for the root group, and before placement. */
  readonly assigned?: Pick<GroupAssignment, 'voters' | 'learners'>
}

export interface ClusterStatus {
  readonly clusterVersion: number
  /** All group members and all nodes with a registered address, sorted by id. */
  readonly nodes: readonly NodeSummary[]
  /** Sorted by id, so the root metadata group comes first. */
  readonly groups: readonly GroupSummary[]
  /** Includes former members. */
  readonly members: readonly MetaMember[]
}

/** What `ctl cluster status` shows. */
export interface ClusterReport extends ClusterStatus {
  readonly moves: readonly ReplicaMove[] | undefined
  readonly upgrade: UpgradeSummary | undefined
}

export const isMember = ({ voters, learners }: GroupSummary, node: NodeId): boolean => voters.includes(node) || learners.includes(node)

/** Whether the node can host the group. A meta-only node cannot host logs; an unreachable node is assumed to host anything. */
export function canHost({ nodes }: ClusterStatus, node: NodeId, { group }: GroupSummary): boolean {
  const { roles, groups: own = [] } = nodes.find((some) => some.node === node) ?? {}
  if (roles !== undefined) return group < FIRST_LOG_GROUP || hasLogs(roles)
  return group < FIRST_LOG_GROUP || own.length === 0 || own.some((some) => some.group >= FIRST_LOG_GROUP)
}

/** The applied index of a node's replica; undefined if it reports none. A binary search, because a node may have thousands. */
export function appliedBy(node: NodeSummary | undefined, group: number): number | undefined {
  const groups = node?.groups ?? []
  const found = groups[partitionPoint(0, groups.length, (at) => (groups[at] as MetaGroupStatus).group < group)]
  return found?.group === group ? found.applied : undefined
}

/** True only when the node itself says that it does not have the role. */
export const lacksRole = ({ nodes }: ClusterStatus, node: NodeId, role: string): boolean =>
  nodes.find((some) => some.node === node)?.roles?.includes(role) === false

/** One line for each node that answers and is not ready. */
export const unreadyNodes = (nodes: readonly NodeSummary[]): readonly string[] =>
  nodes.flatMap(({ node, unready = [] }) => (unready.length === 0 ? [] : [`node ${node} is not ready: ${unready.join('; ')}`]))

/** A node that takes longer to report its status is slow or down. */
const QUERY_TIMEOUT_MS = 3000
const ATTEMPTS = 3
/** Allows for the queries that the node itself sends. */
const GATHER_TIMEOUT_MS = 5000

interface NodeProblem {
  readonly message: string
  /** False if the query failed at once, as it does when no process listens. */
  readonly isTimeout: boolean
  readonly isStarting: boolean
}

interface NodeReport {
  readonly status: readonly MetaGroupStatus[]
  readonly membership: MetaMembers
}

export class ClusterInspector {
  readonly #access: ClusterAccess
  readonly #addresses: Map<NodeId, string>
  readonly #clock: Pick<Clock, 'monotonic'>

  /** `addresses` are the seed nodes from which the others are discovered. */
  constructor(access: ClusterAccess, addresses: ReadonlyMap<NodeId, string>, clock: Pick<Clock, 'monotonic'>) {
    this.#access = access
    this.#clock = clock
    this.#addresses = new Map(addresses)
    access.setPeers(this.#addresses)
  }

  async report(): Promise<ClusterReport> {
    const status = await this.inspect()
    const [moves, upgrade] = await Promise.all([this.moves(status), this.upgrade(status)])
    return { ...status, moves, upgrade }
  }

  /** Rejects with unreachable when no node answers. A cluster whose nodes all time out may be slow, and is asked again. */
  async inspect(attempts = ATTEMPTS): Promise<ClusterStatus> {
    const reports = new Map<NodeId, NodeReport>()
    const problems = new Map<NodeId, NodeProblem>()
    for (;;) {
      const pending = [...this.#addresses.keys()].filter((node) => !reports.has(node) && !problems.has(node))
      if (pending.length === 0) break
      await Promise.all(pending.map((node) => this.#query(node, reports, problems)))
      this.#discover(reports)
    }
    const mayBeSlow = [...problems.values()].some(({ isTimeout }) => isTimeout)
    if (reports.size === 0 && mayBeSlow && attempts > 1) return await this.inspect(attempts - 1)
    if (reports.size === 0) throw this.#unreachableError(problems)
    const status = this.#merge(reports, problems)
    return { ...status, groups: withAssignments(status.groups, await this.#assignments(status)) }
  }

  /** Undefined if they cannot be read. */
  async moves(status: ClusterStatus): Promise<readonly ReplicaMove[] | undefined> {
    const asked = bestInformed(status)
    return asked === undefined ? undefined : await this.#access.admin(asked, GATHER_TIMEOUT_MS).moves().catch(ignoreFailure)
  }

  /** Asks a node on the newest release. Undefined unless one that is ahead of the cluster version responds. */
  async upgrade({ nodes, clusterVersion }: ClusterStatus): Promise<UpgradeSummary | undefined> {
    const ahead = nodes.filter(({ programVersion, problem }) => programVersion > clusterVersion && problem === undefined)
    const [asked] = ahead.sort((a, b) => b.programVersion - a.programVersion)
    return asked && (await this.#access.admin(asked.node, GATHER_TIMEOUT_MS).upgrade().catch(ignoreFailure))
  }

  /** Empty if they cannot be read. */
  async #assignments(status: ClusterStatus): Promise<readonly GroupAssignment[]> {
    const asked = bestInformed(status)
    if (asked === undefined) return []
    return (await this.#access.admin(asked, QUERY_TIMEOUT_MS).assignments().catch(ignoreFailure)) ?? []
  }

  async #query(node: NodeId, reports: Map<NodeId, NodeReport>, problems: Map<NodeId, NodeProblem>): Promise<void> {
    const startedMs = this.#clock.monotonic()
    const admin = this.#access.admin(node, QUERY_TIMEOUT_MS)
    try {
      const [status, membership] = await Promise.all([admin.status(), admin.members()])
      reports.set(node, { status, membership })
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const isTimeout = this.#clock.monotonic() - startedMs > 0.9 * QUERY_TIMEOUT_MS
      problems.set(node, { message: error.message, isTimeout, isStarting: error.code === ERROR_CODES.notReady })
    }
  }

  #discover(reports: ReadonlyMap<NodeId, NodeReport>): void {
    const before = this.#addresses.size
    for (const { membership } of reports.values())
      for (const { node, address } of membership.members)
        if (address !== '' && !this.#addresses.has(node)) this.#addresses.set(node, address)
    if (this.#addresses.size > before) this.#access.setPeers(new Map(this.#addresses))
  }

  #merge(reports: ReadonlyMap<NodeId, NodeReport>, problems: ReadonlyMap<NodeId, NodeProblem>): ClusterStatus {
    const groups = groupsOf(reports)
    const { clusterVersion, members, health } = newest(reports)
    const known = new Map(health?.known?.map((member) => [member.node, member]))
    const ids = new Set(members.filter(({ address }) => address !== '').map(({ node }) => node))
    for (const { voters, learners } of groups) for (const node of [...voters, ...learners]) ids.add(node)
    const nodes = [...ids]
      .sort((a, b) => a - b)
      .map((node) => ({
        node,
        address: this.#addresses.get(node) || (members.find((member) => member.node === node)?.address ?? ''),
        programVersion: members.find((member) => member.node === node)?.programVersion ?? 0,
        ...healthOf(node, reports),
        ...standingOf(known.get(node), reports.get(node), problems.get(node)),
        groups: reports.get(node)?.status.toSorted((a, b) => a.group - b.group) ?? [],
        problem: reports.has(node) ? undefined : (problems.get(node)?.message ?? 'its address is not known'),
      }))
    return { clusterVersion, nodes, groups, members }
  }

  #unreachableError(problems: ReadonlyMap<NodeId, NodeProblem>): PlatformError {
    const each = [...problems].map(([node, { message }]) => `node ${node} (${this.#addresses.get(node)}): ${message}`)
    const mayBeBusy = [...problems.values()].some(({ isTimeout, isStarting }) => isTimeout || isStarting)
    return new PlatformError(ERROR_CODES.unreachable, `no node of the cluster answers. ${each.join('; ')}`, { detail: { mayBeBusy } })
  }
}

/** The root leader, or without one any node that answers. */
const bestInformed = ({ groups: [root], nodes }: ClusterStatus): NodeId | undefined =>
  root?.isSaidByLeader === true ? root.leader : nodes.find(({ problem }) => problem === undefined)?.node

function standingOf(
  known: KnownNode | undefined,
  report: NodeReport | undefined,
  problem: NodeProblem | undefined,
): Pick<NodeSummary, 'state' | 'knownRoles' | 'drained' | keyof ProgramIdentity> {
  const state = report !== undefined ? 'up' : problem?.isTimeout === true && known?.isAlive === true ? 'slow' : 'down'
  const { roles = [], release = '', commit = '', build = '' } = report?.membership.health ?? known ?? {}
  return {
    state,
    ...(roles.length > 0 && { knownRoles: roles }),
    ...(release !== '' && { release }),
    ...(commit !== '' && { commit }),
    ...(build !== '' && { build }),
    ...(known?.drained && { drained: known.drained }),
  }
}

/** The others remember the zone of a node that does not answer. */
function healthOf(node: NodeId, reports: ReadonlyMap<NodeId, NodeReport>): Pick<NodeSummary, 'roles' | 'unready' | 'zone'> {
  const own = reports.get(node)?.membership.health
  const zones = own === undefined ? [...reports.values()].flatMap(({ membership }) => membership.health?.zones ?? []) : own.zones
  const zone = zones?.find((known) => known.node === node)?.zone
  return { ...(own && { roles: own.roles, unready: own.unready }), ...(zone !== undefined && { zone }) }
}

/** Picks the best report of each group: highest term, then the leader's, then highest commit index. */
function groupsOf(reports: ReadonlyMap<NodeId, NodeReport>): readonly GroupSummary[] {
  const best = new Map<number, MetaGroupStatus>()
  for (const { status } of reports.values()) {
    for (const group of status) {
      const before = best.get(group.group)
      if (before === undefined || isBetter(group, before)) best.set(group.group, group)
    }
  }
  return [...best.values()]
    .sort((a, b) => a.group - b.group)
    .map(({ group, role, leader, term, commit, voters, learners, votesMax, partial }) => {
      return { group, leader, term, commit, voters, learners, votesMax, partial, isSaidByLeader: role === 'leader' }
    })
}

/** Also lists the groups of which no member has answered. */
function withAssignments(reported: readonly GroupSummary[], assignments: readonly GroupAssignment[]): readonly GroupSummary[] {
  const groups = new Map(reported.map((summary) => [summary.group, summary]))
  for (const { group, replicas, voters, learners, leaving } of assignments) {
    const known = groups.get(group)
    const votesMax = group < FIRST_LOG_GROUP ? 0 : replicas
    const silent = {
      group,
      leader: 0,
      term: 0,
      commit: 0,
      voters: [...voters, ...leaving],
      learners: [],
      votesMax,
      partial: [],
      isSaidByLeader: false,
    }
    groups.set(group, { ...(known !== undefined && known.voters.length > 0 ? known : silent), assigned: { voters, learners } })
  }
  return [...groups.values()].sort((a, b) => a.group - b.group)
}

function isBetter(some: MetaGroupStatus, other: MetaGroupStatus): boolean {
  if (some.term !== other.term) return some.term > other.term
  return other.role !== 'leader' && (some.role === 'leader' || some.commit > other.commit)
}

/** The membership according to the node that has applied the most of the root metadata group. */
function newest(reports: ReadonlyMap<NodeId, NodeReport>): MetaMembers {
  const applied = ({ status }: NodeReport): number =>
    Math.max(0, ...status.filter(({ group }) => group === lowest(status)).map((group) => group.applied))
  const sorted = [...reports.values()].sort((a, b) => applied(b) - applied(a))
  return sorted[0]?.membership ?? { clusterVersion: 0, members: [] }
}

const lowest = (status: readonly MetaGroupStatus[]): number => Math.min(...status.map(({ group }) => group))
