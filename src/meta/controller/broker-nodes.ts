// SPDX-License-Identifier: Apache-2.0
// Manages the membership of stateless brokers. They are admitted on request, join the root group as learners, and are removed when
// they leave or have been dead for a minute. Until the cluster is placed, they also join the other meta groups.
//
// A broker registers and sends heartbeats only once it has caught up, which can take much longer than a minute. Until then, answering
// a probe counts as liveness.

import { withTimeout } from '#base/async/deadline'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { BROKER_NODES_FROM, brokerIdAfter, isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { BrokerIdentity } from '#contract/record/session'
import type { ConfChange, RaftGroup } from '#raft'

/** Short, so that a newly admitted broker becomes a learner quickly. */
const ROUND_MS = 250
/** Grace period before a dead broker is removed, in case it was only partitioned. */
const DEAD_MS_MAX = 60_000
/** Pause between probes of nodes without a live incarnation. */
const PROBE_MS = 5_000
/** Tombstones to keep. An admitting node may lag behind the latest admissions and must not reuse their ids. */
const TOMBSTONES_MAX = 100
/**
 * The leader may drop a leaving broker from the root group before that broker has seen its own last commit. Raft's timeout for that grows
 * with `meta.election_timeout`, and can exceed the deadline of the shutdown.
 */
const LEAVE_MS_MAX = 4_000

export interface AdmittedNode {
  readonly address: string
  /** Marks a tombstone, which prevents reuse of the id. */
  readonly isGone?: boolean
}

/** The latest incarnations of the registered nodes. */
export interface NodeIncarnations {
  incarnations(): Promise<readonly BrokerIdentity[]>
  isFenced(incarnation: BrokerIdentity): boolean
}

export interface NodeAddresses {
  setAddress(node: NodeId, address: string): Promise<void>
  removeAddress(node: NodeId): Promise<void>
}

type FollowedGroup = Pick<RaftGroup, 'isLeader' | 'status' | 'changeMembers' | 'abandonRequests'>

/** Any call that a node answers while it starts. Rejects with a PlatformError when the node does not answer. */
type Probe = (node: NodeId) => Promise<object>

export class BrokerNodes implements Component {
  readonly name = 'broker nodes'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #self: NodeId
  readonly #table: ClusterTable<AdmittedNode>
  readonly #addresses: NodeAddresses
  readonly #incarnations: NodeIncarnations
  readonly #probe: Probe
  /** The first group is the root metadata group, whose leader removes dead brokers. */
  readonly #groups: () => readonly FollowedGroup[]
  /** For each node without a live incarnation: when that was noticed, or when the node last answered a probe. */
  #deadSinceMs = new Map<NodeId, number>()
  readonly #removesSelf: boolean
  readonly #rounds: PeriodicTask
  readonly #probes: PeriodicTask
  #isLeaving = false
  #loaded: Promise<void> | undefined

  /** `removesSelf` is false if a supervisor reports this broker's exit to the cluster instead. */
  constructor(
    ports: Pick<Ports, 'clock' | 'logger'>,
    self: NodeId,
    tables: ClusterTables,
    addresses: NodeAddresses,
    incarnations: NodeIncarnations,
    probe: Probe,
    groups: () => readonly FollowedGroup[],
    removesSelf = true,
  ) {
    this.#ports = { ...ports, logger: ports.logger.scope('members') }
    this.#self = self
    this.#table = tables.table('brokerNodes', readNode)
    this.#addresses = addresses
    this.#incarnations = incarnations
    this.#probe = probe
    this.#groups = groups
    this.#removesSelf = removesSelf
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#round())
    this.#probes = new PeriodicTask(ports.clock, PROBE_MS, () => this.#probeAll())
  }

  async start(): Promise<void> {
    await this.#load()
    this.#rounds.start()
    this.#probes.start()
  }

  /** True once this node has started to leave, so that its removal from the groups is expected. */
  get isLeaving(): boolean {
    return this.#isLeaving
  }

  /** A stateless broker leaves the cluster permanently when it stops. */
  async stop(): Promise<void> {
    this.#rounds.stop()
    this.#probes.stop()
    if (!isBrokerNode(this.#self)) return
    this.#isLeaving = true
    if (!this.#removesSelf) return
    try {
      await withTimeout(this.#ports.clock, LEAVE_MS_MAX, this.dismiss(this.#self), notConfirmed)
    } catch (error) {
      // The leader will remove this broker after the grace period.
      if (!isPlatformError(error)) throw error
      this.#ports.logger.log('info', 'could not leave the cluster', { reason: messageOf(error) })
      // Otherwise the meta service and Raft would each wait for the same confirmation when they stop.
      this.#groups()[0]?.abandonRequests()
    }
  }

  /** Admits the broker at `address` and resolves with a new node id. The broker joins the groups in the next round. */
  async admit(address: string): Promise<NodeId> {
    // Requests can arrive before `start`.
    await this.#load()
    for (;;) {
      const known = [...this.#table.entries.keys()].map(Number)
      const node = brokerIdAfter(Math.max(BROKER_NODES_FROM, ...known))
      if (!(await this.#table.add(String(node), { address }))) continue
      await this.#addresses.setAddress(node, address)
      this.#ports.logger.log('info', 'broker joined the cluster', { node, address })
      return node
    }
  }

  async dismiss(node: NodeId): Promise<void> {
    const entry = this.#table.entries.get(String(node))
    if (entry === undefined || entry.isGone === true) return
    await this.#table.put(String(node), { address: entry.address, isGone: true })
    await this.#addresses.removeAddress(node)
    this.#ports.logger.log('info', 'broker left the cluster', { node, address: entry.address })
    const gone = [...this.#table.entries].filter(([, { isGone }]) => isGone === true).map(([name]) => Number(name))
    for (const old of gone.sort((a, b) => b - a).slice(TOMBSTONES_MAX)) await this.#table.remove(String(old))
  }

  /** Resolves when the table is loaded. */
  #load(): Promise<void> {
    this.#loaded ??= this.#table
      .watch(() => undefined)
      .catch((error: unknown) => {
        this.#loaded = undefined
        throw error
      })
    return this.#loaded
  }

  async #round(): Promise<void> {
    const present = [...this.#table.entries].filter(([, { isGone }]) => isGone !== true).map(([name]) => Number(name))
    for (const group of this.#groups()) if (group.isLeader) await this.#reconcile(group, present)
    if (this.#groups()[0]?.isLeader !== true || present.length === 0) this.#deadSinceMs = new Map()
    else await this.#removeDead(present)
  }

  async #reconcile(group: Pick<RaftGroup, 'status' | 'changeMembers'>, present: readonly NodeId[]): Promise<void> {
    const { id, conf } = group.status()
    const change: ConfChange = [
      ...present.filter((node) => !conf.learners.includes(node)).map((node) => ({ kind: 'addLearner' as const, node })),
      ...conf.learners.filter((node) => isBrokerNode(node) && !present.includes(node)).map((node) => ({ kind: 'remove' as const, node })),
    ]
    if (change.length === 0) return
    await this.#tryOrLog(() => group.changeMembers(change), `cannot change the members of group ${id} yet`)
  }

  async #removeDead(present: readonly NodeId[]): Promise<void> {
    const nowMs = this.#ports.clock.monotonic()
    const incarnations = await this.#incarnations.incarnations()
    const isAlive = (node: NodeId): boolean =>
      incarnations.some((incarnation) => incarnation.node === node && !this.#incarnations.isFenced(incarnation))
    const dead = present.filter((node) => !isAlive(node))
    this.#deadSinceMs = new Map(dead.map((node) => [node, this.#deadSinceMs.get(node) ?? nowMs]))
    for (const [node, sinceMs] of this.#deadSinceMs)
      if (nowMs - sinceMs >= DEAD_MS_MAX) await this.#tryOrLog(() => this.dismiss(node), `cannot remove dead node ${node} yet`)
  }

  async #probeAll(): Promise<void> {
    const probes = [...this.#deadSinceMs.keys()].map(async (node) => {
      const answer = await this.#probe(node).catch(ignoreFailure)
      if (answer !== undefined) this.#deadSinceMs.set(node, this.#ports.clock.monotonic())
    })
    await Promise.all(probes)
  }

  async #tryOrLog(work: () => Promise<void>, failureMessage: string): Promise<void> {
    try {
      await work()
    } catch (error) {
      // Another membership change is in flight or leadership has moved. The next round retries.
      if (!isPlatformError(error)) throw error
      this.#ports.logger.log('debug', failureMessage, { reason: messageOf(error) })
    }
  }
}

const notConfirmed = (): PlatformError => new PlatformError(ERROR_CODES.notReady, 'the cluster has not confirmed it in time')

function readNode(value: unknown): AdmittedNode | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const { address, isGone } = value as Partial<Record<keyof AdmittedNode, unknown>>
  return typeof address === 'string' ? { address, ...(isGone === true && { isGone }) } : undefined
}
