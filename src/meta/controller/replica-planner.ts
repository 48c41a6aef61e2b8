// SPDX-License-Identifier: Apache-2.0
// Decides which nodes replicate and lead each log. Every node reports its roles and whether its disk is full. A node can be drained by
// an operator, and is drained automatically during a long outage.

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import { hasLogs, isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import { type ConfState, type GroupMembers, type GroupPlacement, type LeaderPolicy, roundRobin } from '#raft'
import type { NodeIncarnations } from './broker-nodes.ts'

const ROUND_MS = 1_000
/** The minimum number of full replicas per log, regardless of the number of voters. */
const FULL_REPLICAS_MIN = 3

export interface NodeProfile {
  readonly roles: readonly string[]
  /** The disk is nearly full, so the node should not lead any group. */
  readonly isFull?: boolean
  /** The node keeps a full replica of every log. */
  readonly keepsAll?: boolean
}

/** Why a node is drained. 'operator' lasts until the operator undoes it; 'away' lasts until the node is online again. */
export interface DrainRecord {
  readonly by: 'operator' | 'away'
}

/** The members of the cluster by the roles that they have reported. */
export interface MemberRoles {
  /** Nodes with replicas of the logs on disk: engines, and brokers that also have the meta role. */
  readonly replicas: readonly NodeId[]
  readonly engines: readonly NodeId[]
  /** Engines that may vote in logs. */
  readonly eligible: readonly NodeId[]
  /** Metadata voters that have never started, so that their roles are unknown. */
  readonly unreported: readonly NodeId[]
}

export interface ReplicaPlannerDeps {
  readonly self: NodeId
  readonly roles: readonly string[]
  readonly isFull: () => boolean
  readonly keepsAll: boolean
  /** The membership of the root metadata group. */
  readonly conf: () => ConfState
  /** Whether this node is the metadata leader, which drains offline nodes. */
  readonly leads: () => boolean
  /** How long a node may be offline before it is drained. */
  readonly replaceAfterMs: () => number
}

export class ReplicaPlanner implements Component, LeaderPolicy {
  readonly name = 'duties'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #view: ReplicaPlannerDeps
  readonly #incarnations: NodeIncarnations
  readonly #profiles: ClusterTable<NodeProfile>
  readonly #drained: ClusterTable<DrainRecord>
  /** When this node first saw each member fenced. */
  #deadSinceMs: ReadonlyMap<NodeId, number> = new Map()
  #isLoaded = false
  readonly #rounds: PeriodicTask

  constructor(ports: Pick<Ports, 'clock' | 'logger'>, tables: ClusterTables, incarnations: NodeIncarnations, view: ReplicaPlannerDeps) {
    this.#ports = { ...ports, logger: ports.logger.scope('controller') }
    this.#view = view
    this.#incarnations = incarnations
    this.#profiles = tables.table('nodeDuties', readProfile)
    this.#drained = tables.table('drainedNodes', readDrainRecord)
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#round())
  }

  async load(): Promise<void> {
    await this.#profiles.watch(() => undefined)
    await this.#drained.watch(() => undefined)
    this.#isLoaded = true
  }

  async start(): Promise<void> {
    if (!this.#isLoaded) await this.load()
    await this.#round()
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  warnings(): readonly string[] {
    const { self, roles, conf } = this.#view
    if (roles.includes('meta') || !conf().voters.includes(self)) return []
    return ['this node votes in the metadata without the role "meta", because it is a founder or was promoted: add "meta" to its roles']
  }

  /** Describes a cluster that has the nodes for more copies of each message, but runs engines on too few of them. */
  engineShortage(): string | undefined {
    const { voters, learners } = this.#view.conf()
    const members = [...voters, ...learners].filter((node) => !isBrokerNode(node))
    const engines = members.filter((node) => this.#has(node, 'engine')).length
    if (engines === 0 || engines >= Math.min(FULL_REPLICAS_MIN, members.length)) return undefined
    return `the logs are under-replicated, with ${engines} of ${FULL_REPLICAS_MIN} engines: add nodes with the role "engine"`
  }

  get drained(): ReadonlyMap<NodeId, DrainRecord> {
    return new Map([...this.#drained.entries].map(([name, draining]) => [Number(name), draining]))
  }

  /** Resolves on commit. Votes and leadership then move to other nodes where possible. */
  async drain(node: NodeId): Promise<void> {
    await this.#drained.put(String(node), { by: 'operator' })
    this.#ports.logger.log('info', 'draining node: moving its votes and leadership to other nodes', { node, by: 'operator' })
  }

  async undrain(node: NodeId): Promise<void> {
    if (await this.#drained.remove(String(node))) this.#ports.logger.log('info', 'node is no longer drained', { node })
  }

  mayLead(node: NodeId): boolean {
    return !this.#isDrained(node) && this.#profiles.entries.get(String(node))?.isFull !== true
  }

  /** Engines that report a nearly full disk, excluding those drained for being offline. */
  fullEngines(): readonly NodeId[] {
    const { voters, learners } = this.#view.conf()
    const isFull = (name: string): boolean =>
      this.#profiles.entries.get(name)?.isFull === true && this.#drained.entries.get(name)?.by !== 'away'
    return [...voters, ...learners].filter((node) => isFull(String(node)) && this.#has(node, 'engine'))
  }

  memberRoles(): MemberRoles {
    const { voters, learners } = this.#view.conf()
    const hasReported = (node: NodeId): boolean => this.#profiles.entries.has(String(node))
    const replicas = [...voters, ...learners].filter((node) => hasReported(node) && hasLogs(this.rolesOf(node)))
    const engines = replicas.filter((node) => this.#has(node, 'engine'))
    return {
      replicas,
      engines,
      eligible: engines.filter((node) => this.#mayVote(node, voters)),
      unreported: voters.filter((node) => !hasReported(node)),
    }
  }

  /** The nodes that may vote in a new log, and the others that follow it. There are no voters until a quorum of the metadata has reported its roles. */
  logHosts(): GroupMembers {
    const { voters, learners } = this.#view.conf()
    const { eligible, unreported } = this.memberRoles()
    return {
      voters: unreported.length < voters.length / 2 ? eligible : [],
      learners: [...voters, ...learners].filter((node) => !eligible.includes(node) && hasLogs(this.rolesOf(node))),
    }
  }

  orderOf({ id, conf }: { readonly id: number; readonly conf: ConfState }): readonly NodeId[] {
    return [...(this.#placement(id)?.candidates ?? []), ...roundRobin(conf.voters, id)]
  }

  /** The target placement of a log group. Undefined while the metadata membership is unknown or changing. */
  placesOf(group: number, votesMax: number): GroupPlacement | undefined {
    const placement = this.#placement(group)
    if (placement === undefined) return undefined
    const { candidates, followers, engines } = placement
    const staying = candidates.filter((node) => !this.#isDrained(node))
    // Future voters become full replicas immediately.
    const fullReplicasMin = Math.max(votesMax, FULL_REPLICAS_MIN)
    const wanted = new Set([...candidates.slice(0, fullReplicasMin), ...engines.slice(0, fullReplicasMin)])
    const fullReplicas = engines.filter((node) => wanted.has(node) || this.#profiles.entries.get(String(node))?.keepsAll === true)
    const partialReplicas = followers.filter((node) => !isBrokerNode(node) && !fullReplicas.includes(node))
    const alwaysPartial = partialReplicas.filter((node) => !engines.includes(node))
    return {
      candidates: staying.length < votesMax ? candidates : staying,
      followers,
      votesMax,
      fullReplicas,
      partialReplicas,
      alwaysPartial,
    }
  }

  #placement(group: number): (Pick<GroupPlacement, 'candidates' | 'followers'> & { readonly engines: readonly NodeId[] }) | undefined {
    const { voters, learners, outgoing } = this.#view.conf()
    // Before the roles are loaded, every member would count as an engine.
    if (!this.#isLoaded || voters.length === 0 || outgoing.length > 0) return undefined
    const members = [...voters, ...learners]
    const engines = members.filter((node) => this.#has(node, 'engine'))
    const inOrder = (nodes: readonly NodeId[]): readonly NodeId[] => {
      const rotated = roundRobin(nodes, group)
      return [...rotated.filter((node) => !this.#isDrained(node)), ...rotated.filter((node) => this.#isDrained(node))]
    }
    return {
      engines: inOrder(engines),
      candidates: inOrder(engines.filter((node) => this.#mayVote(node, voters))),
      followers: members.filter((node) => hasLogs(this.rolesOf(node))),
    }
  }

  /** An engine that also has the meta role votes in logs only after it was promoted in the metadata. */
  #mayVote(engine: NodeId, metadataVoters: readonly NodeId[]): boolean {
    return metadataVoters.includes(engine) || !this.#has(engine, 'meta')
  }

  #isDrained(node: NodeId): boolean {
    return this.#drained.entries.has(String(node))
  }

  #has(node: NodeId, role: string): boolean {
    return this.rolesOf(node).includes(role)
  }

  /** A node that has not reported its roles, such as one running an earlier release, is assumed to have all of them. */
  rolesOf(node: NodeId): readonly string[] {
    if (isBrokerNode(node)) return ['broker']
    return this.#profiles.entries.get(String(node))?.roles ?? ALL_ROLES
  }

  async #round(): Promise<void> {
    try {
      await this.#reportProfile()
      await this.#drainOffline()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#ports.logger.log('debug', 'cannot update node roles and drain status yet', { reason: messageOf(error) })
    }
  }

  async #reportProfile(): Promise<void> {
    const { self, roles, isFull, keepsAll } = this.#view
    if (isBrokerNode(self)) return
    const own = { roles, ...(isFull() && { isFull: true }), ...(keepsAll && { keepsAll }) }
    const reported = this.#profiles.entries.get(String(self))
    if (reported === undefined || JSON.stringify(reported) !== JSON.stringify(own)) await this.#profiles.put(String(self), own)
  }

  async #drainOffline(): Promise<void> {
    if (!this.#view.leads()) {
      this.#deadSinceMs = new Map()
      return
    }
    const nowMs = this.#ports.clock.monotonic()
    const incarnations = await this.#incarnations.incarnations()
    const { voters, learners } = this.#view.conf()
    const isMember = (node: NodeId): boolean => !isBrokerNode(node) && (voters.includes(node) || learners.includes(node))
    const dead = incarnations
      .filter((incarnation) => isMember(incarnation.node) && this.#incarnations.isFenced(incarnation))
      .map(({ node }) => node)
    this.#deadSinceMs = new Map(dead.map((node) => [node, this.#deadSinceMs.get(node) ?? nowMs]))
    for (const [node, sinceMs] of this.#deadSinceMs) {
      if (nowMs - sinceMs < this.#view.replaceAfterMs() || this.#drained.entries.has(String(node))) continue
      await this.#drained.add(String(node), { by: 'away' })
      this.#ports.logger.log('warn', 'node has been offline too long: moving its votes to other nodes', { node })
    }
    for (const [name, { by }] of [...this.#drained.entries])
      if (by === 'away' && !dead.includes(Number(name))) await this.undrain(Number(name))
  }
}

const ALL_ROLES: readonly string[] = ['meta', 'broker', 'engine']

function readProfile(value: unknown): NodeProfile | undefined {
  const { roles, isFull, keepsAll } = (value ?? {}) as Partial<Record<keyof NodeProfile, unknown>>
  if (!Array.isArray(roles) || !roles.every((role) => typeof role === 'string')) return undefined
  return { roles, ...(isFull === true && { isFull }), ...(keepsAll === true && { keepsAll }) }
}

function readDrainRecord(value: unknown): DrainRecord | undefined {
  const { by } = (value ?? {}) as Partial<Record<keyof DrainRecord, unknown>>
  return by === 'operator' || by === 'away' ? { by } : undefined
}
