// SPDX-License-Identifier: Apache-2.0
// Runs the balancer on the root leader and commits its decisions. Any node can place a new log and report the plan.
//
// Placement begins in two steps. The first state row stops all leaders from applying the earlier rule, so only the logs catalogued
// by then can have left their founders. Once each of those has a row, the state becomes `isAdopted`.
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogReplication, NewLog } from '#contract/client/cluster/log-catalogue'
import type { GroupAssignment } from '#contract/client/meta-admin-client'
import type { NodeProfiles } from '../node-profiles.ts'
import { type Assignment, hostsIn, reassigned } from './assignment.ts'
import { abandonMove, budgetOf, type Change, type Host, isActive, Load, planBytes, planPool, repair, repairPool } from './balancer.ts'
import { adopt, followersOf } from './before-placement.ts'
import type { DiskBudget } from './disk-budget.ts'
import type { DiskSurvey } from './disk-survey.ts'
import { type KnownGroup, type PlacementTable, ROWS_PER_COMMIT } from './placement-table.ts'

const ROUND_MS = 500
const SURVEY_MS = 10_000
/** The oldest disk figures on which a replica is added. */
const FRESH_MS = 1_000
/** For this long after it got a new replica, a group is the last choice for balancing. */
const SPARED_MS = 3_600_000

export interface PlacementPlannerOptions {
  readonly self: NodeId
  /** Whether this node leads the root group. */
  readonly leads: () => boolean
  readonly disks: Pick<DiskSurvey, 'usage' | 'refresh'>
}

interface Pool {
  readonly kind: KnownGroup['kind']
  readonly hosts: readonly Host[]
  readonly groups: Assignment[]
}

export class PlacementPlanner implements Component {
  readonly name = 'placement'
  readonly #clock: Ports['clock']
  readonly #logger: Ports['logger']
  readonly #table: PlacementTable
  readonly #nodes: NodeProfiles
  readonly #options: PlacementPlannerOptions
  readonly #rounds: PeriodicTask
  /** The inputs of the last round that found nothing to do. */
  #settledInputs = ''
  /** As of the last plan: how often to survey the disks, and the groups that wait for space. */
  #surveyMs = Number.POSITIVE_INFINITY
  #blocked: readonly number[] = []
  /** By group, when this node last gave it a new replica. */
  readonly #movedAtMs = new Map<number, number>()
  /** Whether the current round has surveyed the disks. */
  #hasSurveyed = false
  /** The logs that this node has placed on the current engines. Many can be in flight before the catalogue shows any. */
  #created = { engines: '', count: 0, load: new Load() }

  constructor(
    { clock, logger }: Pick<Ports, 'clock' | 'logger'>,
    table: PlacementTable,
    nodes: NodeProfiles,
    options: PlacementPlannerOptions,
  ) {
    this.#clock = clock
    this.#logger = logger.scope('controller')
    this.#table = table
    this.#nodes = nodes
    this.#options = options
    this.#rounds = new PeriodicTask(clock, ROUND_MS, () => this.#round())
  }

  async start(): Promise<void> {
    await this.#round()
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  warnings(): readonly string[] {
    const [first] = this.#blocked
    if (first === undefined || !this.#options.leads()) return []
    const groups = this.#blocked.length === 1 ? `group ${first}` : `${this.#blocked.length} groups, such as group ${first}`
    return [`no engine has the disk space for another replica of ${groups}: free some space, or add an engine`]
  }

  /** Chooses the founders of a new log. Throws notReady without engines. */
  place({ replicas, copies, leader, isReachable }: NewLog): LogReplication {
    const hosts = this.#nodes.hostsOfNewLogs().map((host) => ({ ...host, isDown: host.isDown || !isReachable(host.id) }))
    if (!hosts.some(({ mayVote }) => mayVote))
      throw new PlatformError(ERROR_CODES.notReady, 'the cluster has no engine to store a new log yet')
    const able = hosts.filter((host) => isActive(host) && !host.isDown && !host.isFull).map(({ id }) => id)
    if (able.join() !== this.#created.engines) this.#created = { engines: able.join(), count: 0, load: new Load() }
    const turn = this.#options.self + this.#created.count++
    const first = able.filter((node, at) => (able.includes(leader ?? 0) ? node === leader : at === turn % able.length))
    this.#created.load.add(first)
    const group = { id: turn, replicas, copies, voters: first, learners: [], leaving: [] }
    const { voters, learners } = repair(group, hosts, this.#created.load)
    const followers = this.#table.state === undefined ? followersOf('log', this.#nodes) : []
    const others = [...new Set([...learners, ...followers])].filter((node) => !voters.includes(node))
    return { replicas, ...(copies && { copies }), voters, learners: others }
  }

  /** Every group's replica set, including the adoptions and repairs that are not committed yet. */
  assignments(): readonly GroupAssignment[] {
    if (!this.#table.isLoaded) return []
    const pools = this.#pools((group) => (group.isInitialStripe ? undefined : adopt(group, this.#nodes)))
    const budget = budgetOf(this.#options.disks.usage, logsIn(pools), this.#nodes.hostsFor('log'))
    return pools.flatMap(({ groups, hosts }) => {
      const repairs = repairPool(groups, hosts, budget)
      return groups.map((group) => {
        const { id, replicas, voters, learners, leaving } = reassigned(group, repairs.get(group.id) ?? group)
        return { group: id, replicas, voters, learners, leaving }
      })
    })
  }

  async #round(): Promise<void> {
    try {
      if (!this.#options.leads()) return
      this.#hasSurveyed = false
      if (Number.isFinite(this.#surveyMs)) await this.#survey(this.#surveyMs)
      if (this.#inputs() === this.#settledInputs) return
      do await this.#table.upToDate()
      while (this.#nodes.isMembershipStable && (await this.#step()))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('debug', 'cannot update the placement yet', { reason: messageOf(error) })
    }
  }

  /** Derives one commit from the current table. Resolves with whether another should follow at once. */
  async #step(): Promise<boolean> {
    const table = this.#table
    const obsolete = table.obsoleteRows()
    if (obsolete.length > 0) return await table.commit(obsolete.map((group) => [group, undefined]))
    if (table.state === undefined) return await table.commitState(false)
    const unassigned = [...table.groups.values()].filter(({ id }) => table.assignmentOf(id) === undefined)
    const adopted = unassigned.filter(({ isInitialStripe }) => !isInitialStripe).slice(0, ROWS_PER_COMMIT)
    if (adopted.length > 0) return await table.commit(adopted.map((group) => [group.id, adopt(group, this.#nodes)]))
    if (!table.state.isAdopted) return await table.commitState(true)
    const changed = this.#plan().slice(0, ROWS_PER_COMMIT)
    if (changed.length === 0) this.#settledInputs = this.#inputs()
    const moved = changed.filter((row) => this.#addsLogReplica(row))
    if (!this.#hasSurveyed && moved.length > 0 && (await this.#survey(FRESH_MS))) return true
    if (changed.length === 0 || !(await table.commit(changed.map((row) => [row.id, row])))) return false
    this.#logger.log('info', 'reassigned replicas or leaders', { groups: changed.map(({ id }) => id).join(' ') })
    for (const { id } of moved) this.#movedAtMs.set(id, this.#clock.monotonic())
    return false
  }

  #plan(): readonly Assignment[] {
    for (const [group, atMs] of this.#movedAtMs) if (this.#clock.monotonic() - atMs > SPARED_MS) this.#movedAtMs.delete(group)
    const pools = this.#pools(() => undefined)
    const logs = logsIn(pools)
    const engines = this.#nodes.hostsFor('log')
    const budget = budgetOf(this.#options.disks.usage, logs, engines)
    const abandoned = abandonedMoves(logs, engines, budget)
    if (abandoned.length > 0) return abandoned
    const byCount = pools.flatMap(({ groups, hosts, kind }) =>
      applied(groups, planPool(groups, hosts, kind === 'log' ? budget : undefined, this.#movedAtMs)),
    )
    this.#blocked = [...budget.blocked]
    // Sizes do not matter while every engine has every log.
    const canMove = logs.some(({ voters, learners }) => voters.length + learners.length < engines.length)
    this.#surveyMs = !canMove ? Number.POSITIVE_INFINITY : budget.isComplete ? SURVEY_MS : FRESH_MS
    return byCount.length > 0 || !canMove ? byCount : applied(logs, planBytes(logs, engines, budget))
  }

  #addsLogReplica(row: Assignment): boolean {
    const before = this.#table.assignmentOf(row.id)
    return this.#table.groups.get(row.id)?.kind === 'log' && before !== undefined && hostsIn(row).length > hostsIn(before).length
  }

  async #survey(ageMsMax: number): Promise<boolean> {
    this.#hasSurveyed = await this.#options.disks.refresh(this.#nodes.hostsFor('log'), ageMsMax)
    if (this.#hasSurveyed) this.#settledInputs = ''
    return this.#hasSurveyed
  }

  #pools(unassigned: (group: KnownGroup) => Assignment | undefined): readonly Pool[] {
    const pools = new Map<string, Pool>()
    for (const group of this.#table.groups.values()) {
      const assignment = this.#table.assignmentOf(group.id) ?? unassigned(group)
      if (assignment === undefined) continue
      const pool: Pool = pools.get(group.pool) ?? { kind: group.kind, hosts: this.#nodes.hostsFor(group.kind), groups: [] }
      pools.set(group.pool, pool)
      pool.groups.push(group.kind === 'meta' ? { ...assignment, replicas: this.#nodes.metaReplicas() } : assignment)
    }
    return [...pools.values()]
  }

  #inputs(): string {
    const nodes = this.#nodes
    return JSON.stringify([this.#table.version, nodes.hostsFor('log'), nodes.hostsFor('meta'), nodes.metaReplicas()])
  }
}

const logsIn = (pools: readonly Pool[]): readonly Assignment[] => pools.flatMap(({ kind, groups }) => (kind === 'log' ? groups : []))

const applied = (groups: readonly Assignment[], changes: ReadonlyMap<number, Change>): readonly Assignment[] =>
  groups.flatMap((group) => {
    const change = changes.get(group.id)
    return change === undefined ? [] : { ...reassigned(group, change), ...change }
  })

function abandonedMoves(logs: readonly Assignment[], engines: readonly Host[], budget: DiskBudget): readonly Assignment[] {
  return logs.flatMap((log) => {
    if (log.leaving.length === 0) return []
    const targets = log.joined.map(({ node }) => node)
    const change = abandonMove(log, targets, engines, budget)
    return change === undefined ? [] : reassigned(log, change)
  })
}
