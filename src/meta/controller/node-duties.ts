// SPDX-License-Identifier: Apache-2.0
// Decides which nodes replicate and lead each log. Every node reports its roles and whether its disk is full. A node can be drained by
// an operator, and is drained automatically during a long outage.
import { hasLogs, isBrokerNode } from '#base/broker-node'
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import { Rounds } from '#base/pace/rounds'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import { type ConfState, type GroupMembers, type GroupPlaces, inTurn, type LeaderPlaces } from '#raft'
import type { NodeLives } from './broker-nodes.ts'

const ROUND_MS = 1_000
/** The minimum number of full replicas per log, regardless of the number of voters. */
const WHOLE_MIN = 3

export interface NodeDuty {
  readonly roles: readonly string[]
  /** The disk is nearly full, so the node should not lead any group. */
  readonly isFull?: boolean
  /** The node keeps a full replica of every log. */
  readonly keepsAll?: boolean
}

/** Why a node is drained. 'operator' lasts until the operator undoes it; 'away' lasts until the node is online again. */
export interface Draining {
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

export interface DutiesView {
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

export class NodeDuties implements Component, LeaderPlaces {
  readonly name = 'duties'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #view: DutiesView
  readonly #lives: NodeLives
  readonly #duties: ClusterTable<NodeDuty>
  readonly #drained: ClusterTable<Draining>
  /** When this node first saw each member fenced. */
  #deadSinceMs: ReadonlyMap<NodeId, number> = new Map()
  #isLoaded = false
  readonly #rounds: Rounds

  constructor(ports: Pick<Ports, 'clock' | 'logger'>, tables: ClusterTables, lives: NodeLives, view: DutiesView) {
    this.#ports = { ...ports, logger: ports.logger.scope('controller') }
    this.#view = view
    this.#lives = lives
    this.#duties = tables.table('nodeDuties', readDuty)
    this.#drained = tables.table('drainedNodes', readDraining)
    this.#rounds = new Rounds(ports.clock, ROUND_MS, () => this.#round())
  }

  async start(): Promise<void> {
    await this.#duties.follow(() => undefined)
    await this.#drained.follow(() => undefined)
    this.#isLoaded = true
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
    if (engines === 0 || engines >= Math.min(WHOLE_MIN, members.length)) return undefined
    return `the logs are under-replicated, with ${engines} of ${WHOLE_MIN} engines: add nodes with the role "engine"`
  }

  get drained(): ReadonlyMap<NodeId, Draining> {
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
    return !this.#isDrained(node) && this.#duties.entries.get(String(node))?.isFull !== true
  }

  /** Engines that report a nearly full disk, excluding those drained for being offline. */
  fullEngines(): readonly NodeId[] {
    const { voters, learners } = this.#view.conf()
    const isFull = (name: string): boolean =>
      this.#duties.entries.get(name)?.isFull === true && this.#drained.entries.get(name)?.by !== 'away'
    return [...voters, ...learners].filter((node) => isFull(String(node)) && this.#has(node, 'engine'))
  }

  memberRoles(): MemberRoles {
    const { voters, learners } = this.#view.conf()
    const hasReported = (node: NodeId): boolean => this.#duties.entries.has(String(node))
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
    return [...(this.#places(id)?.candidates ?? []), ...inTurn(conf.voters, id)]
  }

  /** The target placement of a log group. Undefined while the metadata membership is unknown or changing. */
  placesOf(group: number, votesMax: number): GroupPlaces | undefined {
    const places = this.#places(group)
    if (places === undefined) return undefined
    const { candidates, followers, engines } = places
    const staying = candidates.filter((node) => !this.#isDrained(node))
    // Future voters become full replicas immediately.
    const wholeMin = Math.max(votesMax, WHOLE_MIN)
    const wanted = new Set([...candidates.slice(0, wholeMin), ...engines.slice(0, wholeMin)])
    const keepers = engines.filter((node) => wanted.has(node) || this.#duties.entries.get(String(node))?.keepsAll === true)
    const others = followers.filter((node) => !isBrokerNode(node) && !keepers.includes(node))
    const alwaysPartial = others.filter((node) => !engines.includes(node))
    return { candidates: staying.length < votesMax ? candidates : staying, followers, votesMax, keepers, others, alwaysPartial }
  }

  #places(group: number): (Pick<GroupPlaces, 'candidates' | 'followers'> & { readonly engines: readonly NodeId[] }) | undefined {
    const { voters, learners, outgoing } = this.#view.conf()
    // Before the roles are loaded, every member would count as an engine.
    if (!this.#isLoaded || voters.length === 0 || outgoing.length > 0) return undefined
    const members = [...voters, ...learners]
    const engines = members.filter((node) => this.#has(node, 'engine'))
    const inOrder = (nodes: readonly NodeId[]): readonly NodeId[] => {
      const turn = inTurn(nodes, group)
      return [...turn.filter((node) => !this.#isDrained(node)), ...turn.filter((node) => this.#isDrained(node))]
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
    return this.#duties.entries.get(String(node))?.roles ?? ALL_ROLES
  }

  async #round(): Promise<void> {
    try {
      await this.#tellOwn()
      await this.#judgeAway()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#ports.logger.log('debug', 'cannot update node roles and drain status yet', { reason: messageOf(error) })
    }
  }

  async #tellOwn(): Promise<void> {
    const { self, roles, isFull, keepsAll } = this.#view
    if (isBrokerNode(self)) return
    const own = { roles, ...(isFull() && { isFull: true }), ...(keepsAll && { keepsAll }) }
    const told = this.#duties.entries.get(String(self))
    if (told === undefined || JSON.stringify(told) !== JSON.stringify(own)) await this.#duties.put(String(self), own)
  }

  async #judgeAway(): Promise<void> {
    if (!this.#view.leads()) {
      this.#deadSinceMs = new Map()
      return
    }
    const nowMs = this.#ports.clock.monotonic()
    const lives = await this.#lives.lives()
    const { voters, learners } = this.#view.conf()
    const isMember = (node: NodeId): boolean => !isBrokerNode(node) && (voters.includes(node) || learners.includes(node))
    const dead = lives.filter((life) => isMember(life.node) && this.#lives.isFenced(life)).map(({ node }) => node)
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

function readDuty(value: unknown): NodeDuty | undefined {
  const { roles, isFull, keepsAll } = (value ?? {}) as Partial<Record<keyof NodeDuty, unknown>>
  if (!Array.isArray(roles) || !roles.every((role) => typeof role === 'string')) return undefined
  return { roles, ...(isFull === true && { isFull }), ...(keepsAll === true && { keepsAll }) }
}

function readDraining(value: unknown): Draining | undefined {
  const { by } = (value ?? {}) as Partial<Record<keyof Draining, unknown>>
  return by === 'operator' || by === 'away' ? { by } : undefined
}
