// SPDX-License-Identifier: Apache-2.0
// Checks that a node stores no state of a group without having a replica of it, unless the deletion is still in progress.
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { DROP_MARKERS, LogKeys } from '../../../src/engine/log/store/key-layout.ts'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import { isDeletionMarker } from '../../../src/meta/service/group/group-slot.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import { SimFailure, type World } from '../world/world.ts'

const POLL_MS = 100
/** A node that lost a replica while it was down serves before it has marked the replica for deletion. */
const MARK_MS_MAX = 2_000

class LeftoverViolation extends SimFailure {
  readonly checker = 'leftover'
}

export class LeftoverChecker {
  /** How many replicas of each kind have left a node and returned to it. */
  readonly counts = new Map<string, number>()
  readonly #world: World
  readonly #nodes: () => readonly BrokerNode[]
  /** By node: the groups that it has hosted, and whether it does now. */
  readonly #hosted = new Map<number, Map<number, boolean>>()
  /** When each process began to serve, and the groups that only its predecessor has hosted. */
  readonly #starts = new WeakMap<BrokerProgram, { readonly atMs: number; readonly inherited: Set<number> }>()

  constructor(world: World, nodes: () => readonly BrokerNode[]) {
    this.#world = world
    this.#nodes = nodes
    this.#pollLater()
  }

  #pollLater(): void {
    this.#world.schedule('check', undefined, POLL_MS, () => {
      for (const node of this.#nodes()) if (node.serving && node.program !== undefined) this.#check(node, node.program)
      this.#pollLater()
    })
  }

  #check(node: BrokerNode, program: BrokerProgram): void {
    const hosted = this.#hosted.get(node.id) ?? new Map<number, boolean>()
    this.#hosted.set(node.id, hosted)
    const { replicas } = program.host
    const { nowMs } = this.#world
    const start = this.#starts.get(program) ?? { atMs: nowMs, inherited: new Set([...hosted.keys()].filter((group) => hosted.get(group))) }
    this.#starts.set(program, start)
    for (const group of replicas.keys()) {
      start.inherited.delete(group)
      const name = `returned ${kindOf(group, program)}`
      if (hosted.get(group) === false) this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
      hosted.set(group, true)
    }
    for (const group of hosted.keys()) {
      if (replicas.has(group) || (start.inherited.has(group) && nowMs < start.atMs + MARK_MS_MAX)) continue
      hosted.set(group, false)
      const key = group < GROUP.log ? new GroupKeys(group).applied : new LogKeys(group - GROUP.log).state
      if (node.stored.get(key.toString('latin1')) !== undefined && !isDropping(node, group))
        throw new LeftoverViolation(`node ${node.id} stores state of group ${group} after dropping its replica`)
    }
  }
}

function isDropping(node: BrokerNode, group: number): boolean {
  if (group < GROUP.log) return node.paths.some(isDeletionMarker)
  let isMarked = false
  node.stored.walk(DROP_MARKERS.gte.toString('latin1'), DROP_MARKERS.lt.toString('latin1'), false, (key) => {
    isMarked = Buffer.from(key, 'latin1').readUInt32BE(DROP_MARKERS.gte.length) === group - GROUP.log
    return !isMarked
  })
  return isMarked
}

function kindOf(group: number, program: BrokerProgram): string {
  if (group < GROUP.log) return 'meta group'
  const { partition, holdsQueues } = program.engine.defaultTenant.describe(group - GROUP.log) ?? {}
  return partition !== undefined ? 'partition' : holdsQueues === true ? 'queue log' : 'stripe'
}
