// SPDX-License-Identifier: Apache-2.0
// Simulates an operator who replaces lost nodes, and sometimes healthy ones, with new ids and empty disks (R35), and transfers leadership.
// It sends the real commands over the faulty network.
import { type ClusterAccess, runCtl } from '#cli'
import { RpcAdminClient } from '#meta'
import { Incarnation } from '../../world/incarnation.ts'
import type { SimRandom } from '../../world/random.ts'
import type { MembershipPeriods } from '../membership-actor.ts'
import { NodeTime } from '../node-time.ts'
import type { MetaCluster, MetaNode } from './meta-cluster.ts'
import { addressOf, META_GROUPS } from './meta-program.ts'

type Order = Parameters<typeof runCtl>[0]['order']

const REPAIR_MS = 1_000
const ORDER_MS = 20_000
const REMOVE_FIRST_RATIO = 0.3
const ALL_GROUPS_RATIO = 0.3
/** An id that no node has. */
const OPERATOR = 999

/** A node replacement in progress. Completed steps are not repeated. */
interface Replacement {
  readonly old: MetaNode
  readonly fresh: MetaNode
  readonly removesFirst: boolean
}

export class MetaOperator {
  readonly #cluster: MetaCluster
  readonly #random: SimRandom
  readonly #periods: MembershipPeriods
  readonly #access: ClusterAccess
  readonly #clock: ReturnType<NodeTime['clock']>
  #replacement: Replacement | undefined
  #replaced = 0
  #transfers = 0
  #acting = false
  #settling = false
  #stopped = false

  constructor(cluster: MetaCluster, random: SimRandom, periods: MembershipPeriods) {
    this.#cluster = cluster
    this.#random = random
    this.#periods = periods
    const incarnation = new Incarnation(OPERATOR, 1)
    this.#clock = new NodeTime(1, 0, 0).clock(cluster.world, incarnation, random.stream('turns'))
    const rpc = cluster.rpc.clientFor({ nodeId: incarnation.node, bootEpoch: 1 }, incarnation)
    this.#access = { admin: (node, deadlineMs) => new RpcAdminClient(rpc, node, deadlineMs), setPeers: () => {} }
    this.#again()
    if (periods.transferMs !== undefined) this.#transferLater(periods.transferMs)
  }

  /** The number of nodes replaced. */
  get replaced(): number {
    return this.#replaced
  }

  /** From now on, starts only necessary replacements. */
  settle(): void {
    this.#settling = true
    // The next scheduled action may be far in the future.
    if (!this.#acting) this.#again()
  }

  stop(): void {
    this.#stopped = true
  }

  /** Whether no replacement is in progress, no member is lost, and all groups have the same members. */
  get settled(): boolean {
    return this.#replacement === undefined && this.#transfers === 0 && this.#lost() === undefined && this.#cluster.isSettled
  }

  #again(): void {
    const settling = this.#settling
    this.#cluster.world.schedule('fault', undefined, this.#random.delayMs(settling ? REPAIR_MS : this.#period()), () => {
      if (!this.#stopped && settling === this.#settling) void this.#act().then(() => this.#again())
    })
  }

  async #act(): Promise<void> {
    this.#acting = true
    this.#replacement ??= this.#begin()
    if (this.#replacement !== undefined) await this.#continueReplacement(this.#replacement)
    this.#acting = false
  }

  #period(): number {
    return this.#lost() === undefined ? (this.#periods.membershipMs ?? REPAIR_MS) : REPAIR_MS
  }

  #lost(): MetaNode | undefined {
    return this.#cluster.members().find(({ hasLostData }) => hasLostData)
  }

  #begin(): Replacement | undefined {
    const members = this.#cluster.members()
    const lost = this.#lost()
    const isRotated = !this.#settling && this.#periods.membershipMs !== undefined && members.every(({ isIntact }) => isIntact)
    const old = lost ?? (isRotated ? this.#random.pick(members) : undefined)
    if (old === undefined || this.#cluster.spareCount === 0) return undefined
    this.#cluster.openMembership()
    return { old, fresh: this.#cluster.add(), removesFirst: members.length > 2 && this.#random.chance(REMOVE_FIRST_RATIO) }
  }

  /** Continues the replacement until a step fails. */
  async #continueReplacement(replacement: Replacement): Promise<void> {
    const { old, fresh, removesFirst } = replacement
    const removes: Order = { action: 'remove', node: old.id }
    const adds: readonly Order[] = [
      { action: 'add', node: fresh.id, address: addressOf(fresh.id) },
      { action: 'promote', nodes: [fresh.id] },
    ]
    for (const order of removesFirst ? [removes, ...adds] : [...adds, removes]) {
      if (order === removes) this.#cluster.leave(old.id)
      if (this.#stopped || !(await this.#runCommand(order))) return
      // The removed node does not know of its removal, and must not be treated as a member that is merely down.
      if (order === removes) this.#cluster.retire(old.id)
    }
    this.#replacement = undefined
    this.#replaced++
    this.#cluster.closeMembership(old.id, fresh.id)
  }

  #transferLater(periodMs: number): void {
    this.#cluster.world.schedule('fault', undefined, this.#random.delayMs(periodMs), () => {
      if (this.#settling || this.#stopped) return
      const group = this.#random.chance(ALL_GROUPS_RATIO) ? undefined : this.#random.pick(META_GROUPS)
      const { id } = this.#random.pick(this.#cluster.members())
      this.#transfers++
      void this.#runCommand({ action: 'transfer', node: id, group }).then(() => {
        this.#transfers--
        this.#transferLater(periodMs)
      })
    })
  }

  /** Sends a command, and resolves with whether it succeeded. */
  #runCommand(order: Order): Promise<boolean> {
    const { note } = this.#cluster
    note(`order: ${Object.values(order).join(' ')}`)
    const options = { file: undefined, settings: [], via: undefined, timeoutMs: ORDER_MS, renewsTimeout: false, isJson: false }
    const output = { out: note, err: note }
    const addresses = new Map(this.#cluster.members().map(({ id }) => [id, addressOf(id)]))
    return runCtl({ kind: 'ctl', order, options }, addresses, this.#access, this.#clock, output)
  }
}
