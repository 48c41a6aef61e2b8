// SPDX-License-Identifier: Apache-2.0
// What placement needs to know about the members. Every node reports its roles and whether its disk is full. A node can be drained by
// an operator, and is drained automatically during a long outage.

import { CoalescedCall } from '#base/async/coalesced-call'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError, messageOf } from '#base/error'
import { hasLogs, isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { arrayOf, isBoolean, isCount, isString, objectOf } from '#base/text/json-shape'
import { BUILD, VERSION } from '#base/version'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { DiskPressure } from '#contract/client/cluster/disk-pressure'
import type { KnownNode, NodeZone, ProgramIdentity } from '#contract/client/meta-admin-client'
import type { ConfState } from '#raft'
import type { NodeIncarnations } from './broker-nodes.ts'
import { COPIES_MIN, type Host } from './placement/balancer.ts'

export const PROFILES_TABLE = 'nodeDuties'
export const DRAINED_TABLE = 'drainedNodes'
const ROUND_MS = 1_000

export interface NodeProfile extends Partial<DiskPressure>, ProgramIdentity {
  readonly roles: readonly string[]
  /** The disk is nearly full, so the node should not lead any group. */
  readonly isFull?: boolean
  /** The node keeps a full replica of every log. */
  readonly keepsAll?: boolean
  /** The host part of the node's address. */
  readonly machine?: string
  readonly zone?: string
  /** The node's `meta.replicas`, if it sets a limit. */
  readonly metaReplicas?: number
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

export interface NodeProfilesDeps {
  readonly self: NodeId
  readonly roles: readonly string[]
  readonly commit: string | undefined
  readonly isFull: () => boolean
  /** Undefined if there is nothing to report. */
  readonly diskPressure: () => DiskPressure | undefined
  readonly keepsAll: boolean
  readonly machine: string
  readonly zone: string | undefined
  readonly metaReplicas: number
  /** The membership of the root metadata group. */
  readonly conf: () => ConfState
  /** Whether this node is the metadata leader, which drains offline nodes. */
  readonly leads: () => boolean
  /** How long a node may be offline before it is drained. */
  readonly replaceAfterMs: () => number
}

export class NodeProfiles implements Component {
  readonly name = 'duties'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #view: NodeProfilesDeps
  readonly #incarnations: NodeIncarnations
  readonly #profiles: ClusterTable<NodeProfile>
  readonly #drained: ClusterTable<DrainRecord>
  /** When this node first saw each member fenced. Only the root leader keeps track. */
  #deadSinceMs: ReadonlyMap<NodeId, number> = new Map()
  readonly #rounds: PeriodicTask
  readonly #reports = new CoalescedCall(() => this.#reportProfile())

  constructor(ports: Pick<Ports, 'clock' | 'logger'>, tables: ClusterTables, incarnations: NodeIncarnations, view: NodeProfilesDeps) {
    this.#ports = { ...ports, logger: ports.logger.scope('controller') }
    this.#view = view
    this.#incarnations = incarnations
    this.#profiles = tables.table(PROFILES_TABLE, readProfile)
    this.#drained = tables.table(DRAINED_TABLE, readDrainRecord)
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#round())
  }

  /** Must resolve before `start`. Reports later changes of the members' profiles. */
  async load(changed: () => void): Promise<void> {
    await this.#profiles.watch(changed)
    await this.#drained.watch(() => undefined)
  }

  async start(): Promise<void> {
    await this.#round()
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  /** Reports a change at once, instead of with the next round, which also repeats a failed report. */
  announce(): void {
    if (this.#rounds.isRunning) void this.#reports.join().catch(ignoreFailure)
  }

  warnings(): readonly string[] {
    const { self, roles, conf, zone } = this.#view
    const warnings: string[] = []
    if (!roles.includes('meta') && conf().voters.includes(self))
      warnings.push(
        'this node votes in the metadata without the role "meta", because it is a founder or was promoted: add "meta" to its roles',
      )
    if (zone === undefined && !isBrokerNode(self) && this.zones().length > 0)
      warnings.push('other nodes have a zone, but this one has none, so its replicas may share a zone with theirs: set "zone"')
    return warnings
  }

  /** Describes a cluster that has the nodes for more copies of each message, but runs engines on too few of them. */
  engineShortage(): string | undefined {
    const { voters, learners } = this.#view.conf()
    const members = [...voters, ...learners].filter((node) => !isBrokerNode(node))
    const engines = members.filter((node) => this.#has(node, 'engine')).length
    if (engines === 0 || engines >= Math.min(COPIES_MIN, members.length)) return undefined
    return `the logs are under-replicated, with ${engines} of ${COPIES_MIN} engines: add nodes with the role "engine"`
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
    return !this.#isDrained(node) && !this.isFull(node)
  }

  isFull(node: NodeId): boolean {
    return this.#profiles.entries.get(String(node))?.isFull === true
  }

  /** Engines that report a nearly full disk, excluding those drained for being offline. */
  fullEngines(): readonly NodeId[] {
    const { voters, learners } = this.#view.conf()
    return [...voters, ...learners].filter((node) => this.isFull(node) && !this.#isAway(node) && this.#has(node, 'engine'))
  }

  diskPressureOf(node: NodeId): DiskPressure {
    const { isShort = false, blocksQueues = false, refused = [] } = this.#profiles.entries.get(String(node)) ?? {}
    return { isShort, blocksQueues, refused }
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

  members(): readonly NodeId[] {
    const { voters, learners, learnersNext } = this.#view.conf()
    return [...voters, ...learners, ...learnersNext].sort((a, b) => a - b)
  }

  /** False while the root's membership is unknown or changing. */
  get isMembershipStable(): boolean {
    const { voters, outgoing } = this.#view.conf()
    return voters.length > 0 && outgoing.length === 0
  }

  /** The nodes that can store logs, or data and offset groups. A founder that has never started counts as down. */
  hostsFor(kind: 'log' | 'meta'): readonly Host[] {
    const { voters } = this.#view.conf()
    const able = this.members().filter((node) => (kind === 'log' ? this.#has(node, 'engine') : voters.includes(node)))
    return able.map((id) => {
      const { isFull = false, keepsAll = false } = this.#profiles.entries.get(String(id)) ?? {}
      const isDown = this.#deadSinceMs.has(id) || (voters.includes(id) && !this.#profiles.entries.has(String(id)))
      const state = { mayVote: this.#mayVote(id, voters), isDrained: this.#isDrained(id), isDown, isAway: this.#isAway(id) }
      return { id, machine: this.machineOf(id), zone: this.zoneOf(id), isFull, keepsAll: keepsAll && kind === 'log', ...state }
    })
  }

  /** A node that has not reported its address counts as a machine of its own. */
  machineOf(node: NodeId): string {
    return this.#profiles.entries.get(String(node))?.machine ?? `node ${node}`
  }

  /** Undefined for a node without a zone, and for a broker-only node, which has no profile. */
  zoneOf(node: NodeId): string | undefined {
    return this.#profiles.entries.get(String(node))?.zone
  }

  /** The zones of the members with storage, and of this node. */
  zones(): readonly NodeZone[] {
    const { self, zone: own } = this.#view
    return this.members().flatMap((node) => {
      const zone = node === self ? own : this.zoneOf(node)
      return zone === undefined ? [] : { node, zone }
    })
  }

  /** Without `hasLeader`, nobody detects failures, and no node counts as alive. */
  async known(hasLeader: boolean): Promise<readonly KnownNode[]> {
    const incarnations = hasLeader ? await this.#incarnations.incarnations() : []
    const alive = new Set(incarnations.filter((incarnation) => !this.#incarnations.isFenced(incarnation)).map(({ node }) => node))
    return this.members().map((node) => {
      const {
        roles = isBrokerNode(node) ? ['broker'] : [],
        release = '',
        commit = '',
        build = '',
      } = this.#profiles.entries.get(String(node)) ?? {}
      const drained = this.#isAway(node) ? 'outage' : this.#isDrained(node) ? 'operator' : undefined
      return { node, roles, release, commit, build, drained, isAlive: alive.has(node) }
    })
  }

  /** The engines that have reported their roles. Empty until a quorum of the metadata has. */
  hostsOfNewLogs(): readonly Host[] {
    const { engines, unreported } = this.memberRoles()
    return unreported.length < this.#view.conf().voters.length / 2 ? this.hostsFor('log').filter(({ id }) => engines.includes(id)) : []
  }

  /** The number of voters of a data or offset group. If the root's voters are configured differently, the highest applies. */
  metaReplicas(): number {
    const { voters } = this.#view.conf()
    return Math.max(COPIES_MIN, ...voters.map((node) => this.#profiles.entries.get(String(node))?.metaReplicas ?? voters.length))
  }

  /** An engine that also has the meta role votes in logs only after it was promoted in the metadata. */
  #mayVote(engine: NodeId, metadataVoters: readonly NodeId[]): boolean {
    return metadataVoters.includes(engine) || !this.#has(engine, 'meta')
  }

  #isDrained(node: NodeId): boolean {
    return this.#drained.entries.has(String(node))
  }

  #isAway(node: NodeId): boolean {
    return this.#drained.entries.get(String(node))?.by === 'away'
  }

  #has(node: NodeId, role: string): boolean {
    return this.rolesOf(node).includes(role)
  }

  /** A node that has not reported its roles yet is assumed to have all of them. */
  rolesOf(node: NodeId): readonly string[] {
    if (isBrokerNode(node)) return ['broker']
    return this.#profiles.entries.get(String(node))?.roles ?? ALL_ROLES
  }

  async #round(): Promise<void> {
    try {
      await this.#reports.join()
      await this.#drainOffline()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#ports.logger.log('debug', 'cannot update node roles and drain status yet', { reason: messageOf(error) })
    }
  }

  async #reportProfile(): Promise<void> {
    const { self, roles, isFull, keepsAll, machine, zone, metaReplicas, commit } = this.#view
    if (isBrokerNode(self)) return
    const { isShort, blocksQueues, refused = [] } = this.#view.diskPressure() ?? {}
    const own = {
      roles,
      ...(isFull() && { isFull: true }),
      ...(keepsAll && { keepsAll }),
      machine,
      ...(zone !== undefined && { zone }),
      ...(metaReplicas > 0 && { metaReplicas }),
      ...(isShort === true && { isShort }),
      ...(blocksQueues === true && { blocksQueues }),
      ...(refused.length > 0 && { refused }),
      release: VERSION,
      ...(commit !== undefined && { commit }),
      build: BUILD,
    }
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

const isRefusedList = arrayOf(objectOf({ tenant: isCount, filter: isString, isPartitioned: isBoolean }))

function readProfile(value: unknown): NodeProfile | undefined {
  const { roles, isFull, keepsAll, machine, zone, metaReplicas, isShort, blocksQueues, refused, release, commit, build } = (value ??
    {}) as Partial<Record<keyof NodeProfile, unknown>>
  if (!Array.isArray(roles) || !roles.every((role) => typeof role === 'string')) return undefined
  return {
    roles,
    ...(isFull === true && { isFull }),
    ...(keepsAll === true && { keepsAll }),
    ...(typeof machine === 'string' && { machine }),
    ...(typeof zone === 'string' && { zone }),
    ...(typeof metaReplicas === 'number' && { metaReplicas }),
    ...(isShort === true && { isShort }),
    ...(blocksQueues === true && { blocksQueues }),
    ...(isRefusedList(refused) && { refused: refused as DiskPressure['refused'] }),
    ...(typeof release === 'string' && { release }),
    ...(typeof commit === 'string' && { commit }),
    ...(typeof build === 'string' && { build }),
  }
}

function readDrainRecord(value: unknown): DrainRecord | undefined {
  const { by } = (value ?? {}) as Partial<Record<keyof DrainRecord, unknown>>
  return by === 'operator' || by === 'away' ? { by } : undefined
}
