// SPDX-License-Identifier: Apache-2.0
// Who is to keep which log, and to lead it. Each node says what it is there for, and when its disk is full. An operator may have a node drained, and one that was away for long counts as drained
// until it is back.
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
/** So many nodes have all messages of each log, however few of them vote. */
const WHOLE_MIN = 3

export interface NodeDuty {
  readonly roles: readonly string[]
  /** It should lead nothing. */
  readonly isFull?: boolean
  /** It has all messages of all logs. */
  readonly keepsAll?: boolean
}

/** 'operator': until the operator says otherwise. 'away': until the node is back. */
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
  /** Of the metadata. */
  readonly conf: () => ConfState
  /** Whether this node leads the metadata, and so judges who is away. */
  readonly leads: () => boolean
  /** How long a node may be away. */
  readonly replaceAfterMs: () => number
}

export class NodeDuties implements Component, LeaderPlaces {
  readonly name = 'duties'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #view: DutiesView
  readonly #lives: NodeLives
  readonly #duties: ClusterTable<NodeDuty>
  readonly #drained: ClusterTable<Draining>
  /** Since when nodes count as dead here. */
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

  /** Nodes whose work goes to others, and why. */
  get drained(): ReadonlyMap<NodeId, Draining> {
    return new Map([...this.#drained.entries].map(([name, draining]) => [Number(name), draining]))
  }

  /** Resolves when it is committed: votes and leaders go to other nodes from then on, as far as there are any. */
  async drain(node: NodeId): Promise<void> {
    await this.#drained.put(String(node), { by: 'operator' })
    this.#ports.logger.log('info', 'a node is drained: others take over its votes and what it leads', { node, by: 'operator' })
  }

  async undrain(node: NodeId): Promise<void> {
    if (await this.#drained.remove(String(node))) this.#ports.logger.log('info', 'a node takes part in the logs again', { node })
  }

  mayLead(node: NodeId): boolean {
    return !this.#isDrained(node) && this.#duties.entries.get(String(node))?.isFull !== true
  }

  /** Members that keep messages and have said that their disk is nearly full, but for those that are away for long. */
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

  /** Who is to have the group of a log in which so many are to vote. Undefined while the members of the metadata change, or are not known. */
  placesOf(group: number, votesMax: number): GroupPlaces | undefined {
    const places = this.#places(group)
    if (places === undefined) return undefined
    const { candidates, followers, engines } = places
    const staying = candidates.filter((node) => !this.#isDrained(node))
    // One that is to vote soon gets its part at once.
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

  /** A node that has not told its roles yet, or is of a version that does not, has all. */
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
      this.#ports.logger.log('debug', 'what nodes are there for can not be written down at the moment', { reason: messageOf(error) })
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
      this.#ports.logger.log('warn', 'a node was away for so long that others take over its votes', { node })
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
