// SPDX-License-Identifier: Apache-2.0
// Failure detector for Kafka brokers. In each round a node sends a heartbeat to all others that have Kafka on; both heartbeat and
// reply carry the sender's listeners and zone (D-850).

import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import { isKafkaOn } from '#base/config/listener'
import { errorOf, ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import { rendezvousOwner } from '#base/rendezvous'
import { arrayOf, isBoolean, isCount, isString, objectOf, optional } from '#base/text/json-shape'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { KafkaContext } from '../context.ts'
import type { Caller } from '../service.ts'
import { type AdvertisedListener, advertisedListenersOf, findListener } from './advertised.ts'
import type { BrokerAddress, Brokers, ListedBrokers } from './brokers.ts'
import { loadClusterId } from './cluster-id.ts'

interface Heartbeat {
  readonly node: number
  /** Absent while the node takes no Kafka clients. */
  readonly listeners?: readonly AdvertisedListener[] | undefined
  readonly rack?: string | undefined
  /** Set by a worker: the id of its node. */
  readonly parent?: number | undefined
}

const isPort = (port: unknown): boolean => isCount(port) && (port as number) <= 0xffff
const isHeartbeat = objectOf({
  node: isCount,
  rack: optional(isString),
  parent: optional(isCount),
  listeners: optional(arrayOf(objectOf({ host: optional(isString), port: isPort, name: isString, isTls: isBoolean }))),
})

type HeartbeatRpc = { greet(heartbeat: Heartbeat): Promise<Heartbeat> }

interface Peer extends Heartbeat {
  /** The last round of this node in which the peer was heard. */
  readonly round: number
}

const describeListeners = (listeners: readonly AdvertisedListener[]): string =>
  listeners
    .map(({ name, isTls }) => (isTls ? `${name} with TLS` : name))
    .sort()
    .join(', ')

const ROUND_MS = 400
/** Interval on nodes that do not serve Kafka, which learn nearly everything from incoming heartbeats. */
const OBSERVER_ROUND_MS = 2_000
const REPLY_MS = 1_000
const SILENT_ROUNDS = 3
const CONFIRM_MS = 2_000
/** How `check` polls the liveness of a node that has not replied. */
const CHECK = { pauseMs: 100, looksMax: 30 } as const
/** Only the read counts, not what it finds. */
const CONFIRM_KEY = Buffer.from('kafka')

/** Whether this process opens ports for Kafka clients. A worker does only if it has ports of its own. */
export const servesKafka = ({ config, parent }: Pick<KafkaContext, 'config' | 'parent'>): boolean =>
  isKafkaOn(config()) && config().roles.includes('broker') && (parent === undefined || config().kafka.workerPortStep > 0)

export class LiveBrokers implements Brokers, Component {
  readonly name = 'kafka brokers'
  readonly self: number
  readonly #context: KafkaContext
  readonly #serves: boolean
  readonly #own: readonly AdvertisedListener[]
  /** The listeners of this node, with the addresses that other nodes advertise for it. */
  readonly #announced: readonly AdvertisedListener[]
  readonly #rack: string | undefined
  /** Undefined while Kafka is off. */
  readonly #others: ClusterQueryClient<HeartbeatRpc> | undefined
  readonly #peers = new Map<number, Peer>()
  /** In-flight probes, by node. */
  readonly #checks = new Map<number, Promise<void>>()
  readonly #watchers = new Set<() => void>()
  #clusterId = ''
  #live: readonly number[]
  #workers: ReadonlyMap<number, readonly number[]> = new Map()
  #round = 0
  #timer: Timer | undefined
  #missedAtMs = Number.NEGATIVE_INFINITY
  #isOpen = false
  #isConfirming = false
  #isStopped = false

  constructor(context: KafkaContext) {
    this.#context = context
    this.self = context.nodes.self
    this.#live = [this.self]
    this.#serves = servesKafka(context)
    this.#own = advertisedListenersOf(context.config(), 'self')
    this.#announced = advertisedListenersOf(context.config(), 'others')
    this.#rack = context.config().zone || undefined
    const greet = async (heartbeat: Heartbeat): Promise<Heartbeat> => {
      if (!isHeartbeat(heartbeat)) return this.#heartbeat
      if (heartbeat.node !== this.self) this.#peers.set(heartbeat.node, { ...heartbeat, round: this.#round })
      this.#update()
      return this.#heartbeat
    }
    const hasOthers = isKafkaOn(context.config()) && context.liveness !== undefined
    this.#others = hasOthers ? context.nodes.share<HeartbeatRpc>('kafkaBrokers', { greet }) : undefined
  }

  get clusterId(): string {
    return this.#clusterId
  }

  get live(): readonly number[] {
    return this.#live
  }

  get workers(): ReadonlyMap<number, readonly number[]> {
    return this.#workers
  }

  get missedAtMs(): number {
    return this.#missedAtMs
  }

  async check(nodes: readonly number[]): Promise<void> {
    const checks = this.#live
      .filter((node) => node !== this.self && nodes.includes(node))
      .map((node) => {
        const check = this.#checks.get(node) ?? this.#checkPeer(node).finally(() => this.#checks.delete(node))
        this.#checks.set(node, check)
        return check
      })
    await Promise.all(checks)
  }

  withListener(name: string): ListedBrokers {
    const nodes = this.#live.filter((node) => this.#listenerOf(node, name) !== undefined)
    if (nodes.length === this.#live.length) return this
    const live = nodes.length > 0 ? nodes : [this.self]
    return { self: this.self, live, rackOf: (node) => this.rackOf(node), pick: (key) => rendezvousOwner(live, key) }
  }

  addressesFor({ listener, localHost }: Pick<Caller, 'listener' | 'localHost'>): readonly BrokerAddress[] {
    return this.withListener(listener).live.flatMap((nodeId) => {
      const found = this.#listenerOf(nodeId, listener)
      return found === undefined ? [] : { nodeId, host: found.host ?? localHost, port: found.port, rack: this.rackOf(nodeId) ?? null }
    })
  }

  rackOf(node: number): string | undefined {
    return node === this.self ? this.#rack : this.#peers.get(node)?.rack
  }

  pick(key: string): number {
    return rendezvousOwner(this.#live, key)
  }

  watch(changed: () => void): void {
    this.#watchers.add(changed)
  }

  unwatch(changed: () => void): void {
    this.#watchers.delete(changed)
  }

  async start(): Promise<void> {
    const { ports, tables, config } = this.#context
    if (!isKafkaOn(config())) return
    this.#clusterId = await loadClusterId(ports, tables, () => !this.#isStopped)
    await this.#heartbeatAll()
    this.#arm()
  }

  /** Announces that this node's listeners have opened or are about to close. Resolves once reachable peers know. */
  async announce(isOpen: boolean): Promise<void> {
    this.#isOpen = isOpen
    await this.#heartbeatAll()
  }

  interrupt(): void {
    this.#isStopped = true
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  warnings(): readonly string[] {
    if (!this.#serves) return []
    const own = describeListeners(this.#own)
    return [...this.#peers.values()].flatMap(({ node, parent, listeners }) => {
      // A worker has the listeners of its node.
      if (listeners === undefined || parent !== undefined || describeListeners(listeners) === own) return []
      return `node ${node} has other Kafka listeners (${describeListeners(listeners)}) than this node (${own}): some clients cannot reach the groups and transactions of both`
    })
  }

  #listenerOf(node: number, name: string): AdvertisedListener | undefined {
    return findListener(node === this.self ? this.#own : (this.#peers.get(node)?.listeners ?? []), name)
  }

  /** A node cut off from the meta service advertises no listeners. */
  get #heartbeat(): Heartbeat {
    const { liveness, parent } = this.#context
    const takesClients = this.#isOpen && liveness?.hasMetadata !== false
    return takesClients
      ? {
          node: this.self,
          listeners: this.#announced,
          ...(this.#rack && { rack: this.#rack }),
          ...(parent !== undefined && { parent }),
        }
      : { node: this.self }
  }

  /** Rounds overlap: one that waits for a paused node does not delay the next. */
  #arm(): void {
    if (this.#isStopped || this.#others === undefined) return
    const { clock, crash } = this.#context.ports
    this.#timer = clock.after(this.#serves ? ROUND_MS : OBSERVER_ROUND_MS, () => {
      this.#arm()
      this.#heartbeatAll()
        .then((round) => this.#dropSilent(round))
        .catch((error: unknown) => crash(errorOf(error)))
    })
  }

  /** Resolves with the number of the round. */
  async #heartbeatAll(): Promise<number> {
    const round = ++this.#round
    const replies = await this.#others?.all('greet', [this.#heartbeat], { skipsAbsent: true, withinMs: REPLY_MS }).catch(ignoreFailure)
    for (const { node, value } of replies?.answers ?? []) {
      if (!isHeartbeat(value)) continue
      // A heartbeat received since the round started is newer than this reply.
      if (node !== this.self && round > (this.#peers.get(node)?.round ?? 0)) this.#peers.set(node, { ...value, round })
    }
    if (replies?.missing.some((node) => this.#live.includes(node))) this.#missedAtMs = this.#context.ports.clock.monotonic()
    this.#update()
    return round
  }

  /** A probe does not count as a round, so clients cannot speed up failure detection. */
  async #checkPeer(node: number): Promise<void> {
    const round = this.#round
    const reply = await this.#others?.at(node, 'greet', [this.#heartbeat], REPLY_MS).catch(ignoreFailure)
    if (reply !== undefined) return
    const isInDoubt = (): boolean => this.#live.includes(node) && (this.#peers.get(node)?.round ?? 0) <= round
    for (let polls = 0; polls < CHECK.looksMax && !this.#isStopped && isInDoubt(); polls++)
      await sleep(this.#context.ports.clock, CHECK.pauseMs)
  }

  /**
   * Drops silent peers, but only after reaching the meta service. Otherwise a partitioned node would advertise itself as the only
   * broker and its clients would forget the others. The read also gives a stalled node time to process queued heartbeats.
   */
  async #dropSilent(round: number): Promise<void> {
    const silent = (): readonly number[] => [...this.#peers].filter(([, peer]) => round - peer.round >= SILENT_ROUNDS).map(([node]) => node)
    if (this.#isConfirming || this.#isStopped || silent().length === 0) return
    this.#isConfirming = true
    const confirmed = await this.#context.kv.get(CONFIRM_KEY, { deadlineMs: CONFIRM_MS }).catch(ignoreFailure)
    this.#isConfirming = false
    if (confirmed === undefined) return
    for (const node of silent()) this.#peers.delete(node)
    this.#update()
  }

  #update(): void {
    const others = [...this.#peers].filter(([, { listeners }]) => listeners !== undefined).map(([node]) => node)
    // A node cut off from the meta service redirects its clients to the others.
    const isServing = this.#serves && this.#context.liveness?.hasMetadata !== false
    const live = (isServing || others.length === 0 ? [this.self, ...others] : others).sort((a, b) => a - b)
    if (this.#isStopped || live.join() === this.#live.join()) return
    if (this.#live.some((node) => !live.includes(node))) this.#missedAtMs = this.#context.ports.clock.monotonic()
    this.#live = live
    const workers = new Map<number, number[]>()
    for (const node of live) {
      const parent = node === this.self ? this.#context.parent : this.#peers.get(node)?.parent
      if (parent !== undefined) workers.set(parent, [...(workers.get(parent) ?? []), node])
    }
    this.#workers = workers
    if (this.#serves) this.#context.ports.logger.log('info', 'the nodes that serve Kafka clients have changed', { nodes: live.join(' ') })
    for (const changed of this.#watchers) changed()
  }
}
