// SPDX-License-Identifier: Apache-2.0
// One log on several nodes: consensus host, log files and stripe as in production, on simulated disks and a network that the test can cut.
import assert from 'node:assert/strict'
import type { Ports } from '#base/port/ports'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { FileLogStore, type NodeId, type RaftGroup, RaftHost } from '#raft'
import { Retention } from '../../../../src/engine/log/maintenance/retention.ts'
import { LedgerCache } from '../../../../src/engine/log/maintenance/run-ledgers.ts'
import { RunRemoval } from '../../../../src/engine/log/maintenance/run-removal.ts'
import { NO_LIMITS, TopicRetention } from '../../../../src/engine/log/maintenance/topic-retention.ts'
import type { Stripe } from '../../../../src/engine/log/stripe.ts'
import { SimDisk } from '../../../sim/port/disk.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { Wire } from '../../raft/raft-cluster.ts'
import { CrashKv } from '../crash-kv.ts'
import { FakeMeta, ManualClock, recordsOf, settled } from '../engine-node.ts'
import { METRICS, standaloneStripe } from './standalone-stripe.ts'

export type StoredType = 'rocksdb' | 'segment'

export const GROUP = 7
const TICK_MS = 100
const SEGMENT_BYTES = 4000
const NO_GATE = (): undefined => undefined

interface WalLimit {
  readonly walBytesMax?: number
}

/** One run of a node's process. */
export class Replica {
  readonly id: NodeId
  readonly disk: SimDisk
  readonly kv: CrashKv
  readonly clock: ManualClock
  readonly stripe: Stripe
  readonly group: RaftGroup
  readonly host: RaftHost
  readonly crashes: Error[] = []
  /** The ranges that were delivered to the broker, or that it was told to read. */
  readonly reported: { readonly from: Position; readonly to: Position; readonly how: 'committed' | 'skipped' }[] = []
  readonly #storage: StoredType

  constructor(
    id: NodeId,
    storage: StoredType,
    wire: Wire,
    disk: SimDisk,
    kv: CrashKv,
    clock: ManualClock,
    meta: FakeMeta,
    seed: number,
    limits: WalLimit = {},
  ) {
    this.id = id
    this.disk = disk
    this.kv = kv
    this.clock = clock
    this.#storage = storage
    const crash = (reason: Error): void => void this.crashes.push(reason)
    const listener = {
      onCommitted: (_log: LogId, { basePosition, recordCount }: RecordBatch) =>
        void this.reported.push({ from: basePosition, to: basePosition + recordCount, how: 'committed' }),
      onSkipped: (_log: LogId, from: Position) => void this.reported.push({ from, to: this.stripe.machine.end, how: 'skipped' }),
    }
    this.stripe = standaloneStripe({ storage, kv, clock, meta, listener, crash, tailBytes: 2000, node: id })
    const logger = { log: () => {}, scope: () => logger }
    const metrics = { counter: () => ({ add: () => {} }), gauge: () => {}, histogram: () => ({ observe: () => {} }) }
    const probe = { reached: () => {}, fault: () => false }
    const ports = { clock, disk, kv, logger, random: new SimRandom(seed * 10 + id), metrics, probe, crash } as unknown as Ports
    const store = (directory: string): FileLogStore => new FileLogStore(disk, clock, { directory, segmentBytes: SEGMENT_BYTES })
    const stores = { durable: store('wal'), retained: store('segments') }
    this.host = new RaftHost(ports, stores, { nodeId: id, tickMs: TICK_MS, trailingBytes: 0, ...limits }, wire.transport(id))
    const kind = storage === 'segment' ? 'retained' : 'durable'
    this.group = this.host.createGroup({ id: GROUP, machine: this.stripe.machine, store: kind, voters: [1, 2, 3] })
    this.stripe.connect(this.group, this.host.locations.reader(this.group), true)
    this.host.start().catch(() => {})
  }

  get hasStarted(): boolean {
    return this.group.status().conf.voters.length > 0
  }

  /** Deletes the oldest records down to the size limit, and compacts the Raft log as far as possible. */
  async retain(maxBytes: number): Promise<void> {
    await new Retention(this.stripe.machine, { maxAgeMs: 0, maxBytes }, METRICS).run(this.clock.nowMs, () => false)
    await this.reclaim()
  }

  /** A round of the retention of topics. */
  async retainTopics(): Promise<void> {
    await new TopicRetention(this.stripe.machine, new RunRemoval(this.stripe.machine, METRICS), new LedgerCache(0)).run(
      NO_LIMITS,
      this.clock.nowMs,
      () => false,
    )
  }

  async reclaim(): Promise<void> {
    await (this.#storage === 'segment' ? this.host.reclaimRetained() : this.host.reclaimDurable())
  }

  /** Everything that the log shows, a line for each record. */
  async records(): Promise<readonly string[]> {
    const seen: string[] = []
    for (let from = 0; ; ) {
      const { batches, next, atEnd } = await this.stripe.machine.catchUp.read({ from, filters: ['#'], bytesMax: 3000 })
      for (const { position, topic, payload } of recordsOf(batches)) seen.push(`${position} ${topic} ${payload}`)
      if (atEnd) return seen
      assert.ok(next > from, `a read at ${from} makes no progress`)
      from = next
    }
  }
}

export class StripeCluster {
  readonly meta = new FakeMeta()
  readonly wire = new Wire()
  readonly replicas = new Map<NodeId, Replica>()
  readonly random: SimRandom
  readonly #storage: StoredType
  readonly #seed: number
  readonly #limits: WalLimit

  constructor(storage: StoredType, seed: number, limits: WalLimit = {}) {
    this.#limits = limits
    this.#storage = storage
    this.#seed = seed
    this.random = new SimRandom(seed)
  }

  /** Adds a node with an empty disk and the given clock skew. */
  begin(id: NodeId, skewMs = 0): Replica {
    const clock = new ManualClock()
    clock.nowMs += skewMs
    return this.#add(id, new SimDisk(), new CrashKv(NO_GATE), clock)
  }

  /** Kills the node, which stays down until `restart`. */
  stop(id: NodeId): Replica {
    const replica = this.replica(id)
    this.replicas.delete(id)
    void this.wire.transport(id).stop()
    replica.host.interrupt()
    return replica
  }

  /** `isPowerLost`: what was not synced is lost in part. */
  restart({ id, disk, kv, clock }: Replica, isPowerLost: boolean): Replica {
    const next = new ManualClock()
    next.nowMs = clock.nowMs
    if (!isPowerLost) return this.#add(id, disk.kill(), kv.killed(NO_GATE), next)
    return this.#add(id, disk.crash(this.random), kv.crashed(this.random.range(0, kv.unsyncedCount), NO_GATE), next)
  }

  replica(id: NodeId): Replica {
    const replica = this.replicas.get(id)
    assert.ok(replica, `node ${id} runs`)
    return replica
  }

  get leader(): Replica | undefined {
    return [...this.replicas.values()].filter(({ stripe }) => stripe.leading).sort((a, b) => b.group.term - a.group.term)[0]
  }

  /** Time passes on all nodes. */
  async pass(ms = TICK_MS): Promise<void> {
    for (let passed = 0; passed < ms; passed += TICK_MS) {
      await Promise.all([...this.replicas.values()].map(({ clock }) => clock.pass(Math.min(ms, TICK_MS))))
      for (let turn = 0; turn < 6; turn++) await settled()
    }
    for (const { id, crashes } of this.replicas.values()) assert.deepEqual(crashes, [], `node ${id} has crashed`)
  }

  async until(condition: () => boolean, what: string): Promise<void> {
    for (let ticks = 0; !condition(); ticks++) {
      assert.ok(ticks < 600, `${what}: not so after ${ticks} ticks; ${this.describe()}`)
      await this.pass()
    }
  }

  async led(): Promise<Replica> {
    await this.until(() => this.leader !== undefined, 'a replica leads')
    return this.leader as Replica
  }

  /** Waits until all replicas have applied the same entries. */
  async agreed(): Promise<void> {
    await this.until(() => {
      const states = [...this.replicas.values()].map(({ group }) => group.status())
      const lead = this.leader?.group.status()
      return lead !== undefined && states.every(({ applied }) => applied === lead.lastIndex)
    }, 'all replicas have applied everything')
  }

  describe(): string {
    return [...this.replicas.values()]
      .map(({ id, group, stripe }) => {
        const { role, term, leader, commit, applied, lastIndex, conf } = group.status()
        return `${id}: ${role} of term ${term}, leader ${leader}, commit ${commit}, applied ${applied} of ${lastIndex}, end ${stripe.machine.end}, voters ${conf.voters}`
      })
      .join('; ')
  }

  #add(id: NodeId, disk: SimDisk, kv: CrashKv, clock: ManualClock): Replica {
    const replica = new Replica(id, this.#storage, this.wire, disk, kv, clock, this.meta, this.#seed, this.#limits)
    this.replicas.set(id, replica)
    return replica
  }
}
