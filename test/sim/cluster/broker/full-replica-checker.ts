// SPDX-License-Identifier: Apache-2.0
// Checks during replica moves that every voter is a full replica, and that each log has enough voters.
import { GROUP } from '../../../../roles/wiring/group-ids.ts'
import { SimFailure, type World } from '../../world/world.ts'
import type { ClusterNode } from '../cluster-node.ts'
import { type BrokerProgram, sharedGroupsOf } from './broker-program.ts'
import type { PlacementChecker } from './placement-checker.ts'

const POLL_MS = 50

type BrokerNode = ClusterNode<BrokerProgram>

export class FullReplicaChecker {
  readonly #world: World
  readonly #nodes: () => readonly BrokerNode[]
  readonly #placement: PlacementChecker
  /** The minimum number of voters of each stored log, not counting retired machines. */
  votersMin = 1
  /** Replicas that were seen without all records, by group and node. */
  readonly #partial = new Set<string>()
  /** The partial replicas that were later seen as full replicas. */
  readonly #filled = new Set<string>()

  constructor(world: World, nodes: () => readonly BrokerNode[], placement: PlacementChecker) {
    this.#placement = placement
    this.#world = world
    this.#nodes = nodes
    this.#pollLater()
  }

  get counts(): ReadonlyMap<string, number> {
    return new Map([
      ['replicas.partial', this.#partial.size],
      ['replicas.filled', this.#filled.size],
    ])
  }

  #pollLater(): void {
    this.#world.schedule('check', undefined, POLL_MS, () => {
      for (const { id, serving, program } of this.#nodes()) if (serving && program !== undefined) this.#look(id, program)
      this.#pollLater()
    })
  }

  #look(node: number, program: BrokerProgram): void {
    for (const { id: group, conf, leader } of sharedGroupsOf(program)) {
      if (group < GROUP.log) continue
      const mode = program.engine.replicaModeOf(group - GROUP.log, node)
      const name = `${group} ${node}`
      if (mode !== 'full') this.#partial.add(name)
      else if (this.#partial.has(name)) this.#filled.add(name)
      // A returning replica replays configurations in which its predecessor voted, and does not vote meanwhile (D-1002).
      if (mode !== 'full' && [...conf.voters, ...conf.outgoing].includes(node) && this.#placement.isVoter(node, group))
        throw new SimFailure(`node ${node} votes in group ${group} and does not have all of its records`)
      if (leader !== node) continue
      const voters = this.#nodes().filter(({ id, hasLostData }) => !hasLostData && conf.voters.includes(id))
      if (voters.length < this.votersMin)
        throw new SimFailure(`node ${node} leads group ${group}, of whose voters ${conf.voters} only ${voters.length} are left`)
    }
  }
}
