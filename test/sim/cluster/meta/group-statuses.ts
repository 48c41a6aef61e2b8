// SPDX-License-Identifier: Apache-2.0
// The Raft group statuses that each node reported at the last poll.
import type { NodeId } from '#base/port/peer-transport'
import type { MetaGroupStatus } from '#contract/client/meta-admin-client'
import { ADMIN_SERVICE, RpcAdminClient } from '#meta'
import type { World } from '../../world/world.ts'
import type { ClusterNode, Program } from '../cluster-node.ts'
import type { RpcNetwork } from './rpc/rpc-network.ts'

export class GroupStatuses {
  readonly #world: World
  readonly #rpc: RpcNetwork
  readonly #byNode = new Map<NodeId, readonly MetaGroupStatus[]>()
  readonly #unanswered = new Set<NodeId>()

  constructor(world: World, rpc: RpcNetwork) {
    this.#world = world
    this.#rpc = rpc
  }

  /** Polls a node in-process, bypassing the network. Its previous status stays valid until it answers, fails, or misses a poll. */
  ask(node: ClusterNode<Program>): void {
    const status = this.#rpc.endpoint(node.id)?.services.get(ADMIN_SERVICE)?.unary.get('status')
    const isThere = status !== undefined && node.serving
    if (!isThere || this.#unanswered.has(node.id)) this.#byNode.delete(node.id)
    if (!isThere) return
    this.#unanswered.add(node.id)
    const peer = { nodeId: node.id, bootEpoch: 1 }
    const unary = (_to: NodeId, _call: string, request: Buffer): Promise<Buffer> => status(request, peer)
    const noStream = (): never => {
      throw new Error('the administration has no streams')
    }
    this.#world.schedule('client', node.incarnation, 0, () => {
      new RpcAdminClient({ unary, serverStream: noStream, duplex: noStream }, node.id).status().then(
        (groups) => {
          this.#unanswered.delete(node.id)
          this.#byNode.set(node.id, groups)
        },
        () => this.#byNode.delete(node.id),
      )
    })
  }

  of(node: NodeId, group: number): MetaGroupStatus | undefined {
    return this.#byNode.get(node)?.find((status) => status.group === group)
  }

  /** One group's status on every node that reported it. */
  ofGroup(group: number): readonly MetaGroupStatus[] {
    return [...this.#byNode.values()].flatMap((groups) => groups.filter((status) => status.group === group))
  }

  /** The groups that a node has reported. */
  groupsOf(node: NodeId): readonly number[] {
    return (this.#byNode.get(node) ?? []).map(({ group }) => group)
  }

  /** The node among these that leads the group in the highest term. */
  leader<N extends { readonly id: NodeId }>(nodes: readonly N[], group: number): N | undefined {
    const leading = nodes.filter(({ id }) => this.of(id, group)?.role === 'leader')
    return leading.sort((a, b) => (this.of(b.id, group)?.term ?? 0) - (this.of(a.id, group)?.term ?? 0))[0]
  }

  describe(node: NodeId): string {
    return (this.#byNode.get(node) ?? [])
      .map(
        ({ group, role, term, leader, commit, applied, voters, learners }) =>
          `${group}: ${role} of ${term}, leader ${leader}, commit ${commit}, applied ${applied}, voters ${voters}, learners ${learners}`,
      )
      .join('; ')
  }
}
