// SPDX-License-Identifier: Apache-2.0
// Disks that hang, crawl or fill up in an otherwise calm cluster, with the default timeouts. One stalled node must hand over in time and get
// nothing back until it has recovered. A pause, or a stall that no other node can relieve, must move no leader.
import type { GroupStatus } from '#raft'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import type { LogCollector } from '../port/logger.ts'
import { type DiskStall, drawStall } from '../port/stall.ts'
import type { SimRandom } from '../world/random.ts'
import { SimFailure, World } from '../world/world.ts'
import { drawReplicaCluster, ReplicaCluster } from './replica-cluster.ts'

const HANDOVER_MS_MAX = 5_000
/** Longer than the tenure after which the balancer returns a group to its preferred leader. */
const LONG_STALL_MS = 75_000
const SHORT_STALL_MS = 15_000
const COMMON_STALL_MS = 30_000
const RECOVERY_MS_MAX = 15_000
const PAUSE_MS = 6_000
/** Long enough for idle logs to quiesce. */
const IDLE_MS = 3_000
const TRAFFIC_MS = 100
const POLL_MS = 100
const WAL_BYTES = 1 << 26
const MIB = 1024 * 1024
const DISK_BYTES = 1024 * MIB
/** No space at all, and enough for metadata but not for messages. */
const FREE_BYTES = [0, 24 * MIB]
/** Covers the handover, and the fencing of the node. */
const FULL_SERVICE_MS_MAX = 15_000
const MACHINE = { kv: { delayMs: 0.1, syncDelayMs: 2 }, disk: { delayMs: 0.1, syncDelayMs: 2 } }

class HandoverViolation extends SimFailure {
  readonly checker = 'handover'
}

export class StallSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: BrokerConfiguration
  /** Names the kind of stall that one node of a cluster gets. */
  readonly stallProbe: string
  readonly #singleStall: { readonly durationMs: number; readonly stall: DiskStall; readonly isIdle: boolean }
  readonly #cluster: ReplicaCluster
  readonly #random: SimRandom

  constructor({ seed, recording = false }: { readonly seed: number; readonly recording?: boolean }) {
    this.world = new World({ seed, recording })
    this.#random = this.world.random.stream('stalls')
    const drawn = drawReplicaCluster(this.world.random.stream('stall configuration'), this.#random.pick([1, 3, 3, 3, 3, 3, 3, 3]))
    // Each new file takes several syncs, which is negligible only at realistic sizes.
    const host = { ...drawn.host, segmentBytes: WAL_BYTES, walBytesMax: WAL_BYTES }
    this.configuration = { ...drawn, host, machine: MACHINE, faults: {} }
    this.#cluster = new ReplicaCluster(this.world, this.configuration)
    this.log = this.#cluster.log
    const durationMs = this.#random.pick([SHORT_STALL_MS, LONG_STALL_MS])
    const stall = drawStall(this.#random)
    // Only the probe touches an idle disk, and it is a file. A meta-only node is always idle here.
    const isIdle = stall.scope !== 'store' && this.#random.chance(0.5)
    this.#singleStall = { durationMs, stall, isIdle }
    this.stallProbe = `stall.${stall.syncMs === undefined ? 'hang' : 'crawl'}.${stall.scope}${isIdle ? '.idle' : ''}`
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const cluster = this.#cluster
    await cluster.start()
    const isReplicated = this.configuration.voters > 1
    await cluster.run.until('all groups have their voters', () =>
      this.#nodes.flatMap(groupsOf).every(({ conf }) => conf.voters.length === 3),
    )
    await this.world.runFor(IDLE_MS)
    await this.#stallAll()
    if (isReplicated) await this.#stallOne()
    await this.#pause()
    if (isReplicated) await this.#electOnSlowDisks()
    await cluster.verify()
    if (isReplicated) await this.#fillOne()
    return cluster.probe.counts()
  }

  get #nodes(): readonly BrokerNode[] {
    return this.#cluster.nodes.nodes()
  }

  async #stallOne(): Promise<void> {
    const cluster = this.#cluster
    const { durationMs, stall, isIdle } = this.#singleStall
    const node = this.#random.pick((isIdle ? this.#nodes : cluster.nodes.withRole('engine')).filter((one) => ledBy(one).length > 0))
    const others = this.#nodes.filter((one) => one !== node)
    if (!isIdle) cluster.startTraffic(this.#random, TRAFFIC_MS)
    await this.world.runFor(IDLE_MS)
    node.stallDisk(stall, durationMs)
    const endMs = this.world.nowMs + durationMs
    await this.#within(HANDOVER_MS_MAX, `${describe(stall)} on node ${node.id}`, () => [
      ...ledBy(node).map(({ id }) => `it still leads group ${id}`),
      ...others.flatMap(groupsOf).flatMap(({ id, leader }) => (leader === 0 || leader === node.id ? `group ${id} has no new leader` : [])),
      ...(node.unready.length > 0 ? [] : ['it is ready']),
      ...(hasAlarm(node) ? [] : ['it has no alarm']),
    ])
    cluster.stopTraffic()
    cluster.probe.reached(this.stallProbe)
    await cluster.produceToAll(cluster.serving().filter((one) => one !== node))
    if (this.world.nowMs > endMs) throw new HandoverViolation(`the other nodes stored nothing until node ${node.id} had recovered`)
    // Without traffic, slow syncs of the store have no effect.
    if (stall.scope !== 'store')
      await this.#throughout(endMs - this.world.nowMs, `node ${node.id} is stalled`, () => [
        ...groupsOf(node).flatMap(({ id, role }) => (role === 'follower' || role === 'preCandidate' ? [] : `it is ${role} of group ${id}`)),
        ...others.flatMap((one) => (hasAlarm(one) ? `node ${one.id} has an alarm` : [])),
      ])
    await this.#recovered(endMs)
    await cluster.produceToAll(cluster.serving())
  }

  /** Another program takes the space of a node that leads. */
  async #fillOne(): Promise<void> {
    const cluster = this.#cluster
    await this.#recovered(this.world.nowMs)
    const node = this.#random.pick(this.#nodes.filter((one) => ledBy(one).length > 0))
    const freeBytes = cluster.nodes.withRole('engine').includes(node) ? this.#random.pick(FREE_BYTES) : 0
    const situation = `node ${node.id} has ${freeBytes} bytes free`
    const others = cluster.serving().filter((one) => one !== node)
    cluster.startTraffic(this.#random, TRAFFIC_MS)
    node.shareDisk(DISK_BYTES, DISK_BYTES - node.usedBytes() - freeBytes)
    await this.#within(HANDOVER_MS_MAX, situation, () => [
      ...ledBy(node).map(({ id }) => `it still leads group ${id}`),
      ...(node.unready.length > 0 ? [] : ['it is ready']),
    ])
    cluster.stopTraffic()
    cluster.probe.reached(freeBytes === 0 ? 'stall.full' : 'stall.nearly-full')
    // The second round comes after the node has reported its disk.
    for (let round = 0; round < 2; round++) {
      const dueMs = this.world.nowMs + FULL_SERVICE_MS_MAX
      await cluster.produceToAll(others)
      if (this.world.nowMs > dueMs) throw this.#violation(situation, ['the other nodes were slow to store'])
      await this.#throughout(SHORT_STALL_MS / 2, situation, () => ledBy(node).map(({ id }) => `it leads group ${id} again`))
    }
    node.limitDisk(undefined)
    cluster.allowPurge()
    await this.#recovered(this.world.nowMs)
    await cluster.produceToAll(cluster.serving())
    await cluster.verify()
  }

  async #stallAll(): Promise<void> {
    const cluster = this.#cluster
    const stall = { scope: 'all', syncMs: this.#random.pick([700, 3_000]) } as const
    const termsOf = (): string =>
      this.#nodes
        .flatMap(groupsOf)
        .map(({ id, term }) => `${id}:${term}`)
        .join(' ')
    const terms = termsOf()
    for (const node of [...this.#nodes, ...cluster.serving()]) node.stallDisk(stall, COMMON_STALL_MS)
    const endMs = this.world.nowMs + COMMON_STALL_MS
    await cluster.produceToAll(cluster.serving())
    if (this.world.nowMs > endMs) throw new HandoverViolation(`nothing was stored with ${describe(stall)} on all nodes`)
    await this.#throughout(endMs + RECOVERY_MS_MAX / 2 - this.world.nowMs, `${describe(stall)} on all nodes`, () => [
      ...(termsOf() === terms ? [] : [`the terms were ${terms}, and are ${termsOf()}`]),
      ...this.#nodes.flatMap(({ id, unready }) => unready.map((reason) => `node ${id} is unready: ${reason}`)),
    ])
    await this.#recovered(endMs)
  }

  async #pause(): Promise<void> {
    const node = this.#random.pick(this.#nodes)
    this.#cluster.startTraffic(this.#random, TRAFFIC_MS / 10)
    await this.world.runFor(TRAFFIC_MS)
    node.pause(PAUSE_MS)
    this.#cluster.stopTraffic()
    await this.#throughout(PAUSE_MS + IDLE_MS, `node ${node.id} is paused`, () => (hasAlarm(node) ? ['it blames its disk'] : []))
  }

  /** A vote takes longer to sync than the longest ordinary election timeout. */
  async #electOnSlowDisks(): Promise<void> {
    const { nodes } = this.#cluster
    const lost = this.#random.pick(this.#nodes.filter((one) => ledBy(one).length > 0))
    const others = this.#nodes.filter((one) => one !== lost)
    for (const node of others) node.stallDisk({ scope: 'all', syncMs: 3_000 }, LONG_STALL_MS)
    nodes.freeze([lost])
    await this.#within(LONG_STALL_MS, `node ${lost.id} is down and all other disks crawl`, () =>
      others.flatMap(groupsOf).flatMap(({ id, leader }) => (leader === 0 || leader === lost.id ? `group ${id} has no new leader` : [])),
    )
    nodes.heal()
    nodes.thaw()
    await this.#cluster.run.until('all nodes serve', () => nodes.isServing)
  }

  #recovered(endMs: number): Promise<void> {
    return this.#within(endMs + RECOVERY_MS_MAX - this.world.nowMs, 'the disks work again', () => [
      ...(this.world.nowMs < endMs ? ['the stall lasts'] : []),
      ...this.#nodes.flatMap((node) => [...node.unready, ...(hasAlarm(node) ? ['alarm'] : [])].map((text) => `node ${node.id}: ${text}`)),
    ])
  }

  async #within(limitMs: number, situation: string, problems: () => readonly string[]): Promise<void> {
    if (!(await this.world.reaches(limitMs - POLL_MS, POLL_MS, () => problems().length === 0))) throw this.#violation(situation, problems())
  }

  async #throughout(durationMs: number, situation: string, problems: () => readonly string[]): Promise<void> {
    if (await this.world.reaches(durationMs - POLL_MS, POLL_MS, () => problems().length > 0)) throw this.#violation(situation, problems())
  }

  #violation(situation: string, problems: readonly string[]): HandoverViolation {
    return new HandoverViolation([situation, ...problems, this.#cluster.nodes.describe()].join('\n  '))
  }
}

const groupsOf = ({ program }: BrokerNode): readonly GroupStatus[] =>
  [...(program?.host.replicas.values() ?? [])].map((group) => group.status())

const ledBy = (node: BrokerNode): readonly GroupStatus[] => groupsOf(node).filter(({ role }) => role === 'leader')

const hasAlarm = ({ warnings }: BrokerNode): boolean => warnings.some((warning) => warning.includes('writes to the disk'))

const describe = ({ scope, syncMs }: DiskStall): string => `${syncMs === undefined ? 'a hang' : `syncs of ${syncMs} ms`} (${scope})`
