// SPDX-License-Identifier: Apache-2.0
// One run of a metadata cluster: under faults, then with a minority down, then healed (T9). Calls must be linearizable, watches must agree
// on one history that has each write once, sessions must have one owner at a time, and replicas must be equal.

import { must } from '#base/assert'
import type { KvClient } from '#contract/client/kv-client'
import { ClusterKvClient, RpcKvClient } from '#meta'
import { LogCollector } from '../../port/logger.ts'
import { SimProbe } from '../../port/probe.ts'
import { Incarnation } from '../../world/incarnation.ts'
import type { SimRandom } from '../../world/random.ts'
import { World } from '../../world/world.ts'
import { checkRegisters } from '../checker/register-history.ts'
import type { FaultKind } from '../cluster-configuration.ts'
import { ClusterFaults } from '../cluster-faults.ts'
import { waitUntil } from '../liveness.ts'
import type { Reduction } from '../minimize.ts'
import { calm } from '../network/conditions.ts'
import { NodeTime } from '../node-time.ts'
import { reduced } from '../reduced.ts'
import { ClientLoad } from './client-load.ts'
import { KvActor, KvRecord } from './kv-actor.ts'
import { MetaCluster } from './meta-cluster.ts'
import { calmRpc, drawMetaConfiguration, isOverloaded, type MetaConfiguration } from './meta-configuration.ts'
import { MetaOperator } from './meta-operator.ts'
import { checkSessions } from './session/session-checker.ts'
import { SessionWorkload } from './session/session-workload.ts'
import { WatchActor } from './watch-actor.ts'
import { WatchChecker } from './watch-checker.ts'

/** Calls of each client that must be answered. */
const CALLS_REQUIRED = 3
/** Client ids start above all node ids. */
const FIRST_CLIENT = 1000

export interface MetaOptions extends Partial<Reduction> {
  readonly seed: number
  readonly recording?: boolean
}

export interface MetaResult {
  readonly hash: string
  readonly events: number
  readonly virtualMs: number
  readonly calls: number
  readonly revisions: number
  readonly takeovers: number
  /** The number of nodes replaced. */
  readonly replaced: number
  readonly faults: ReadonlyMap<FaultKind, number>
  readonly probes: ReadonlyMap<string, number>
}

export class MetaSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: MetaConfiguration
  readonly #faultsForMs: number
  readonly #probe: SimProbe
  readonly #cluster: MetaCluster
  readonly #sessions: SessionWorkload
  readonly #load: ClientLoad
  readonly #record: KvRecord
  readonly #watchChecker = new WatchChecker()
  readonly #actors: KvActor[] = []
  readonly #watches: WatchActor[] = []
  #clients = 0

  constructor({ seed, recording = false, without = new Set(), faultsForMs = Number.POSITIVE_INFINITY }: MetaOptions) {
    this.world = new World({ seed, recording })
    this.configuration = reduced(drawMetaConfiguration(this.world.random.stream('meta configuration')), without)
    this.#faultsForMs = Math.min(faultsForMs, this.configuration.workload.durationMs)
    this.log = new LogCollector(this.world)
    this.#probe = new SimProbe(this.world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    this.#load = new ClientLoad(this.configuration)
    this.#sessions = new SessionWorkload(this.world, this.world.random.stream('sessions'), this.#load.sessions)
    this.#cluster = new MetaCluster(this.world, this.configuration, this.log, this.#probe, this.#sessions)
    this.#record = new KvRecord(this.configuration.workload.keys)
  }

  /** Throws on the first violation. */
  async run(): Promise<MetaResult> {
    const { world, configuration } = this
    const { faults, peers, rpc } = configuration
    this.#createClients()
    const injected = new ClusterFaults(this.#cluster, world.random.stream('faults'), faults)
    const periods = { membershipMs: faults.membership, transferMs: faults.transfer }
    const operator = new MetaOperator(this.#cluster, world.random.stream('operator'), periods)
    await world.runFor(this.#faultsForMs)
    injected.stop()
    if (isOverloaded(configuration)) this.#load.stopWrites()
    operator.settle()
    this.#cluster.peers.conditions = calm(peers)
    this.#cluster.rpc.conditions = calmRpc(rpc)
    this.#cluster.heal()
    await this.#until('the membership is settled', () => operator.settled && this.#cluster.members().every(({ serving }) => serving))
    operator.stop()
    if (isOverloaded(configuration)) {
      await this.#until('the backlog drains', () => this.#cluster.agreed())
      this.#load.resumeWrites()
    }
    if (configuration.voters > 2 && Object.keys(faults).length > 0) await this.#checkQuorumServes(world.random.stream('frozen'))
    await this.#served()
    for (const actor of this.#actors) actor.stop()
    await this.#until('all calls have ended', () => this.#actors.every(({ idle }) => idle))
    await world.runUntil(this.#sessions.visitAll())
    this.#sessions.rest()
    await this.#until('all brokers rest', () => this.#sessions.idle)
    const revision = await this.#drainWatches()
    for (const watch of this.#watches) watch.stop()
    await this.#until('all replicas agree', () => this.#cluster.agreed())
    this.#watchChecker.check()
    this.#record.ledger.check(this.#watchChecker.changes)
    checkSessions(this.#sessions.ledger)
    const { operations } = this.#record.history
    checkRegisters(operations)
    return {
      hash: this.hash(),
      events: world.events,
      virtualMs: world.nowMs,
      calls: operations.length,
      revisions: revision,
      replaced: operator.replaced,
      takeovers: this.#sessions.visits().reduce((sum, visits) => sum + visits, 0),
      faults: injected.counts(),
      probes: this.#probe.counts(),
    }
  }

  /** A hash of the trace so far, and the next random number (T5). */
  hash(): string {
    return `${this.world.trace.hash()}-${this.world.random.uint32().toString(16)}`
  }

  /** Resolves with the last revision. A write that has timed out can commit after a read, and reach one watch before the others. */
  async #drainWatches(): Promise<number> {
    const reader = this.#client(this.world.random.stream('last reader'))
    for (let previous = -1; ; ) {
      const { revision } = await this.world.runUntil(reader.get(Buffer.from('a')))
      for (const watch of this.#watches) watch.hurry()
      await this.#until('all watches have told everything', () => this.#watchChecker.isComplete(revision))
      if (revision === previous || !this.#watchChecker.isAnyBeyond(revision)) return revision
      previous = revision
    }
  }

  /** Keeps the largest possible minority down until the quorum has served the clients. */
  async #checkQuorumServes(random: SimRandom): Promise<void> {
    const nodes = this.#cluster.members().map(({ id }) => id)
    const down: number[] = []
    while (down.length < Math.ceil(this.configuration.voters / 2) - 1) {
      down.push(must(nodes.splice(random.range(0, nodes.length - 1), 1)[0], 'a majority is left'))
    }
    this.#cluster.freeze(down)
    await this.#served()
    this.#cluster.thaw()
  }

  #served(): Promise<void> {
    const owed = this.#done().map((done) => done + CALLS_REQUIRED)
    return this.#until('every client is served', () => this.#done().every((done, at) => done >= (owed[at] as number)))
  }

  /** Calls of each client that were answered, and takeovers of each session. */
  #done(): readonly number[] {
    return [...this.#actors.map(({ done }) => done), ...this.#sessions.visits()]
  }

  #createClients(): void {
    const { world } = this
    const { workload } = this.#load
    const random = world.random.stream('clients')
    for (let at = 1; at <= workload.clients; at++) {
      const own = random.stream(`client ${at}`)
      this.#actors.push(new KvActor(world, own.stream('actor'), workload, this.#client(own), this.#record))
    }
    for (let at = 1; at <= workload.watches; at++) {
      const own = random.stream(`watch ${at}`)
      const scope = {
        prefix: at === 1 || own.chance(0.3) ? undefined : String.fromCharCode(97 + own.range(0, workload.keys - 1)),
        previousValues: at === 1 || own.chance(0.5),
      }
      const observer = this.#watchChecker.watch(`watch ${at}`, scope, at === 1 || own.chance(0.5) ? 1 : undefined)
      const behaviour = { readMs: own.pick([0.1, 5, 50]), leaveRatio: own.pick([0, 0.02, 0.2]) }
      this.#watches.push(new WatchActor(world, own.stream('actor'), this.#client(own), observer, behaviour))
    }
  }

  /** Creates a client with its own process and session. */
  #client(random: SimRandom): KvClient {
    const incarnation = new Incarnation(FIRST_CLIENT + this.#clients++, 1)
    const clock = new NodeTime(1, 0, 0).clock(this.world, incarnation, random.stream('turns'))
    const rpc = this.#cluster.rpc.clientFor({ nodeId: incarnation.node, bootEpoch: 1 }, incarnation)
    const ids = this.#cluster.ids()
    const first = random.range(0, ids.length - 1)
    const order = [...ids.slice(first), ...ids.slice(0, first)]
    return new ClusterKvClient(new Map(order.map((id) => [id, new RpcKvClient(rpc, id)])), clock)
  }

  #until(what: string, holds: () => boolean): Promise<void> {
    return waitUntil(this.world, this.configuration.host, what, holds, () => this.#cluster.describe())
  }
}
