// SPDX-License-Identifier: Apache-2.0
// Simulates an operator under load and faults: adds an engine, waits until it votes, then drains and removes a node, retrying failed
// commands. Meanwhile a leader's disk stays at its limit until leadership moves.
import type { GroupStatus } from '#raft'
import { GROUP } from '../../../../roles/wiring/group-ids.ts'
import type { SimRandom } from '../../world/random.ts'
import { addressOf } from '../meta/meta-program.ts'
import type { BrokerCluster, BrokerNode, ClusterCommand } from './broker-cluster.ts'
import { DISK_FREE_MIN_BYTES, type Scaling } from './broker-configuration.ts'
import { sharedGroupsOf } from './broker-program.ts'

const PAUSE_MS_MEAN = 1_000
const FILL_MS_MAX = 10_000
const POLL_MS = 100
/** Below the required free space, yet mostly empty, so the node does not drop unread messages to free space. */
const LIMITED_DISK_BYTES = DISK_FREE_MIN_BYTES / 2

export class ScalingOperator {
  readonly #cluster: BrokerCluster
  readonly #random: SimRandom
  /** The current step of each task. */
  readonly #steps = new Map<'nodes' | 'disk', string>()
  readonly #counts = new Map<string, number>()

  constructor(cluster: BrokerCluster, random: SimRandom, { replaces, reachesLimit }: Scaling) {
    this.#cluster = cluster
    this.#random = random
    if (cluster.fullReplicas !== undefined) cluster.fullReplicas.votersMin = 2
    const replaced = replaces ? random.pick(cluster.nodes()) : undefined
    this.#begin('nodes', () => this.#changeNodes(replaced))
    if (reachesLimit) this.#begin('disk', () => this.#fillDisk(cluster.withRole('engine').filter((node) => node !== replaced)))
  }

  /** Describes the unfinished steps. */
  get left(): readonly string[] {
    return [...this.#steps.values()].map((step) => `the operator waits for: ${step}`)
  }

  /** The number of completed steps, in total and during faults. */
  get counts(): ReadonlyMap<string, number> {
    return this.#counts
  }

  #begin(task: 'nodes' | 'disk', work: () => Promise<void>): void {
    this.#steps.set(task, 'its time')
    work().then(
      () => this.#steps.delete(task),
      (error: unknown) => this.#cluster.world.fail(error),
    )
  }

  async #changeNodes(replaced: BrokerNode | undefined): Promise<void> {
    await this.#wait(this.#random.delayMs(PAUSE_MS_MEAN))
    const fresh = this.#cluster.add()
    await this.#give({ action: 'add', node: fresh.id, address: addressOf(fresh.id) })
    if (replaced !== undefined) await this.#give({ action: 'promote', nodes: [fresh.id] })
    this.#steps.set('nodes', `votes of node ${fresh.id} in logs`)
    while (!groupsOf(fresh).some(({ id, conf }) => id >= GROUP.log && conf.voters.includes(fresh.id))) await this.#wait(POLL_MS)
    this.#count('votes')
    const leaving = replaced ?? fresh
    await this.#give({ action: 'drain', node: leaving.id })
    await this.#give({ action: 'remove', node: leaving.id })
    await this.#wait(this.#random.delayMs(PAUSE_MS_MEAN))
    leaving.loseData()
  }

  async #fillDisk(nodes: readonly BrokerNode[]): Promise<void> {
    await this.#wait(this.#random.fraction() * FILL_MS_MAX)
    const node = nodes.find((one) => groupsOf(one).some(({ leader }) => leader === one.id)) ?? this.#random.pick(nodes)
    this.#steps.set('disk', `other leaders than node ${node.id}, whose disk is at its limit`)
    const follows = (): boolean => node.serving && groupsOf(node).every(({ leader }) => leader !== 0 && leader !== node.id)
    for (let wasUnderFire: boolean | undefined; wasUnderFire === undefined || !follows(); await this.#wait(POLL_MS)) {
      // Healing restores every disk's capacity.
      if (wasUnderFire !== this.#cluster.isInFaultPhase) node.limitDisk(LIMITED_DISK_BYTES)
      wasUnderFire = this.#cluster.isInFaultPhase
    }
    node.limitDisk(undefined)
    this.#count('disk')
  }

  async #give(order: ClusterCommand): Promise<void> {
    this.#steps.set('nodes', Object.values(order).join(' '))
    do await this.#wait(this.#random.delayMs(PAUSE_MS_MEAN))
    while (!(await this.#cluster.order(order)))
    this.#count(order.action)
  }

  #count(step: string): void {
    this.#counts.set(`operator.${step}`, 1)
    if (this.#cluster.isInFaultPhase) this.#counts.set(`operator.${step}.under-fire`, 1)
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.world.schedule('fault', undefined, delayMs, resolve))
  }
}

const groupsOf = ({ serving, program }: BrokerNode): readonly GroupStatus[] =>
  serving && program !== undefined ? sharedGroupsOf(program) : []
